#include "net/overlap.h"

#include "net/sock_diag.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>

bool overlap_covers(const struct addr *bound, const struct addr *a)
{
	if (bound->port != a->port)
		return false;
	if (addr_is_any(bound))
		return bound->family == AF_INET6 || a->family == AF_INET;
	return addr_ip_eq(bound, a);
}

struct search {
	const struct addr *addr;
	overlap_is_own *is_own;
	const void *arg;
	bool is_found;
};

static void on_socket(const struct inet_diag_msg *socket, size_t n, void *arg)
{
	struct addr bound = {.family = socket->idiag_family, .port = ntohs(socket->id.idiag_sport)};
	struct search *s = arg;

	(void)n;
	memcpy(bound.ip, socket->id.idiag_src, bound.family == AF_INET ? 4 : sizeof(bound.ip));
	if (addr_is_link_local(&bound))
		bound.scope = socket->id.idiag_if;
	/* The list does not show that an IPv6 wildcard has IPV6_V6ONLY, so bind() judges that case. */
	if (bound.family == s->addr->family ? overlap_exists(&bound, s->addr)
					    : overlap_covers(s->addr, &bound))
		s->is_found |= !s->is_own(s->arg, &bound);
}

bool overlap_has_foreign(const struct addr *addr, bool udp, overlap_is_own *is_own, const void *arg)
{
	struct search s = {addr, is_own, arg, false};

	/* A UDP socket without a peer has the state TCP_CLOSE. */
	sock_diag_each_at(udp ? IPPROTO_UDP : IPPROTO_TCP, 1u << (udp ? TCP_CLOSE : TCP_LISTEN),
		addr->port, on_socket, &s);
	return s.is_found;
}
