/* The rule that keeps forwarding from exposing a host: a client's request goes only to a listener
 * that the client could reach with a new connection, at another public address, or after a failover
 * (doc/threat-model.md#forwarded-requests). Thread-safe. */
#ifndef RUNTIME_FORWARDING_REACH_H
#define RUNTIME_FORWARDING_REACH_H

#include "runtime/forwarding/table.h"

/* How a client's connection arrived. */
struct forwarding_arrival {
	const struct forwarding_listener *listener; /* of this node */
	struct addr peer, local;		    /* of the socket */
	bool is_relayed;			    /* the peer has named the client */
	struct addr destination; /* the address that the client used, if relayed */
	struct span sni;	 /* normalized */
};

/* Finds one of this node's listeners. Returns NULL until it is announced. */
const struct forwarding_listener *forwarding_own_listener(
	const struct forwarding *f, const char *name);

/* Tests whether the connection came through a balancer of the cluster. */
bool forwarding_is_behind_balancer(const struct forwarding *f, const struct forwarding_arrival *a);

/* Tests whether it did, and every balancer that it may have passed has a listener as a server for a
 * normalized host, and marks it as down, or with `is_down` false as up. */
bool forwarding_is_marked(const struct forwarding *f, const struct forwarding_arrival *a,
	const struct forwarding_listener *l, struct span host, bool is_down);

/* Tests whether balancers send the clients of an SNI name to a listener, and none keeps them there as
 * balance = "source" does. That is assumed of a balancer that does not announce its algorithm. */
bool forwarding_is_spread(
	const struct forwarding *f, const struct forwarding_listener *own, struct span name);

/* In rising order. A node that is only out of use still owns its routes. */
enum forwarding_reach {
	FORWARDING_UNREACHABLE,
	FORWARDING_DISABLED, /* it is in maintenance on the balancer */
	FORWARDING_DRAINED,  /* the balancer sends it no new clients */
	FORWARDING_BARRED,   /* it may not take over the client's address */
	FORWARDING_REACHABLE,
};

/* Tests whether a request would skip the address lists of the outer listener of `to`. */
static inline bool forwarding_skips_lists(
	const struct forwarding_listener *from, const struct forwarding_listener *to)
{
	return to->outer_access != 0 && to->outer_access != from->outer_access;
}

/* Finds out whether the client could reach a normalized host on another node's listener. With
 * `is_own_route`, the client's listener has the request's route too. */
enum forwarding_reach forwarding_reach(const struct forwarding *f,
	const struct forwarding_arrival *a, const struct forwarding_listener *to, struct span host,
	bool is_own_route);

/* Tests whether one of this node's listeners must decline a request that a client sent to `local`. The
 * sender's announcements may be outdated. */
bool forwarding_is_barred(
	const struct forwarding *f, const char *listener, const struct addr *local);

/* Tests whether forwarding_reach() finds the listener `to` for any client of `from`. */
bool forwarding_may_reach(const struct forwarding *f, const struct forwarding_listener *from,
	const struct forwarding_listener *to, struct span host);

/* Tests whether two listeners are servers of one backend of a balancer, or share a VIP and a port, or
 * accept the visitors of public addresses on the same port. */
bool forwarding_are_siblings(const struct forwarding *f, const struct forwarding_listener *a,
	const struct forwarding_listener *b);

/* Describes a typical client of a listener, for explanations: one that came through a balancer with
 * this SNI name, or else one that connected to a VIP, or else to a public address. */
struct forwarding_arrival forwarding_typical_arrival(
	const struct forwarding *f, const struct forwarding_listener *own, struct span sni);

/* Tests whether a balancer has `allow` or `deny` for a host, which it has not applied to a connection with this SNI
 * name. Both are normalized. */
bool forwarding_skips_balancer_lists(const struct forwarding *f, struct span sni, struct span host);

#endif
