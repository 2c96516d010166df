/* Finds the local addresses at which the visitors of cluster.public_addresses arrive. */
#include "control/routing/announcements/internal.h"
#include "net/local_addr.h"

#include <ifaddrs.h>
#include <net/if.h>

/* Returns the flags of the interface that has this address, or 0. */
static unsigned interface_flags(const struct ifaddrs *all, const struct addr *a)
{
	for (const struct ifaddrs *i = all; i; i = i->ifa_next) {
		struct addr own;

		if (!i->ifa_addr || i->ifa_addr->sa_family != a->family)
			continue;
		own = addr_from_sockaddr(i->ifa_addr);
		if (addr_ip_eq(&own, a))
			return i->ifa_flags | IFF_UP;
	}
	return 0;
}

static void add(struct public_ips *list, const struct addr *a)
{
	if (!addr_ip_among(a, list->all, list->n))
		list->all[list->n++] = *a;
}

/* A provider's NAT leads to the interface of the default route, unless that route is a VPN's tunnel. */
static void add_translated(struct public_ips *list, const struct ifaddrs *all, const struct addr *a)
{
	const struct addr_prefix everywhere = {.addr = {.family = a->family}};
	struct addr source;

	if (addr_source_for(&everywhere, &source) &&
		!(interface_flags(all, &source) & (IFF_POINTOPOINT | IFF_LOOPBACK)))
		add(list, &source);
	list->is_translated = true;
}

struct public_ips announcements_find_public_ips(const struct config_cluster *c)
{
	struct public_ips list = {0};
	struct ifaddrs *all = NULL;

	if (c->n_public_addresses > 0 && getifaddrs(&all) < 0)
		all = NULL;
	for (size_t i = 0; i < c->n_public_addresses; i++)
		if (interface_flags(all, &c->public_addresses[i]))
			add(&list, &c->public_addresses[i]);
		else if (all)
			add_translated(&list, all, &c->public_addresses[i]);
	/* A listener may bind an address before the machine has it. */
	for (size_t i = 0; i < c->n_public_addresses; i++)
		add(&list, &c->public_addresses[i]);
	if (all)
		freeifaddrs(all);
	return list;
}

void announcements_put_public_binds(const struct public_ips *ips, const struct config_listener *l,
	struct wire_writer scratch, struct wire_writer *parts)
{
	for (const struct config_bind *b = l->binds; b < l->binds + l->n_binds; b++) {
		bool is_public = false;

		for (size_t i = 0; b->addr.family != AF_UNIX && i < ips->n; i++) {
			struct addr a = ips->all[i];

			a.port = b->addr.port;
			if (!forwarding_binds_cover((struct forwarding_addrs){&b->addr, 1}, &a))
				continue;
			announcements_put_bind(&scratch, &a, a.port);
			is_public = true;
		}
		/* NAT may also lead to a secondary address, which only a wildcard is sure to cover. */
		if (is_public && ips->is_translated && addr_is_any(&b->addr))
			announcements_put_bind(&scratch, &b->addr, b->addr.port);
	}
	parts->failed |= scratch.failed;
	if (wire_written(&scratch) > 0)
		announcement_put_part(parts, ANNOUNCED_PART_PUBLIC,
			span_of(scratch.start, wire_written(&scratch)));
}
