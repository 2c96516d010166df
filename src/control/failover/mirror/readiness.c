/* Keeps this node able to carry mirrored connections, and finds those that it could not carry. */
#include "control/failover/mirror/internal.h"

#include "control/cluster/cluster.h"
#include "control/core/timer.h"
#include "net/sock_diag.h"
#include "runtime/mirror/routes.h"
#include "runtime/mirror/source.h"

#include <errno.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

enum { SCAN_PAUSE_US = 20000, HEADERS4 = 40, HEADERS6 = 60 };

/* --- the interfaces --- */

void mirror_scan(struct mirror *m, struct mono now)
{
	m->scanned_at = now;
	if (!mirror_host_attach(&m->links, m->table, m->deps.process->config))
		return;
	replica_recheck(m->replica);
	mirror_sync_cluster(m);
}

static void on_scan_timer(evutil_socket_t fd, short what, void *arg)
{
	struct mirror *m = arg;

	(void)fd;
	(void)what;
	if (m->phase != MIRROR_PASSIVE)
		mirror_scan(m, mono_now());
}

/* The kernel resets a connection whose packet misses the filters, so the repair does not wait. */
static void on_change(evutil_socket_t fd, short what, void *arg)
{
	struct mirror *m = arg;
	uint64_t since_us = mono_diff_us(m->scanned_at, mono_now());
	char ignored;

	(void)what;
	while (recv(fd, &ignored, 1, 0) > 0 || errno == ENOBUFS)
		continue;
	timer_add_us(m->scan_timer, since_us < SCAN_PAUSE_US ? SCAN_PAUSE_US - since_us : 0);
}

bool mirror_watch_start(struct mirror *m)
{
	int fd = mirror_filters_watch();

	m->scan_timer = evtimer_new(m->deps.base, on_scan_timer, m);
	m->watch = fd < 0 ? NULL : event_new(m->deps.base, fd, EV_READ | EV_PERSIST, on_change, m);
	if (fd >= 0 && !m->watch)
		close(fd);
	if (!m->scan_timer || !m->watch)
		return false;
	timer_add_ms(m->scan_timer, 0);
	return event_add(m->watch, NULL) == 0;
}

void mirror_watch_stop(struct mirror *m)
{
	int fd = m->watch ? event_get_fd(m->watch) : -1;

	event_free_if(m->watch);
	event_free_if(m->scan_timer);
	if (fd >= 0)
		close(fd);
}

/* --- on a standby --- */

/* The ends of one side of a connection, and the VIP that it uses. */
struct side {
	struct addr local, peer;
	const struct config_vip *vip;
};

static enum mirror_refusal check_link(
	const struct mirror_link *link, const struct side *side, uint32_t mss)
{
	if (!link)
		return MIRROR_REFUSAL_NO_FILTER;
	if (link->filters.refusal != MIRROR_REFUSAL_NONE)
		return link->filters.refusal;
	return link->mtu < mss + (side->peer.family == AF_INET ? HEADERS4 : HEADERS6)
		       ? MIRROR_REFUSAL_MTU
		       : MIRROR_REFUSAL_NONE;
}

/* Netlink refuses an IPv4 source that this node does not have, and so misses `ip rule from VIP`. A
 * transparent socket may have any source. Connecting it sends nothing. */
static bool has_route_from_vip(const struct side *side)
{
	struct addr local = side->local;
	struct sockaddr_storage from, to;
	int fd = local.family == AF_INET ? socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0) : -1;
	bool exists;

	if (fd < 0)
		return false;
	local.port = 0;
	exists = setsockopt(fd, IPPROTO_IP, IP_TRANSPARENT, &(int){1}, sizeof(int)) == 0 &&
		 bind(fd, (struct sockaddr *)&from, addr_to_sockaddr(&local, &from)) == 0 &&
		 connect(fd, (struct sockaddr *)&to, addr_to_sockaddr(&side->peer, &to)) == 0;
	close(fd);
	return exists;
}

static enum mirror_refusal check_standby(
	const struct mirror *m, const struct side *side, uint32_t mss)
{
	const struct mirror_link *vip_link = mirror_link_by_name(&m->links, side->vip->interface);
	const struct addr_prefix network = {side->vip->addr, side->vip->bits};
	enum mirror_refusal refusal = check_link(vip_link, side, mss);
	struct route_get route;
	bool exists;

	if (refusal != MIRROR_REFUSAL_NONE)
		return refusal;
	exists = mirror_routes_get(m->table, &side->local, &side->peer, 0, &route);
	if (exists && route.is_local)
		return sock_diag_has_connection(&side->peer, &side->local)
			       ? check_link(
					 mirror_link_by_index(&m->links, MIRROR_LOOPBACK), side, 0)
			       : MIRROR_REFUSAL_NAT;
	if (addr_in_prefix(&side->peer, &network)) /* the VIP brings its own route */
		return MIRROR_REFUSAL_NONE;
	if (!exists)
		return has_route_from_vip(side) ? MIRROR_REFUSAL_NONE : MIRROR_REFUSAL_ROUTE;
	if (!route.is_ethernet)
		return MIRROR_REFUSAL_NOT_ETHERNET;
	return check_link(mirror_link_by_index(&m->links, route.ifindex), side, mss);
}

/* --- on the owner --- */

/* Tests whether other balancers are known to be on the interface's network. */
static bool is_shared(const struct mirror *m, uint32_t ifindex)
{
	const struct config_cluster *c = &m->deps.process->config->cluster;
	const struct mirror_link *link = mirror_link_by_index(&m->links, ifindex);
	struct route_get route;

	for (size_t i = 0; link && i < c->n_vips; i++)
		if (strcmp(c->vips[i].interface, link->name) == 0)
			return true;
	for (size_t i = 0; i < cluster_members(m->deps.cluster); i++) {
		const struct cluster_member *peer = cluster_member_at(m->deps.cluster, i);

		if (!peer->self && peer->balancer &&
			mirror_routes_get(m->table, NULL, &peer->addr, 0, &route) &&
			route.ifindex == ifindex)
			return true;
	}
	return false;
}

/* Finds a peer on a network that only this node has, such as its container bridge. A standby would
 * confirm that connection, because its default route or its own bridge also matches the address. */
static enum mirror_refusal check_owner(const struct mirror *m, const struct side *side)
{
	struct route_get route;

	return mirror_routes_get(m->table, &side->local, &side->peer, 0, &route) &&
			       route.gateway.family == AF_UNSPEC && !is_shared(m, route.ifindex)
		       ? MIRROR_REFUSAL_BEHIND_OWNER
		       : MIRROR_REFUSAL_NONE;
}

enum mirror_refusal mirror_check(void *arg, const struct mirror_slot *s, bool is_owned)
{
	const struct mirror *m = arg;
	enum mirror_refusal refusal = MIRROR_REFUSAL_NONE;

	for (unsigned i = 0; i < MIRROR_SIDES && refusal == MIRROR_REFUSAL_NONE; i++) {
		struct side side = {.local = mirror_local_addr(&s->end[i].tuple),
			.peer = mirror_peer_addr(&s->end[i].tuple)};

		side.vip = mirror_find_vip(m->deps.process->config, &side.local);
		if (!side.vip)
			return MIRROR_REFUSAL_NONE; /* the connection is never copied */
		refusal = is_owned ? check_owner(m, &side) : check_standby(m, &side, s->mss);
	}
	return refusal;
}
