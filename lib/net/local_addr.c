#include "net/local_addr.h"

#include <ifaddrs.h>
#include <string.h>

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
