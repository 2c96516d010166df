/* Encodes and decodes a listener's routes and their rules, a part of its announcement
 * (doc/internals/protocol.md#announced-routes). Decoded strings and spans borrow from the input. */
#ifndef HOSTMATCH_ANNOUNCED_ROUTE_H
#define HOSTMATCH_ANNOUNCED_ROUTE_H

#include "base/wire.h"

/* An encoded rule is its kind and a 64-bit digest of its settings. */
enum { ANNOUNCED_RULE_BYTES = 9 };

enum announced_rule {
	ANNOUNCED_RULE_OTHER,
	ANNOUNCED_RULE_ALLOW,
	ANNOUNCED_RULE_DENY,
	ANNOUNCED_RULE_AUTH,
	ANNOUNCED_RULE_FORWARD_AUTH,
	ANNOUNCED_RULE_CLIENT_CERT,
	ANNOUNCED_RULE_REFUSAL,
	ANNOUNCED_RULE_LIMIT = 128, /* kinds with this bit limit clients; others restrict access */
	ANNOUNCED_RULE_RATE_LIMIT,
	ANNOUNCED_RULE_IN_FLIGHT,
	ANNOUNCED_RULE_MAX_BODY,
	ANNOUNCED_RULE_CHALLENGE,
	ANNOUNCED_RULE_AUTO_BAN,
};

enum announced_route_flag {
	/* The entry is no route. It has the listener's rules for the hosts of its pattern. */
	ANNOUNCED_HOST_RULES = 1,
	ANNOUNCED_EXACT = 2,	   /* the path is not a prefix */
	ANNOUNCED_ALL_ENDINGS = 4, /* "/admin" also matches "/adminer" */
	ANNOUNCED_DISCOVERED = 8,
	ANNOUNCED_BACKEND = 16, /* the route sends requests to servers */
	ANNOUNCED_USABLE = 32,	/* the route has a usable server, or needs none */
	/* Equal condition digests do not imply equal results, because the condition has a secret or
	 * tests the node's own servers. */
	ANNOUNCED_PRIVATE_CONDITION = 64,
	ANNOUNCED_PRIVATE_PATH = 128, /* the path is a secret, and is announced as "" */
	ANNOUNCED_TESTS_CLIENT = 256, /* the condition tests an address, a header or a cookie */
	ANNOUNCED_REWRITES = 512,     /* the route can turn one path into another route's */
	ANNOUNCED_NO_FORWARD = 1024,  /* forward = false */
	ANNOUNCED_NO_RETRIES = 2048,  /* a backend of the route has retries = 0 */
	ANNOUNCED_YIELDS = 4096, /* a container's route that another node's protection turns off */
	ANNOUNCED_WAITS = 8192,	 /* without a ready server, its requests wait: restart_wait */
	ANNOUNCED_ANY_CASE = 16384, /* the path also matches in other letter cases */
	/* The route may inherit access rules. With ANNOUNCED_HOST_RULES, the node applies that rule. */
	ANNOUNCED_INHERITS = 32768,
};

struct announced_route {
	const char *pattern; /* "" matches any name */
	const char *path;    /* normalized; "" matches any path */
	uint16_t flags;
	int32_t priority;
	uint64_t condition; /* a digest; 0: none */
	struct span rules;
	struct span extra; /* up to 255 bytes, for fields of later versions */
};

void announcement_put_route(struct wire_writer *w, const struct announced_route *route);

/* Reads the next entry, and decodes its path into `path`. Returns false at the end, and also sets
 * r->failed if the entry is malformed. */
enum { ANNOUNCED_PATH_MAX = 1024 };
bool announcement_next_route(
	struct wire_reader *r, struct announced_route *ret, char path[ANNOUNCED_PATH_MAX + 1]);

#endif
