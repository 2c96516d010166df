#include "runtime/mirror/routes.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

enum { WATCH_MS = 100 };

struct mirror_routes {
	pthread_mutex_t lock; /* for get_fd, and for adding a gateway */
	int get_fd, watch_fd;
	_Atomic uint64_t watch_at_us;
	_Atomic uint32_t epoch;
};

struct mirror_routes *mirror_routes_new(void)
{
	struct mirror_routes *r = calloc(1, sizeof(*r));

	if (!r)
		return NULL;
	pthread_mutex_init(&r->lock, NULL);
	r->get_fd = route_get_open();
	r->watch_fd = route_watch_open();
	if (r->get_fd >= 0 && r->watch_fd >= 0)
		return r;
	mirror_routes_free(r);
	return NULL;
}

void mirror_routes_free(struct mirror_routes *r)
{
	if (!r)
		return;
	if (r->get_fd >= 0)
		close(r->get_fd);
	if (r->watch_fd >= 0)
		close(r->watch_fd);
	pthread_mutex_destroy(&r->lock);
	free(r);
}

uint32_t mirror_routes_epoch(const struct mirror_table *t, struct mono now)
{
	struct mirror_routes *r = t->routes;
	uint64_t at = atomic_load_explicit(&r->watch_at_us, memory_order_relaxed);

	if (now.us >= at &&
		atomic_compare_exchange_strong(
			&r->watch_at_us, &at, mono_add_ms(now, WATCH_MS).us) &&
		route_has_changed(r->watch_fd))
		atomic_fetch_add(&r->epoch, 1);
	return atomic_load(&r->epoch);
}

static bool is_own(int fd, const struct addr *a)
{
	struct route_get route;

	return route_get(fd, NULL, a, 0, &route) == 0 && route.is_local;
}

bool mirror_routes_get(const struct mirror_table *t, const struct addr *local,
	const struct addr *peer, uint32_t mark, struct route_get *ret)
{
	struct mirror_routes *r = t->routes;
	int error;

	pthread_mutex_lock(&r->lock);
	error = route_get(r->get_fd, local, peer, mark, ret);
	if (error < 0 && local && !is_own(r->get_fd, local))
		error = route_get(r->get_fd, NULL, peer, mark, ret);
	pthread_mutex_unlock(&r->lock);
	return error == 0;
}

void mirror_routes_flush_ipv6(const struct mirror_table *t)
{
	pthread_mutex_lock(&t->routes->lock);
	route_flush_ipv6(t->routes->get_fd);
	pthread_mutex_unlock(&t->routes->lock);
}

/* Gateways are never removed, because slots and the previous process may refer to them. */
static unsigned hop_of_gateway(const struct mirror_table *t, const struct addr *gateway)
{
	uint64_t address[2];
	unsigned hop;

	addr_to_ipv6(gateway, (uint8_t *)address);
	pthread_mutex_lock(&t->routes->lock);
	for (hop = MIRROR_HOP_GATEWAY; hop < MIRROR_HOPS; hop++) {
		uint64_t *entry = &t->words[MIRROR_WORD_GATEWAYS + 2 * hop];

		if ((entry[0] | entry[1]) == 0)
			memcpy(entry, address, sizeof(address));
		if (memcmp(entry, address, sizeof(address)) == 0)
			break;
	}
	pthread_mutex_unlock(&t->routes->lock);
	return hop < MIRROR_HOPS ? hop : MIRROR_HOP_LOOKUP;
}

static bool get(const struct mirror_table *t, const struct mirror_end *e, uint32_t mark,
	struct route_get *ret)
{
	struct addr local = mirror_local_addr(&e->tuple), peer = mirror_peer_addr(&e->tuple);

	if (!mirror_routes_get(t, &local, &peer, mark, ret))
		return false;
	if (ret->is_local && peer.family == AF_INET6) { /* needs no detour: see program.bpf.c */
		ret->ifindex = MIRROR_LOOPBACK;
		ret->is_ethernet = true;
	}
	return true;
}

enum mirror_obstacle mirror_routes_update(const struct mirror_table *t, struct mirror_end *e)
{
	struct route_get route;
	bool exists = get(t, e, 0, &route);
	unsigned hop;

	if (!exists || !route.is_ethernet) {
		e->hop = MIRROR_HOP_NONE;
		return exists ? MIRROR_PATH : MIRROR_ROUTE;
	}
	if (route.gateway.family != AF_UNSPEC)
		hop = hop_of_gateway(t, &route.gateway);
	else
		hop = route.is_local ? MIRROR_HOP_LOCAL : MIRROR_HOP_DIRECT;
	if (route.expires) /* the router reports its MTU sooner than the worker could */
		route.mtu = route.link_mtu;
	if (e->mtu != MIRROR_MTU_FRAGMENT)
		e->mtu = route.is_local ? 0
					: (uint16_t)MIN(MAX(route.mtu, MIRROR_MTU_MIN), UINT16_MAX);
	MIRROR_STORE(e->ifindex, route.ifindex);
	__atomic_store_n(&e->hop, (uint8_t)hop, __ATOMIC_RELEASE);
	return MIRROR_NO_OBSTACLE;
}

bool mirror_routes_ignore_mark(const struct mirror_table *t, const struct mirror_end *e)
{
	struct route_get plain, marked;

	return e->own_mark == 0 ||
	       (get(t, e, 0, &plain) && get(t, e, e->own_mark, &marked) &&
		       plain.ifindex == marked.ifindex && addr_eq(&plain.gateway, &marked.gateway));
}
