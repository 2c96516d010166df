#include "runtime/mirror/mss.h"

#include "mirror/packet.h"
#include "runtime/mirror/routes.h"

#include <netinet/in.h>
#include <string.h>
#include <sys/param.h>

enum { TCP_BYTES = 20, MEMORY_HOURS = 24, ICMP_MEMORY_MS = 900000 };

/* An element of the table's `server_mss`. A socket reports no larger MSS than its own, so only a
 * smaller one is the server's limit. Any other is a size that the server is known to accept. */
struct entry {
	uint32_t hash;
	uint16_t mss;
	uint16_t hour : 15;
	uint16_t is_limit : 1;
};

_Static_assert(sizeof(struct entry) == sizeof(uint64_t), "an entry is read atomically");

static struct entry new_entry(const struct addr *server, struct mono now)
{
	struct entry e = {.hour = now.us / 3600000000 & 0x7fff};
	uint32_t ip[4];

	addr_to_ipv6(server, (uint8_t *)ip);
	for (size_t i = 0; i < 4; i++)
		e.hash = (e.hash ^ ntohl(ip[i])) * 0x9e3779b1;
	return e;
}

/* Returns the stored entry for the same server, or one with an MSS of 0. */
static struct entry load(const struct mirror_table *t, struct entry current)
{
	uint64_t word = t->server_mss[current.hash >> 24];
	struct entry e;

	memcpy(&e, &word, sizeof(e));
	return e.hash == current.hash && ((current.hour - e.hour) & 0x7fff) < MEMORY_HOURS
		       ? e
		       : (struct entry){0};
}

static void store(struct mirror_table *t, struct entry e)
{
	uint64_t word;

	memcpy(&word, &e, sizeof(word));
	t->server_mss[e.hash >> 24] = word;
}

/* After an ICMP error, a server announces a smaller MSS for some minutes but accepts the old one. */
static bool may_be_lowered(const struct mirror_table *t, struct mono now)
{
	struct mono sent = {
		__atomic_load_n(&t->words[MIRROR_WORD_TOO_BIG], __ATOMIC_RELAXED) / 1000};

	return sent.us != 0 && !mono_reached(now, mono_add_ms(sent, ICMP_MEMORY_MS));
}

bool mirror_mss_fits(struct mirror_table *t, const struct addr *server, uint32_t mss,
	uint32_t offered, struct mono now)
{
	struct entry e = new_entry(server, now), known = load(t, e);

	if (mss < offered && known.mss >= offered && may_be_lowered(t, now))
		return true;
	e.mss = (uint16_t)mss;
	e.is_limit = mss < offered;
	if (e.is_limit || mss > known.mss || (mss == known.mss && !known.is_limit))
		store(t, e);
	return !e.is_limit;
}

void mirror_mss_forget(struct mirror_table *t, const struct addr *server)
{
	store(t, new_entry(server, (struct mono){0}));
}

uint32_t mirror_mss_limit(const struct mirror_table *t, const struct addr *source,
	const struct addr *server, struct mono now)
{
	struct entry known = load(t, new_entry(server, now));
	uint32_t headers =
		TCP_BYTES + (server->family == AF_INET ? MIRROR_IP4_BYTES : MIRROR_IP6_BYTES);
	uint32_t limit = known.is_limit ? known.mss : UINT32_MAX;
	struct route_get route;

	if (mirror_routes_get(t, source, server, 0, &route) && route.is_ethernet &&
		route.mtu > headers)
		limit = MIN(limit, route.mtu - headers);
	return limit;
}
