/* Chooses the member to which a request is forwarded. Thread-safe. */
#ifndef RUNTIME_FORWARDING_CHOICE_H
#define RUNTIME_FORWARDING_CHOICE_H

#include "runtime/access/members.h"
#include "runtime/forwarding/copies.h"
#include "runtime/forwarding/reach.h"

enum { FORWARDING_COOKIES_MAX = 4 };

struct forwarding_request {
	struct own_request own;
	struct forwarding_arrival arrival;
	struct span cookies[FORWARDING_COOKIES_MAX]; /* values that may be sticky cookies */
	size_t n_cookies;
	const uint64_t *excluded; /* the nodes that have failed this request */
	size_t n_excluded;
	uint64_t wanted; /* the node that comes first if it is one of the copies; 0: none */
	/* Optional. Gets the members that take part in the `spread` of this node's route. */
	struct forwarding_copies *copies;
	/* Optional. Learns why a listener that has a route for the request does not get it. */
	void (*on_refusal)(void *arg, const struct forwarding_listener *l, const char *why);
	/* Optional. Learns why a candidate takes no part in `spread`. */
	void (*on_no_copy)(void *arg, const struct forwarding_listener *l, const char *why);
	void *arg;
};

static inline bool forwarding_has_tried(const struct forwarding_request *r, uint64_t node)
{
	for (size_t i = 0; i < r->n_excluded; i++)
		if (r->excluded[i] == node)
			return true;
	return false;
}

struct forwarding_choice {
	const struct forwarding_listener *to; /* NULL: none */
	int32_t rank;	     /* the member must not serve the request by a route of a lower rank */
	bool is_usable;	     /* the member announces a usable server; this can be outdated */
	bool may_wait;	     /* without one, it lets the request wait for a restart */
	bool is_sticky;	     /* a cookie names it */
	bool is_copy;	     /* it takes part in `spread`; set only with `wanted` or `copies` */
	bool has_no_retries; /* its backend has retries = 0 */
	bool is_foreign;     /* the request belongs to a route that only other nodes have */
	bool is_left_out;    /* this node has the route, but is not in its `nodes` */
	bool is_forbidden; /* it is foreign, and access rules or `forward` rule out all of those nodes */
	unsigned n_candidates, n_usable;
	uint64_t down; /* a node that could get the request if it were not down; 0: none */
};

/* Chooses among the listeners that have the request's route (owner.h) and may serve it. Prefers the node
 * of a sticky cookie, then those with a usable server, then those that wait for a restart. A client keeps
 * its node while the candidates stay the same. */
struct forwarding_choice forwarding_choose(
	const struct forwarding *f, const struct forwarding_request *r);

/* Returns why a node with this reach gets no requests now, or NULL. */
const char *forwarding_why_unavailable(
	const struct forwarding_node *node, enum forwarding_reach reach);

/* Tests whether a route's servers, or one of them for a split, can take a new client. */
static inline bool forwarding_route_is_usable(
	const struct snapshot *v, const struct generation *g, const struct config_route *r)
{
	for (size_t i = 0; i < config_route_n_backends(r); i++) {
		const struct snapshot_backend *b =
			&v->backends[generation_backend_slot(g, config_route_backend(r, i))];

		if (b->backups_end > 0 && !b->failing_open && b->restart != RESTART_WAITING)
			return true;
	}
	return !config_route_has_backends(r) && !r->closed;
}

/* Tests whether a route's requests wait for a restart on this node. */
bool forwarding_route_is_waiting(
	const struct snapshot *v, const struct generation *g, const struct config_route *r);

/* Tests whether they do, or would if its servers went away now. */
bool forwarding_route_may_wait(
	const struct snapshot *v, const struct generation *g, const struct config_route *r);

/* Tests whether one of this node's routes can take a normalized host now, and no other node serves it
 * by a more specific pattern. The cluster's directory learns the former only some time after a reload
 * or a server's recovery. */
bool forwarding_route_serves_host(const struct snapshot *v, const struct generation *g,
	const struct config_route *r, struct span host);

#endif
