/* Encodes and decodes a node's announcement: its listeners, and the hosts of each
 * (doc/internals/protocol.md#services). Decoded strings borrow from the input. They are printable
 * ASCII without quotes and backslashes, so they are safe in logs and JSON. */
#ifndef HOSTMATCH_ANNOUNCEMENT_H
#define HOSTMATCH_ANNOUNCEMENT_H

#include "base/wire.h"

enum { ANNOUNCEMENT_VERSION = 1, ANNOUNCED_BIND_BYTES = 18 };

enum announced_listener_flag {
	ANNOUNCED_TLS = 1,
	ANNOUNCED_PROXY = 2,	     /* accepts PROXY headers */
	ANNOUNCED_HOSTS = 4,	     /* routes HTTP by host, and lists all of its hosts */
	ANNOUNCED_ACME = 8,	     /* responds to the cluster's ACME challenges */
	ANNOUNCED_RESTRICTIONS = 16, /* set with ANNOUNCED_HOSTS, because 0.8.0 needs it */
	/* The node's health checks prove that they are a member's. Without this flag, 0.7.0 lets a
	 * User-Agent pass its maintenance pages. */
	ANNOUNCED_MARKS_CHECKS = 32,
};

/* The optional parts of a listener. A reader skips unknown kinds. */
enum announced_part {
	ANNOUNCED_PART_ROUTES = 1,	/* announced_route.h */
	ANNOUNCED_PART_FORWARDING = 2,	/* runtime/forwarding/table.h */
	ANNOUNCED_PART_PASSTHROUGH = 3, /* likewise */
	ANNOUNCED_PART_CONDITIONS = 4,	/* config/routing/condition_wire.h */
	ANNOUNCED_PART_AWAY = 5,	/* like ROUTES, for containers that are away */
	ANNOUNCED_PART_PUBLIC = 6,	/* the binds at which visitors of a public address arrive */
};

enum { ANNOUNCED_PARTS_MAX = UINT16_MAX * ANNOUNCED_BIND_BYTES };

enum announced_host_flag {
	ANNOUNCED_CERTIFICATE = 1, /* always set without TLS */
	ANNOUNCED_SOME_USABLE = 2, /* a route has a usable server, or needs none */
	ANNOUNCED_ALL_USABLE = 4,
	ANNOUNCED_AUTH = 8,   /* the host's main route has authentication */
	ANNOUNCED_ALLOW = 16, /* or an allow list; 32 and 64: the routes differ in these */
	ANNOUNCED_CLIENT_CERT = 128,
};

struct announced_listener {
	const char *name;
	uint8_t flags;
	struct span binds; /* each is an IPv6 or mapped IPv4 address, and a port */
	struct span hosts; /* encoded hosts */
	struct span parts; /* encoded parts, at most ANNOUNCED_PARTS_MAX bytes */
};

struct announced_host {
	const char *pattern; /* "" matches any name */
	uint8_t flags;
	const char *target; /* the application, for display */
	const char *reason; /* why it is not usable, or "" */
};

/* An announcement is the version byte followed by listeners. Other bytes in strings become "?". */
void announcement_put_listener(struct wire_writer *w, const struct announced_listener *l);
void announcement_put_host(struct wire_writer *w, const struct announced_host *h);
void announcement_put_part(struct wire_writer *w, enum announced_part kind, struct span value);
void announcement_put_string(struct wire_writer *w, const char *s);

/* Returns a reader of the listeners. It has failed if the version is unknown. */
struct wire_reader announcement_open(struct span announcement);

/* Read the next entry. Return false at the end, and also set r->failed if it is malformed. */
bool announcement_next_listener(struct wire_reader *r, struct announced_listener *ret);
bool announcement_next_host(struct wire_reader *r, struct announced_host *ret);

/* Reads a string. It must not be used if r->failed is set. */
const char *announcement_string(struct wire_reader *r);

/* Returns the value of a listener's part, or an empty span. */
struct span announcement_part(const struct announced_listener *l, enum announced_part kind);

/* Returns the number of hosts, or -1 if any part is malformed. */
long announcement_count_hosts(struct span announcement);

static inline bool announced_can_serve(const struct announced_host *h)
{
	return h->flags & ANNOUNCED_CERTIFICATE && h->flags & ANNOUNCED_SOME_USABLE;
}

#endif
