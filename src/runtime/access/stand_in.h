/* Decides whether another route may take the requests of a container's route that cannot serve them. It may,
 * unless that skips a rule (doc/internals/discovery.md#stopped-and-removed-containers).
 * Thread-safe. */
#ifndef RUNTIME_ACCESS_STAND_IN_H
#define RUNTIME_ACCESS_STAND_IN_H

#include "config/config.h"

struct snapshot;

/* Returns the encoded rules of an absent container's middleware, without the route's own 503. */
struct span stand_in_without_refusal(struct span rules);

/* Compares the rules of a stand-in with those of an absent container's route. `is_successor` means
 * that both are containers' routes for the same requests. Any login or allow list is then enough, so that
 * a deployment can change a password. */
bool stand_in_lacks_rule(struct access_set have, struct access_set want, bool is_successor);

/* Tests whether `stand_in` is a container's route for the same requests as `away`. */
bool stand_in_is_successor(const struct config_listener *l, const struct config_route *stand_in,
	const struct config_route *away);

/* Tests whether the route `away` keeps its requests from `stand_in`, on one listener. `v` may be NULL. */
bool stand_in_is_barred(const struct config_listener *l, const struct config_route *stand_in,
	const struct config_route *away, const struct snapshot *v);

/* Tests whether the file's route `own` would expose what a discovered route protects, if a protected host turns
 * that route off (protected_routes.h). */
bool stand_in_exposes(const struct config_listener *l, const struct config_route *own,
	const struct config_route *claimed, const struct snapshot *v);

#endif
