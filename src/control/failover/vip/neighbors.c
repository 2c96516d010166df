/* Recognizes the ARP and neighbour discovery packets of other balancers by their MAC addresses, for
 * lib/elect. CLUSTER_RECORD_MACS has a version byte, and then the MAC address of each VIP's
 * interface. */
#include "base/wire.h"
#include "control/cluster/cluster.h"
#include "control/core/problems/problems.h"
#include "control/core/process.h"
#include "control/failover/vip/internal.h"

enum {
	RECORD_VERSION = 1,
	QUIET_MS = 2000,	/* without a packet, before the evidence is dropped */
	SLOW_PROBE_MS = 1200,	/* after the previous one: see lib/elect/probing.c */
	REPORT_AFTER_MS = 3000, /* longer than members take to reconnect after a gap */
};

void vip_neighbors_publish(struct vip *v)
{
	uint8_t value[1 + ELECT_VIPS_MAX * VIPADDR_MAC_BYTES];
	struct wire_writer w = wire_write(value, sizeof(value));

	wire_put_u8(&w, RECORD_VERSION);
	for (const struct vip_slot *s = v->slots; s < v->slots + v->n_slots; s++)
		if (s->has_link && s->link.ethernet)
			wire_put_bytes(&w, span_of(s->link.mac, VIPADDR_MAC_BYTES));
	cluster_publish(v->deps.cluster, CLUSTER_RECORD_MACS, span_of(value, wire_written(&w)));
}

static bool has_mac(const struct cluster *cl, uint64_t id, const uint8_t mac[VIPADDR_MAC_BYTES])
{
	struct wire_reader r = wire_read(cluster_record(cl, id, CLUSTER_RECORD_MACS));
	bool is_known = wire_u8(&r) == RECORD_VERSION;

	while (is_known && wire_left(&r) >= VIPADDR_MAC_BYTES)
		if (span_eq(wire_bytes(&r, VIPADDR_MAC_BYTES), span_of(mac, VIPADDR_MAC_BYTES)))
			return true;
	return false;
}

/* A machine that has changed its name belongs to two members, of which the newer one counts. */
static const struct cluster_member *sender_of(struct cluster *cl, const struct vipaddr_event *e)
{
	const struct cluster_member *sender = NULL;

	for (size_t i = 1; i < cluster_members(cl); i++) {
		const struct cluster_member *m = cluster_member_at(cl, i);

		if (has_mac(cl, m->id, e->mac) && (!sender || m->epoch > sender->epoch))
			sender = m;
	}
	return sender;
}

static bool is_on_link(
	struct vip *v, const struct cluster_member *m, const struct vipaddr_link *link)
{
	struct vipaddr_ip ip = vip_ip_of(&m->addr);
	uint32_t ifindex;

	return vipaddr_neighbour(v->addrs, &ip, &ifindex) == 0 && ifindex == link->ifindex;
}

bool vip_neighbors_share_link(struct vip *v, const struct vipaddr_link *link)
{
	for (size_t i = 1; i < cluster_members(v->deps.cluster); i++) {
		const struct cluster_member *m = cluster_member_at(v->deps.cluster, i);

		if (m->balancer && cluster_is_live(m) && !is_on_link(v, m, link))
			return false;
	}
	return true;
}

void vip_neighbors_resolve(struct vip *v, const struct vipaddr_link *link)
{
	for (size_t i = 1; i < cluster_members(v->deps.cluster); i++) {
		const struct cluster_member *m = cluster_member_at(v->deps.cluster, i);
		struct vipaddr_ip ip = vip_ip_of(&m->addr);

		if (m->balancer && is_on_link(v, m, link))
			vipaddr_ask(v->addrs, &ip, link);
	}
	if (v->gateway.known && v->gateway.link.ifindex == link->ifindex)
		vipaddr_ask(v->addrs, &v->gateway.ip, link);
}

static bool is_recent(const struct vip_unreached *u, struct mono now)
{
	return u->id != 0 && !mono_reached(now, mono_add_ms(u->heard_at, QUIET_MS));
}

static void note_running(
	struct vip_unreached *u, uint64_t id, size_t slot, bool is_probe, struct mono now)
{
	if (!is_recent(u, now))
		*u = (struct vip_unreached){.id = id, .since = now};
	if (u->id != id)
		return;
	u->probes_slowly =
		is_probe && mono_reached(now, mono_add_ms(u->probed_at[slot], SLOW_PROBE_MS));
	if (is_probe)
		u->probed_at[slot] = now;
	u->heard_at = now;
}

void vip_neighbors_heard(struct vip *v, const struct vipaddr_event *e, struct mono now)
{
	const struct vip_slot *s = vip_slot_of(v, &e->ip);
	const struct cluster_member *m = s ? sender_of(v->deps.cluster, e) : NULL;
	enum elect_packet kind = e->kind == VIPADDR_PROBED ? ELECT_PACKET_PROBE
				 : e->is_gratuitous	   ? ELECT_PACKET_ANNOUNCEMENT
							   : ELECT_PACKET_REPLY;

	/* An unknown host's probe may be a balancer's. With IPv6, every neighbour sends the same packet. */
	if (!s || e->ifindex != s->link.ifindex ||
		(!m && (kind != ELECT_PACKET_PROBE || !vipaddr_ip_is_v4(&s->ip))))
		return;
	if (kind == ELECT_PACKET_PROBE && s->held &&
		(vipaddr_ip_is_v4(&s->ip) || !cluster_is_live(m)))
		v->fitness.probed_until = mono_add_ms(now, QUIET_MS);
	if (m && kind != ELECT_PACKET_REPLY && !cluster_is_live(m))
		note_running(&v->unreached, m->id, (size_t)(s - v->slots),
			kind == ELECT_PACKET_PROBE, now);
	elect_link_packet(v->elect, now, (size_t)(s - v->slots), m ? m->id : 0, kind);
}

PROBLEM_KIND(cluster_port_blocked, PROBLEM_CRITICAL,
	"The other balancer runs on the VIP's network, but "
	"[cluster traffic does not pass](pair.md#the-risk-of-having-only-two).",
	"Allow the cluster port for UDP and TCP.");

/* Returns a member that has been running on the VIP's network for a while, although it counts as down. */
static const struct cluster_member *find_unreached(const struct vip *v)
{
	const struct vip_unreached *u = &v->unreached;
	const struct cluster_member *m =
		is_recent(u, mono_now()) ? cluster_find(v->deps.cluster, u->id) : NULL;

	return !cluster_is_live(m) &&
			       mono_reached(u->heard_at, mono_add_ms(u->since, REPORT_AFTER_MS))
		       ? m
		       : NULL;
}

/* A lone survivor has no reason to doubt its network, and a network without a gateway needs no route. */
unsigned vip_isolating_failures(const struct vip *v)
{
	return v->fitness.is_isolated && v->gateway.known && is_recent(&v->unreached, mono_now())
		       ? v->fitness.results.failed & (ELECT_CHECK_ROUTE | ELECT_CHECK_IP)
		       : 0;
}

bool vip_explains_isolation(const struct vip *v)
{
	return v && (vip_isolating_failures(v) != 0 ||
			    (find_unreached(v) && v->unreached.probes_slowly));
}

void vip_neighbors_report(const struct vip *v, struct problems *list)
{
	const struct cluster_member *m = find_unreached(v);

	if (!m || vip_isolating_failures(v) != 0)
		return;
	if (v->unreached.probes_slowly)
		return problems_add(list, &problem_cluster_port_blocked, m->name,
			"runs on the VIP's network, but cluster traffic with %s does not pass, and "
			"it signals that it cannot serve: run `aegisctl show problems` there for "
			"the cause",
			v->deps.process->config->node);
	problems_add(list, &problem_cluster_port_blocked, m->name,
		"runs on the VIP's network, but cluster traffic with %s does not pass: "
		"allow UDP and TCP port %u both ways, and check the cluster's network and key",
		v->deps.process->config->node, m->addr.port);
}
