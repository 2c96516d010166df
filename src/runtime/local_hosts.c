#include "runtime/local_hosts.h"

#include "runtime/access/protected_routes.h"
#include "runtime/forwarding/choice.h"
#include "runtime/forwarding/rank.h"

static int32_t rank_of(const struct config_route *r, struct span host)
{
	return forwarding_host_rank(forwarding_pattern(r, host));
}

/* A stopped container's labels may be long outdated, and a container must not cut off a protected host. */
static bool counts(
	const struct snapshot *v, const struct config_listener *l, const struct config_route *r)
{
	if (!route_is_discovered(l, (int)(r - l->routes)))
		return true;
	if (config_route_lacks_container(r) &&
		!(v && forwarding_route_is_waiting(v, v->generation, r)))
		return false;
	return !access_protects_route(l, r, v, v && v->directory ? v->directory->claims : NULL,
		&(struct protecting_route){0});
}

static bool is_named_here(
	const struct snapshot *v, const struct config_listener *l, struct span host, int32_t floor)
{
	for (int at = hostmatch_find(l->match, host); at != HOSTMATCH_NONE; at = l->hosts[at].next)
		for (size_t i = 0; i < l->hosts[at].n_routes; i++) {
			const struct config_route *r = &l->routes[l->hosts[at].routes[i]];

			if (rank_of(r, host) > floor && counts(v, l, r))
				return true;
		}
	return false;
}

/* The table lags a moment behind a reload. Slots last, so it is used all the same. */
static bool is_named_elsewhere(
	const struct snapshot *v, size_t slot, struct span host, int32_t floor)
{
	const struct forwarding *f = forwarding_of(v);
	const struct hostmatch *named = f && slot < f->n_overlays ? f->overlays[slot].named : NULL;

	return named && hostmatch_find(named, host) > floor;
}

bool local_hosts_take(
	const struct snapshot *v, const struct config_listener *l, int route, struct span normal)
{
	int32_t floor = route >= 0 ? rank_of(&l->routes[route], normal) : 0;

	if (!l->inner || (route >= 0 && l->routes[route].n_alpn > 0))
		return false;
	for (size_t slot = 0; v && slot < v->generation->n_listeners; slot++)
		if (v->generation->listeners[slot] == l->inner)
			return is_named_here(v, l->inner, normal, floor) ||
			       is_named_elsewhere(v, slot, normal, floor);
	return is_named_here(NULL, l->inner, normal, floor);
}
