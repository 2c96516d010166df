/* Reports how many connections are mirrored, and why the others are not. */
#include "control/failover/mirror/internal.h"

#include "control/backends/servers/servers.h"
#include "control/cluster/cluster.h"
#include "control/core/problems/problems.h"
#include "runtime/mirror/probe.h"
#include "runtime/mirror/stalls.h"
#include "textbuf/textbuf.h"

#include <stdio.h>

enum { BUSY_LASTING_S = 5 }; /* a shorter pause of a reader is not listed */

/* Each text follows the name of a node or of one of its interfaces. */
static const char *const refusals[MIRROR_REFUSALS] = {
	[MIRROR_REFUSAL_NO_FILTER] = "its tc filters cannot be attached",
	[MIRROR_REFUSAL_QDISC] =
		"an ingress qdisc excludes the packet path; replace it with a clsact qdisc",
	[MIRROR_REFUSAL_EARLIER_FILTER] = "another tc filter has priority 1 and may hide packets "
					  "from the packet path; give it a higher number",
	[MIRROR_REFUSAL_ROUTE] = "it has no route to their client or server",
	[MIRROR_REFUSAL_MTU] = "its MTU towards their client or server is too small; give all "
			       "balancers the same MTU",
	[MIRROR_REFUSAL_NOT_ETHERNET] =
		"it does not reach their client or server through an Ethernet interface",
	[MIRROR_REFUSAL_NAT] = "their client or server is local to it, behind NAT",
	[MIRROR_REFUSAL_BEHIND_OWNER] =
		"their client or server is local to this node, or on a network that has no VIP, "
		"such as a container bridge; if all balancers are on that network, add a VIP there",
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
			sockets, mirror_obstacles[i].name, json_integer(blocked_by(m, i)));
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
		"mirroring: %u connections mirrored, %u confirmed by a peer, %u not mirrored, %u "
		"copies for takeover\n",
		n.owned, n.confirmed, sockets, n.copies);
}

const char *mirror_diagnose(const struct mirror *m, struct textbuf *out)
{
	const char *failed = NULL;

	if (!m || !m->table)
		return NULL;
	textbuf_str(out, "  packet path:");
	for (const struct mirror_link *l = m->links.all; l < m->links.all + m->links.n; l++) {
		bool is_listed = l->filters.refusal != MIRROR_REFUSAL_NONE;
		bool is_tested = !is_listed && l->is_up;
		bool works = is_tested && mirror_egress_runs(m->table, l->filters.ifindex);

		textbuf_fmt(out, "%s %s %s", l == m->links.all ? "" : ",", l->name,
			works			 ? "ok"
			: is_listed || is_tested ? "fails"
						 : "is down");
		failed = is_tested && !works ? l->name : failed;
	}
	textbuf_str(out, "\n  ");
	mirror_text(m, out);
	for (enum mirror_drop reason = MIRROR_DROP_NONE + 1; reason < MIRROR_DROPS; reason++)
		if (mirror_drops(m->table, reason) > 0)
			textbuf_fmt(out, "  mirrored packets dropped (%s): %llu\n",
				mirror_drop_names[reason],
				(unsigned long long)mirror_drops(m->table, reason));
	return failed;
}

/* --- problems --- */

const char *const mirror_problem_kinds[] = {"mirror_unavailable", "mirror_interface",
	"mirror_stall", "mirror_fallback", "mirror_peer", "mirror_unmovable", NULL};

PROBLEM_KIND(mirror_peer, PROBLEM_WARNING,
	"Another balancer cannot store or carry mirrored connections.", "See its `show problems`.");
PROBLEM_KIND(mirror_unmovable, PROBLEM_NOTICE,
	"Connections [cannot be "
	"confirmed](mirroring.md#connections-that-are-not-mirrored) because only this "
	"node reaches their peer.",
	"Make the peer reachable from all balancers.");
PROBLEM_KIND(mirror_vip_refused, PROBLEM_WARNING, "A server cannot be reached from the VIP.",
	"Admit the VIP on the server, and give it a route.");
PROBLEM_KIND(mirror_interface, PROBLEM_WARNING,
	"The packet path cannot be the first tc filter of an interface.",
	"Check the interface's other tc filters.");
PROBLEM_KIND(mirror_stall, PROBLEM_WARNING,
	"Mirrored connections with this client or server have stalled and were reset. New ones "
	"are not mirrored for 10 minutes.",
	"Check the network path to it.");
PROBLEM_KIND(mirror_fallback, PROBLEM_NOTICE,
	"Connections [are not mirrored](mirroring.md#connections-that-are-not-mirrored) for "
	"a lasting reason. A warning for `table_full`, `unavailable` and `filter`.",
	"Look up the reason there.");
PROBLEM_KIND(mirror_unavailable, PROBLEM_WARNING,
	"The packet path for [mirroring](mirroring.md) is not loaded.",
	"Remove the reported cause, and restart.");
PROBLEM_KIND(mirror_capacity, PROBLEM_WARNING, "`limits.mirrored_connections` has changed.",
	"Restart aegislb.");

/* These states are normal for a moment while a peer starts, and during a rolling upgrade. */
static void report_peers(const struct mirror *m, struct problems *list)
{
	struct problem p = problem_mirror_peer;
	struct replica_counts n = mirror_counts(m);
	struct cluster *cl = m->deps.cluster;

	p.alert_after_s = 120;
	for (size_t i = 0; i < cluster_members(cl); i++) {
		const struct cluster_member *peer = cluster_member_at(cl, i);

		if (peer->self || !peer->balancer || !peer->has_digest || !cluster_is_live(peer))
			continue;
		if (mirror_offer_of(m, peer->id) == MIRROR_OFFER_NONE)
			problems_add(list, &p, peer->name,
				"cannot take over mirrored connections (%u now): it has no "
				"listener with `mirror`, or lacks the packet path; "
				"see its `show problems`",
				n.owned);
		else if (peer->id == n.refused_by && n.refusal != MIRROR_REFUSAL_NONE)
			problems_add(list, &p, peer->name,
				"cannot take over %u mirrored connections: %s", n.refused,
				refusals[n.refusal]);
		else if (peer->id == n.refused_by)
			problems_add(list, &p, peer->name,
				"has no copy of %u mirrored connections: its table is full, or it "
				"lacks their VIP; check its limits.mirrored_connections and "
				"cluster.vips",
				n.refused);
	}
	if (n.unmovable > 0)
		problems_add(list, &problem_mirror_unmovable, NULL,
			"%u mirrored connections cannot move: %s", n.unmovable,
			refusals[MIRROR_REFUSAL_BEHIND_OWNER]);
	if (m->has_too_many_peers)
		problems_add(list, &problem_mirror_peer, NULL,
			"mirrored connections are copied to only %d other balancers",
			REPLICA_PEERS_MAX);
}

static void report_servers(const struct mirror *m, const struct backend *b, struct problems *list)
{
	struct problem refused = problem_mirror_vip_refused;
	char subject[256];

	for (size_t i = 0; m->n_held > 0 && i < b->n_servers; i++) {
		const struct server *s = b->servers[i];

		if (!s->refuses_vip)
			continue;
		snprintf(subject, sizeof(subject), "%s/%s", b->conf->name, s->name);
		refused.affects = b->conf->name;
		problems_add(list, &refused, subject,
			"its check fails from the VIP %s, so its connections are not mirrored; "
			"admit the VIP in the server's firewall and accept_proxy (any program on a "
			"balancer can use that address), and give the server a route to it",
			vip_checks_failure(m->vip_checks, s));
	}
}

static void report_links(const struct mirror_links *links, struct problems *list)
{
	for (const struct mirror_link *l = links->all; l < links->all + links->n; l++)
		if (l->filters.refusal != MIRROR_REFUSAL_NONE)
			problems_add(list, &problem_mirror_interface, l->name,
				"connections through this interface do not survive a failover: "
				"%s%s%s",
				refusals[l->filters.refusal], l->filters.error ? ": " : "",
				l->filters.error ? strerror(l->filters.error) : "");
	if (links->left_out[0])
		problems_add(list, &problem_mirror_interface, links->left_out,
			"connections through this interface are not mirrored: the packet path runs "
			"on only %d interfaces",
			MIRROR_LINKS_MAX);
}

static void report_ports(const struct mirror *m, struct problems *list)
{
	const struct mirror_ports *ports = &m->links.ports;

	for (const struct mirror_link *l = ports->all; l < ports->all + ports->n; l++)
		if (l->filters.refusal != MIRROR_REFUSAL_NONE)
			problems_add(list, &problem_mirror_interface, l->name,
				"the firewall may drop mirrored packets from this bridge port: "
				"%s%s%s",
				refusals[l->filters.refusal], l->filters.error ? ": " : "",
				l->filters.error ? strerror(l->filters.error) : "");
	if (ports->left_out[0])
		problems_add(list, &problem_mirror_interface, ports->left_out,
			"the firewall may drop mirrored packets from this interface: the packet "
			"path covers only %d bridges with %d ports in all",
			MIRROR_MACS, MIRROR_LINKS_MAX);
}

static void report_stalls(const struct mirror_table *t, struct problems *list)
{
	struct mirror_stall stalls[MIRROR_STALLS_MAX];
	size_t n = mirror_stalls_list(t, mono_now(), stalls);
	char peer[ADDR_TEXT_MAX];

	for (const struct mirror_stall *s = stalls; s < stalls + n; s++)
		problems_add(list, &problem_mirror_stall, addr_format_ip(&s->peer, peer),
			"%u mirrored connections stalled and were reset, so new ones are not "
			"mirrored for %d minutes: %s",
			s->count, MIRROR_STALL_MS / 60000, s->cause);
}

void mirror_report_problems(const struct mirror *m, struct problems *list)
{
	struct problem fallback = problem_mirror_fallback;
	const struct config *c = m ? m->deps.process->config : NULL;

	if (!c || !mirror_is_wanted(c))
		return;
	if (!m->table)
		return problems_add(list, &problem_mirror_unavailable, NULL,
			"connections are not mirrored (%u now): %s",
			blocked_by(m, MIRROR_UNAVAILABLE), m->deps.why_no_mirror);
	if (m->table->capacity != c->limits.mirrored_connections)
		problems_add(list, &problem_mirror_capacity, NULL,
			"limits.mirrored_connections is still %u: restart aegislb to change it",
			m->table->capacity);
	report_links(&m->links, list);
	report_ports(m, list);
	report_stalls(m->table, list);
	for (unsigned i = 0; i < MIRROR_OBSTACLES; i++) {
		const struct mirror_obstacle_info *o = &mirror_obstacles[i];

		fallback.severity = o->is_warning ? PROBLEM_WARNING : PROBLEM_NOTICE;
		if (o->cause && blocked_by(m, i) > 0 &&
			(i != MIRROR_BUSY || m->busy_s > BUSY_LASTING_S))
			problems_add(list, &fallback, o->name,
				"%u connections are not mirrored: %s", blocked_by(m, i), o->cause);
	}
	if (c->cluster.n_vips > 0)
		report_peers(m, list);
	for (size_t i = 0; i < servers_backends(m->deps.servers); i++)
		report_servers(m, servers_backend(m->deps.servers, i), list);
}
