#include "net/local_addr.h"

#include "net/sockopt.h"
#include "net/udp.h"

#include <ifaddrs.h>
#include <netinet/in.h>
#include <netpacket/packet.h>
#include <string.h>
#include <unistd.h>

/* All of 127.0.0.0/8 is local, although the interface lists only one address. */
static bool has(const struct ifaddrs *i, const struct addr *a)
{
	struct addr own;

	if (!i->ifa_addr || i->ifa_addr->sa_family != a->family)
		return false;
	own = addr_from_sockaddr(i->ifa_addr);
	return memcmp(own.ip, a->ip, sizeof(own.ip)) == 0;
}

bool addr_is_local(const struct addr *a)
{
	struct ifaddrs *all;
	bool found = false;

	if (addr_is_any(a) || (a->family == AF_INET && addr_is_loopback(a)) || getifaddrs(&all) < 0)
		return true;
	for (const struct ifaddrs *i = all; i && !found; i = i->ifa_next)
		found = has(i, a);
	freeifaddrs(all);
	return found;
}

bool mac_is_local(const uint8_t mac[6])
{
	struct ifaddrs *all;
	bool found = false;

	if (getifaddrs(&all) < 0)
		return false;
	for (const struct ifaddrs *i = all; i && !found; i = i->ifa_next) {
		const struct sockaddr_ll *link = (const void *)i->ifa_addr;

		found = link && link->sll_family == AF_PACKET && link->sll_halen == 6 &&
			memcmp(link->sll_addr, mac, 6) == 0;
	}
	freeifaddrs(all);
	return found;
}

bool addr_local_network(const struct addr *a, struct addr_prefix *ret)
{
	struct addr mask = {0};
	struct ifaddrs *all;

	if (getifaddrs(&all) < 0)
		return false;
	for (const struct ifaddrs *i = all; i; i = i->ifa_next)
		if (has(i, a) && i->ifa_netmask)
			mask = addr_from_sockaddr(i->ifa_netmask);
	freeifaddrs(all);
	*ret = (struct addr_prefix){.addr.family = a->family};
	for (size_t i = 0; i < sizeof(mask.ip); i++) {
		ret->addr.ip[i] = a->ip[i] & mask.ip[i];
		ret->bits += (uint8_t)__builtin_popcount(mask.ip[i]);
	}
	return ret->bits > 0 && ret->bits < (a->family == AF_INET ? 32 : 128);
}

/* Closes `fd`. */
static bool find_source(int fd, struct addr host, struct addr *ret)
{
	struct sockaddr_storage to, own;
	socklen_t size = sizeof(own), length;
	bool found;

	if (fd < 0)
		return false;
	host.port = 1;
	length = addr_to_sockaddr(&host, &to);
	found = connect(fd, (struct sockaddr *)&to, length) == 0 &&
		getsockname(fd, (struct sockaddr *)&own, &size) == 0;
	close(fd);
	if (found) {
		*ret = addr_from_sockaddr((struct sockaddr *)&own);
		ret->port = 0;
	}
	return found;
}

bool addr_source_for(const struct addr_prefix *to, struct addr *ret)
{
	struct addr host = to->addr;

	/* The given address may be a VIP that this machine holds, so ask for a distant neighbour. */
	if (to->bits < (host.family == AF_INET ? 32 : 128))
		host.ip[to->bits / 8] ^= (uint8_t)(0x80 >> to->bits % 8);
	return find_source(udp_open(host.family), host, ret);
}

bool addr_is_routed_here(const struct addr *a)
{
	const struct addr_prefix host = {*a, a->family == AF_INET ? 32 : 128};
	struct addr source;

	return addr_is_loopback(a) || (addr_source_for(&host, &source) && addr_ip_eq(&source, a));
}

bool addr_stable_ipv6(struct addr *ret)
{
	enum { PREFER_SRC_PUBLIC = 2 }; /* from linux/in6.h, which conflicts with netinet/in.h */
	int fd = udp_open(AF_INET6);

	if (fd >= 0)
		sockopt_set(fd, IPPROTO_IPV6, IPV6_ADDR_PREFERENCES, PREFER_SRC_PUBLIC);
	return find_source(fd, (struct addr){.family = AF_INET6, .ip = {0x30}}, ret);
}

/* 192.0.0.0/24 is what DS-Lite and 464XLAT give a machine without IPv4. */
bool addr_is_public(const struct addr *a)
{
	static const struct addr_prefix special = {{.family = AF_INET, .ip = {192}}, 24};

	if (a->family == AF_INET6)
		return a->ip[0] >> 5 == 1; /* 2000::/3 */
	return a->ip[0] > 0 && a->ip[0] < 224 && !addr_is_private(a) &&
	       !addr_in_prefix(a, &special);
}
