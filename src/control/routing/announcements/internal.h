/* Declarations shared by the files of this folder. */
#ifndef CONTROL_ROUTING_ANNOUNCEMENTS_INTERNAL_H
#define CONTROL_ROUTING_ANNOUNCEMENTS_INTERNAL_H

#include "control/cluster/cluster.h"
#include "control/routing/announcements/announcements.h"
#include "control/routing/announcements/differences.h"
#include "control/routing/announcements/protected.h"
#include "hostmatch/announcement.h"
#include "runtime/forwarding/table.h"

/* How much an announcement has. A node uses the highest level that fits. */
enum announcements_detail { ANNOUNCEMENTS_LISTENERS, ANNOUNCEMENTS_HOSTS, ANNOUNCEMENTS_ROUTES };

/* Announcements carry these two reasons only as text, so they are the same in every release. */

/* The reason of a host that has no fault, but some or all of whose routes leave the node out. */
#define ANNOUNCEMENTS_ELSEWHERE "nodes lists other nodes"

/* The reason of a host that has no usable route, but one whose requests wait. It is announced as partly
 * usable, so that balancers choose the node unless another serves the whole host. */
#define ANNOUNCEMENTS_RESTARTING "requests wait for a restart"

struct announcements {
	struct announcements_deps deps;
	struct cluster_subscriber subscriber;
	struct document *document;
	struct event *timer;
	struct mono not_before; /* the earliest time of the next update */
	uint8_t *own;		/* this node's announcement */
	size_t own_bytes;
	uint32_t generation; /* the configuration that the directory was built for */
	bool has_changed;    /* an announcement or a member, since the last update */
	bool is_stale;	     /* the next update must rebuild the directory */
	enum announcements_detail detail;
	bool lacks_tags;
	struct protected_hosts *protected;
	struct differences differences;
};

/* Encodes this node's announcement. Sets w->failed if it does not fit, or if out of memory. */
void announcements_describe(
	const struct announcements *s, enum announcements_detail detail, struct wire_writer *w);

/* Returns a member's announcement, or an empty span. */
struct span announcements_of(const struct announcements *s, const struct cluster_member *m);

/* Adds a listener's part for forwarding, if it has one. `scratch` is overwritten. */
void announcements_put_forwarding(const struct announcements_deps *deps,
	const struct config_listener *l, struct wire_writer scratch, struct wire_writer *parts);

/* Writes an address and a port in ANNOUNCED_BIND_BYTES. */
void announcements_put_bind(struct wire_writer *w, const struct addr *a, uint16_t port);

/* The addresses at which the visitors of cluster.public_addresses arrive. Those that the machine has come first. */
struct public_ips {
	struct addr all[2 * CONFIG_PUBLIC_ADDRESSES_MAX];
	size_t n;
	bool is_translated; /* the machine lacks a public address, as behind NAT */
};

struct public_ips announcements_find_public_ips(const struct config_cluster *c);

/* Adds the part with those that a listener accepts, if there are any. `scratch` is overwritten. */
void announcements_put_public_binds(const struct public_ips *ips, const struct config_listener *l,
	struct wire_writer scratch, struct wire_writer *parts);

/* Describes a member for announcements_build_forwarding(). */
struct forwarding_member announcements_forwarding_member(const struct announcements *s,
	const struct cluster_member *m, struct span addresses, struct span announcement);

/* Builds the forwarding table from `n` members and all other known ones, which it appends. `all` has
 * room for FORWARDING_NODES_MAX. Returns NULL if this node does not forward. */
const struct forwarding *announcements_build_forwarding(
	const struct announcements *s, struct arena *a, struct forwarding_member *all, size_t n);

void announcements_report_forwarding(
	const struct announcements *s, const struct snapshot *v, struct problems *list);

void announcements_report_spread(
	const struct announcements *s, const struct snapshot *v, struct problems *list);

static inline bool announcements_terminates(const struct announced_listener *l)
{
	return l->flags & ANNOUNCED_TLS && l->flags & ANNOUNCED_HOSTS;
}

#endif
