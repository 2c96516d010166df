#include "control/routing/announcements/binds.h"

#include "control/routing/announcements/internal.h"

static bool has_address(
	const struct announcements *s, const struct cluster_member *m, const struct addr *a)
{
	struct wire_reader r =
		wire_read(cluster_record(s->deps.cluster, m->id, CLUSTER_RECORD_ADDRESSES));

	for (bool is_known = wire_u8(&r) == 1; is_known && wire_left(&r) >= 16;) {
		struct addr own = addr_from_ipv6(wire_bytes(&r, 16).p, 0);

		if (addr_ip_eq(&own, a))
			return true;
	}
	return addr_ip_eq(&m->addr, a);
}

bool announcements_listens_at(
	const struct announcements *s, const struct cluster_member *m, const struct addr *a)
{
	struct wire_reader r = announcement_open(announcements_of(s, m));
	struct announced_listener l;

	if (addr_is_loopback(a) && !m->self && !addr_is_loopback(&m->addr))
		return false;
	while (announcement_next_listener(&r, &l))
		for (struct wire_reader binds = wire_read(l.binds);
			wire_left(&binds) >= ANNOUNCED_BIND_BYTES;) {
			struct addr ip = addr_from_ipv6(wire_bytes(&binds, 16).p, 0);

			if (wire_u16(&binds) == a->port &&
				(addr_is_any(&ip) ? has_address(s, m, a) : addr_ip_eq(&ip, a)))
				return true;
		}
	return false;
}
