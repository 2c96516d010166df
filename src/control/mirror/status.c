/* Reports how many connections are mirrored, and why the others are not. */
#include "control/mirror/internal.h"

#include "control/cluster/cluster.h"
#include "control/problems/problems.h"
#include "control/servers/servers.h"
#include "textbuf/textbuf.h"

#include <stdio.h>

const char *const mirror_obstacle_names[MIRROR_OBSTACLES] = {
	[MIRROR_NO_OBSTACLE] = "none",
	[MIRROR_PENDING] = "pending",
	[MIRROR_UNAVAILABLE] = "unavailable",
	[MIRROR_TABLE_FULL] = "table_full",
	[MIRROR_BUSY] = "busy",
	[MIRROR_HALF_CLOSED] = "half_closed",
	[MIRROR_OPTIONS] = "tcp_options",
	[MIRROR_PATH] = "path",
	[MIRROR_NO_VIP] = "vip_refused",
	[MIRROR_SERVER_TLS] = "server_tls",
};

/* The obstacles that do not pass by themselves. */
static const struct {
	enum mirror_obstacle obstacle;
	enum problem_severity severity;
	const char *cause;
} lasting[] = {
	{MIRROR_TABLE_FULL, PROBLEM_WARNING,
		"the table is full; raise limits.mirrored_connections and restart"},
	{MIRROR_UNAVAILABLE, PROBLEM_WARNING,
		"the kernel refuses TCP_REPAIR, which needs CAP_NET_ADMIN"},
	{MIRROR_OPTIONS, PROBLEM_NOTICE,
		"the server has TCP timestamps off, or a smaller MSS than the client"},
	{MIRROR_PATH, PROBLEM_NOTICE,
		"the client or the server is local, or is not reached through an Ethernet "
		"interface"},
	{MIRROR_NO_VIP, PROBLEM_NOTICE,
		"the server cannot be reached from a VIP; if it uses the other IP version, add a "
		"VIP "
		"of that version and give both the same `group`"},
	{MIRROR_SERVER_TLS, PROBLEM_NOTICE, "their backend has `tls`"},
};

static uint32_t blocked_by(const struct mirror *m, enum mirror_obstacle obstacle)
{
	return atomic_load(&m->deps.load->mirroring[obstacle]);
}

bool mirror_is_in_use(const struct mirror *m)
{
	return m && (m->table || mirror_is_wanted(m->deps.process->config));
}

struct replica_counts mirror_counts(const struct mirror *m)
{
	return m->table ? replica_count(m->replica) : (struct replica_counts){0};
}

json_t *mirror_json(const struct mirror *m)
{
	struct replica_counts n;
	json_t *sockets;

	if (!mirror_is_in_use(m))
		return NULL;
	n = mirror_counts(m);
	sockets = json_object();
	for (unsigned i = MIRROR_PENDING; i < MIRROR_OBSTACLES; i++)
		json_object_set_new(
			sockets, mirror_obstacle_names[i], json_integer(blocked_by(m, i)));
	return json_pack("{s:i,s:i,s:i,s:i,s:o}", "mirrored", n.owned, "confirmed", n.confirmed,
		"copies", n.copies, "capacity", m->table ? m->table->capacity : 0, "on_sockets",
		sockets);
}

void mirror_text(const struct mirror *m, struct textbuf *out)
{
	struct replica_counts n;
	uint32_t sockets = 0;

	if (!mirror_is_in_use(m))
		return;
	n = mirror_counts(m);
	for (unsigned i = MIRROR_PENDING; i < MIRROR_OBSTACLES; i++)
		sockets += blocked_by(m, i);
	textbuf_fmt(out,
		"mirroring: %u connections mirrored, %u confirmed by a peer, %u on sockets, %u "
		"copies for takeover\n",
		n.owned, n.confirmed, sockets, n.copies);
}

/* --- problems --- */

/* These states are normal for a moment while a peer starts, and during a rolling upgrade. */
static void report_peers(const struct mirror *m, struct problems *list)
{
	struct problem p = {PROBLEM_WARNING, "mirror_peer", .alert_after_s = 120};
	struct replica_counts n = mirror_counts(m);
	struct cluster *cl = m->deps.cluster;

	for (size_t i = 0; i < cluster_members(cl); i++) {
		const struct cluster_member *peer = cluster_member_at(cl, i);

		if (peer->self || !peer->balancer || !peer->has_digest || !cluster_is_live(peer))
			continue;
		p.subject = peer->name;
		if (mirror_offer_of(m, peer->id) == MIRROR_OFFER_NONE)
			problems_report(list, &p,
				"cannot take over mirrored connections (%u now): it runs an older "
				"release, has no listener with `mirror`, or lacks the packet path; "
				"see its `show problems`",
				n.owned);
		else if (peer->id == n.refused_by)
			problems_report(list, &p,
				"has no copy of %u mirrored connections: its table is full, or it "
				"lacks their VIP; check its limits.mirrored_connections and "
				"cluster.vips",
				n.refused);
	}
	if (m->has_too_many_peers)
		problems_add(list, PROBLEM_WARNING, "mirror_peer", NULL,
			"mirrored connections are copied to only %d other balancers",
			REPLICA_PEERS_MAX);
}

static void report_servers(const struct mirror *m, const struct backend *b, struct problems *list)
{
	char subject[256];

	for (size_t i = 0; m->n_held > 0 && i < b->n_servers; i++) {
		const struct server *s = b->servers[i];

		if (!s->refuses_vip)
			continue;
		snprintf(subject, sizeof(subject), "%s/%s", b->conf->name, s->name);
		problems_report(list,
			&(struct problem){PROBLEM_WARNING, "mirror_vip_refused", subject,
				.affects = b->conf->name},
			"its check fails from the VIP %s, so its connections are not mirrored; "
			"admit the VIP in the server's firewall and accept_proxy, and give the "
			"server a route to it",
			vip_checks_failure(m->vip_checks, s));
	}
}

void mirror_report_problems(const struct mirror *m, struct problems *list)
{
	const struct config *c = m ? m->deps.process->config : NULL;

	if (!c || !mirror_is_wanted(c))
		return;
	if (!m->table)
		return problems_add(list, PROBLEM_WARNING, "mirror_unavailable", NULL,
			"connections are not mirrored (%u now): %s",
			blocked_by(m, MIRROR_UNAVAILABLE), m->deps.why_no_table);
	if (m->table->capacity != c->limits.mirrored_connections)
		problems_add(list, PROBLEM_WARNING, "mirror_capacity", NULL,
			"limits.mirrored_connections is still %u: restart aegislb to change it",
			m->table->capacity);
	if (m->links.error)
		problems_add(list, PROBLEM_WARNING, "mirror_interface", m->links.failed,
			"cannot attach the packet path, so connections through this interface are "
			"not mirrored: %s; see `tc qdisc show`",
			strerror(m->links.error));
	for (size_t i = 0; i < sizeof(lasting) / sizeof(lasting[0]); i++)
		if (blocked_by(m, lasting[i].obstacle) > 0)
			problems_add(list, lasting[i].severity, "mirror_fallback",
				mirror_obstacle_names[lasting[i].obstacle],
				"%u connections are not mirrored: %s",
				blocked_by(m, lasting[i].obstacle), lasting[i].cause);
	if (c->cluster.n_vips > 0)
		report_peers(m, list);
	for (size_t i = 0; i < servers_backends(m->deps.servers); i++)
		report_servers(m, servers_backend(m->deps.servers, i), list);
}
