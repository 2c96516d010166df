/* The data for forwarding requests: the other members' HTTP listeners, the balancers'
 * routes, and the keys of the hop (doc/internals/protocol.md#forwarded-requests). The control thread
 * builds the table from the announcements. It is part of the snapshot. */
#ifndef RUNTIME_FORWARDING_TABLE_H
#define RUNTIME_FORWARDING_TABLE_H

#include "config/reader/index.h"
#include "runtime/snapshot.h"

struct announced_route;
struct route_table;

enum {
	FORWARDING_KEYS_MAX = 16,
	FORWARDING_KEY_BYTES = 32,
	FORWARDING_NODES_MAX = 256,
	FORWARDING_NO_POOL = UINT16_MAX,
};

/* The flags in ANNOUNCED_PART_PASSTHROUGH: of the listener, a backend, a server and a route. */
enum { PASSTHROUGH_OPAQUE = 1 }; /* the SNI name alone does not decide where a client goes */
enum { PASSTHROUGH_SENDS_PROXY = 1 };
enum { PASSTHROUGH_READY = 1, PASSTHROUGH_DRAINED = 2, PASSTHROUGH_DOWN = 4 };
enum { PASSTHROUGH_RESTRICTED = 1 };
/* Of a backend or a route: its algorithm is neither "source" nor "first". */
enum { PASSTHROUGH_SPREADS = 2 };

struct forwarding_key {
	uint64_t id;
	uint8_t secret[FORWARDING_KEY_BYTES];
};

struct forwarding_keys {
	struct forwarding_key all[FORWARDING_KEYS_MAX]; /* the active one first */
	size_t n;
};

struct forwarding_addrs {
	const struct addr *all;
	size_t n;
};

struct forwarding_node {
	uint64_t id;
	const char *name;
	struct addr addr; /* the cluster port */
	bool is_self, is_live;
	bool is_dead;			  /* a node that has left may still finish its requests */
	bool forwards;			  /* the member sends and accepts forwarded requests */
	const struct forwarding_key *key; /* a key that both nodes have; NULL: none */
	struct forwarding_addrs addresses, vips;
	struct forwarding_addrs barred; /* those of `vips` that it may not take over now */
};

struct forwarding_listener {
	const struct forwarding_node *node;
	const char *name;
	bool has_tls;
	/* It is behind a listener with local_hosts, and stands for that one: `binds` are the outer
	 * listener's, and `outer_access` is a digest of its and its routes' address lists, or 0. */
	bool is_inner;
	uint64_t outer_access;
	struct forwarding_addrs binds;
	/* Where the visitors of the node's cluster.public_addresses arrive. A wildcard stands for any
	 * address but loopback. */
	struct forwarding_addrs public_binds;
	const struct route_table *routes;
	const struct route_table *away; /* the routes of absent containers; may be NULL */
};

/* The listeners that are the servers of one backend of a balancer. */
struct forwarding_pool {
	uint16_t id;
	bool sends_proxy, spreads;
	size_t n;
	struct forwarding_server {
		const struct forwarding_listener *listener;
		uint8_t flags; /* in maintenance, neither PASSTHROUGH_READY nor PASSTHROUGH_DRAINED */
	} * servers;
};

/* A balancer's listener that passes connections on. */
struct forwarding_front {
	const struct forwarding_front *next;
	const struct forwarding_node *node;
	struct forwarding_addrs binds;
	bool is_opaque, accepts_proxy;
	struct forwarding_pool *pools;
	size_t n_pools;
	struct hostmatch *match; /* a name -> an index into routes[] */
	struct forwarding_front_route {
		uint16_t id;
		bool is_restricted; /* by `allow` or `deny` */
		const struct forwarding_pool *pool;
		bool spreads;
	} * routes, fallback, plain; /* for other names, and for clients without TLS */
};

/* The other nodes' additions to one of this node's HTTP listeners. */
struct forwarding_overlay {
	bool *is_contested; /* by route: another node has a more specific one */
	bool has_contested;
	/* Another node's route with forward = false, for a part of a host that this listener serves */
	const struct announced_route *withheld;
	const struct forwarding_node *withheld_by;
	/* The host patterns that only other nodes name, and that some client of the listener may reach. */
	const char **foreign;
	size_t n_foreign;
	struct hostmatch
		*is_down; /* a name -> 1 if it is foreign and none of its nodes can serve it */
	/* For an inner listener: a name -> the forwarding_host_rank() of another node's route for it */
	struct hostmatch *named;
};

struct forwarding {
	uint64_t self;
	struct addr source; /* this node's cluster address, without a port */
	struct forwarding_keys keys;
	struct forwarding_node *nodes;
	size_t n_nodes;
	struct forwarding_listener *listeners; /* this node's too */
	size_t n_listeners;
	const struct forwarding_front *fronts;
	struct config_index
		conditions;  /* those that only other nodes have; the digest is the scope */
	bool is_contested;   /* one of the overlays has a contested route */
	bool has_peers;	     /* another node that forwards has an HTTP listener */
	bool is_marked_down; /* a balancer's health check fails for one of this node's listeners */
	uint32_t generation;
	struct forwarding_overlay *overlays; /* by listener slot of that generation */
	size_t n_overlays;
};

/* A member and its records. */
struct forwarding_member {
	uint64_t id;
	const char *name;
	struct addr addr;
	bool is_self, is_live, is_dead;
	bool is_outdated; /* the announcement is that of its previous run, so it gets no requests */
	struct span addresses, announcement;
};

/* Builds a table in the arena, which copies all input. Skips malformed parts. */
const struct forwarding *forwarding_new(struct arena *a, const struct forwarding_member *members,
	size_t n, const struct forwarding_keys *keys, const struct generation *g);

/* Returns NULL if this node does not forward. */
static inline const struct forwarding *forwarding_of(const struct snapshot *v)
{
	return v->directory ? v->directory->forwarding : NULL;
}

/* Returns NULL without a table, and for a moment after a reload. */
static inline const struct forwarding_overlay *forwarding_overlay(
	const struct snapshot *v, uint16_t slot)
{
	const struct forwarding *f = forwarding_of(v);

	return f && f->generation == v->generation->number && slot < v->generation->n_listeners
		       ? &f->overlays[slot]
		       : NULL;
}

/* Look up a node or a key; return NULL if there is none. `f` may be NULL. */
const struct forwarding_node *forwarding_node(const struct forwarding *f, uint64_t id);
const struct forwarding_key *forwarding_key(const struct forwarding *f, uint64_t id);

/* Tests whether one of the bind addresses accepts connections to this address and port. */
bool forwarding_binds_cover(struct forwarding_addrs binds, const struct addr *a);

/* Returns the condition of another node's route, or NULL if it is unknown. `own` is any of this node's
 * listeners. */
const struct config_condition *forwarding_condition(const struct forwarding *f,
	const struct config_listener *own, const struct announced_route *route);

#endif
