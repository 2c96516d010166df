/* `show cluster` as text and JSON: members, VIPs, quorum and warnings. */
#include "config-build.h"

#include "control/monitoring/stats/status.h"

#include "base/wire.h"
#include "control/cluster/config_agreement.h"
#include "control/cluster/faults.h"
#include "control/cluster/identity.h"
#include "control/cluster/vip_remote.h"
#include "control/core/json.h"
#include "control/core/process.h"
#include "control/failover/dns/dns_failover.h"
#include "control/failover/mirror/mirror.h"
#include "control/failover/vip/vip.h"
#include "control/routing/member_servers/member_servers.h"
#include "log/log.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

/* --- warnings --- */

/* Returns the new warning, or NULL if the list is full. */
__attribute__((format(printf, 2, 3))) static struct cluster_warning *warn(
	struct cluster_warnings *w, const char *fmt, ...)
{
	struct cluster_warning *added;
	va_list ap;

	if (w->n == CLUSTER_WARNINGS_MAX)
		return NULL;
	added = &w->all[w->n++];
	*added = (struct cluster_warning){.kind = CLUSTER_WARNING_OTHER};
	va_start(ap, fmt);
	vsnprintf(added->text, sizeof(added->text), fmt, ap);
	va_end(ap);
	return added;
}

static void warn_as(struct cluster_warnings *w, enum cluster_warning_kind kind, const char *text)
{
	struct cluster_warning *added = warn(w, "%s", text);

	if (added)
		added->kind = kind;
}

static void warn_digests(const struct subsystems *deps, struct cluster_warnings *w)
{
	for (enum cluster_role work = 0; work < CLUSTER_ROLES; work++) {
		struct cluster_warning *added;
		struct cluster_agreement a;

		cluster_agreement(deps->cluster, work, &a);
		if (a.digests <= 1)
			continue;
		added = warn(w, "digest differs: the configurations of the %s are not equal: %s",
			cluster_role_name(deps->cluster, work), a.text);
		if (added)
			memcpy(added->differing_hosts, a.differing_hosts,
				sizeof(a.differing_hosts));
	}
}

static bool is_only_voter(const struct subsystems *deps)
{
	struct elect_quorum q = {0};

	if (deps->vip)
		vip_quorum(deps->vip, &q);
	return q.voters == 1 && !q.returning;
}

/* Returns true if peers are configured but none has ever responded. */
static bool has_heard_nobody(const struct subsystems *deps)
{
	const struct config_cluster *conf = &deps->process->config->cluster;
	size_t others = 0, removed = 0;

	for (size_t i = 0; i < conf->n_peers; i++) {
		if (addr_eq(&conf->peers[i], &conf->advertise))
			continue;
		others++;
		removed += cluster_is_removed_address(deps->cluster, &conf->peers[i]);
	}
	if (member_servers_next_unheard(deps->member_servers, &(size_t){0}))
		return cluster_members(deps->cluster) == 1;
	/* A removal has only the node's last address, and `peers` may have an earlier one. */
	if (is_only_voter(deps) && others <= cluster_count_removed(deps->cluster))
		return false;
	return others > removed && cluster_members(deps->cluster) == 1;
}

static void warn_standing(const struct subsystems *deps, struct cluster_warnings *w)
{
	struct gossip_self s = cluster_connectivity(deps->cluster);

	if (cluster_rejection_reason(deps->cluster)[0])
		warn_as(w, CLUSTER_WARNING_REJECTION, cluster_rejection_reason(deps->cluster));
	else if (s.isolated &&
		 (vip_explains_isolation(deps->vip) ||
			 cluster_is_behind_nat(deps->cluster, cluster_member_at(deps->cluster, 0))))
		warn(w, "no peer is reachable: see `show problems` for the cause");
	else if (s.isolated || has_heard_nobody(deps))
		warn(w,
			"no peer is reachable: check that the peers are running and that firewalls "
			"allow UDP and TCP port %u in both directions",
			deps->process->config->cluster.bind.port);
	if (s.unheard)
		warn(w, "this node receives heartbeats, but its own do not reach its peers");
	if (s.lagging)
		warn_as(w, CLUSTER_WARNING_LATE_HEARTBEATS,
			"this node sends heartbeats late and is not voting (is it overloaded?)");
	if (s.protocol == 0)
		warn(w, "the nodes have no protocol version in common: upgrade the oldest");
}

static void warn_liveness(const struct subsystems *deps, struct cluster_warnings *w)
{
	for (size_t i = 0; i < cluster_members(deps->cluster); i++) {
		const struct cluster_member *m = cluster_member_at(deps->cluster, i);
		char addr[ADDR_TEXT_MAX];

		if (cluster_liveness_is_down(deps->cluster, m) &&
			!cluster_is_behind_nat(deps->cluster, m))
			warn(w,
				"no TCP connection to %s (%s), although UDP works: allow TCP in "
				"the firewall; until then a crash is detected only by timeout",
				m->name, addr_format(&m->addr, addr));
	}
}

static void warn_vips(const struct subsystems *deps, struct cluster_warnings *w)
{
	for (size_t i = 0; deps->vip && i < vip_count(deps->vip); i++) {
		struct vip_status v;

		vip_status(deps->vip, i, &v);
		if (v.warning)
			warn(w, "%s: %s", v.conf->text, v.warning);
		if (v.contested)
			warn(w, "%s: more than one node claims it (split brain)", v.conf->text);
	}
}

/* A misspelt `prefer` would otherwise go unnoticed. The name may belong to an absent voter. */
static void warn_prefer(const struct subsystems *deps, struct cluster_warnings *w)
{
	struct elect_quorum q;

	if (!deps->vip)
		return;
	vip_quorum(deps->vip, &q);
	for (size_t i = 0; q.alive == q.voters && i < vip_count(deps->vip); i++) {
		struct vip_status v;

		vip_status(deps->vip, i, &v);
		if (v.conf->prefer && !cluster_find_name(deps->cluster, v.conf->prefer))
			warn(w, "%s: prefer = \"%s\": there is no node of that name", v.conf->text,
				v.conf->prefer);
	}
}

/* Warns about replaced nodes that are still voters. Without a majority this node may be the
 * isolated one, so it must not suggest `forget`. Nor while datagrams are refused: their sender runs. */
static void warn_absent(const struct subsystems *deps, struct cluster_warnings *w)
{
	struct elect_quorum q = {0};
	const char *name;
	size_t cursor = 0;

	if (deps->vip && !cluster_rejection_reason(deps->cluster)[0])
		vip_quorum(deps->vip, &q);
	while (q.met && q.alive >= q.needed && (name = vip_next_absent(deps->vip, &cursor)))
		warn(w,
			"%s is dead or was stopped, but still counts as a voter: start it or, if "
			"it will not return, run `forget %s`",
			name, name);
}

static void warn_gateway(const struct subsystems *deps, struct cluster_warnings *w)
{
	char gateway[ADDR_TEXT_MAX];

	if (deps->vip && vip_silent_gateway(deps->vip, gateway))
		warn(w,
			"the gateway %s does not answer: if the other balancer fails, this node "
			"cannot hold VIPs; set cluster.gateway to a host that answers ARP or "
			"neighbour discovery",
			gateway);
	else if (deps->vip && vip_lacks_gateway(deps->vip))
		warn(w, "no gateway is known: if the other balancer fails, this node cannot hold "
			"VIPs; set cluster.gateway");
}

static void collect_warnings(const struct subsystems *deps, struct cluster_warnings *w)
{
	w->n = 0;
	if (!cluster_enabled(deps->cluster))
		return;
	if (cluster_is_outside(deps->cluster)) {
		warn(w, "this node takes no part in the cluster: `show problems` has the reason");
		return;
	}
	warn_digests(deps, w);
	warn_standing(deps, w);
	warn_liveness(deps, w);
	warn_vips(deps, w);
	warn_prefer(deps, w);
	warn_absent(deps, w);
	warn_gateway(deps, w);
	if (cluster_pending_key_change(deps->cluster)[0])
		warn(w, "%s", cluster_pending_key_change(deps->cluster));
	if (deps->process->config->cluster.n_vips > 0 &&
		deps->process->config->cluster.quorum == QUORUM_NONE)
		warn_as(w, CLUSTER_WARNING_QUORUM_NONE,
			"quorum = \"none\": in a partition, both sides hold every VIP (split "
			"brain)");
}

/* --- JSON --- */

/* Milliseconds to three places; null where nothing was measured. */
static json_t *json_rtt(const struct cluster_member *m)
{
	if (m->self)
		return json_integer(0);
	return m->rtt_us < 0 ? json_null() : json_real((double)m->rtt_us / 1000);
}

/* A standalone node is a balancer. So are the nodes that have public addresses or pass TLS through, unless
 * the cluster has VIPs. */
static const char *role_name(const struct subsystems *deps, const struct cluster_member *m)
{
	bool is_front = m->public_addresses.n > 0 || cluster_role_of(m) == CLUSTER_ROLE_PASSTHROUGH;

	for (size_t i = 0; is_front && i < cluster_members(deps->cluster); i++)
		is_front = !cluster_member_at(deps->cluster, i)->balancer;
	return is_front || m->balancer || !cluster_enabled(deps->cluster) ? "balancer" : "backend";
}

/* Tests whether a member should have this node's configuration, and has another. */
static bool differs_from_self(const struct cluster_member *m, const struct cluster_member *self)
{
	return cluster_is_live(m) && m->has_digest && cluster_role_of(m) == cluster_role_of(self) &&
	       m->config_digest != self->config_digest;
}

static json_t *json_hex(bool is_known, uint64_t value)
{
	char text[24];

	snprintf(text, sizeof(text), "%016" PRIx64, value);
	return is_known ? json_string(text) : json_null();
}

static json_t *json_addr(const struct cluster_member *m)
{
	char text[ADDR_TEXT_MAX];

	return m->addr.family == AF_UNSPEC ? json_null() : json_string(addr_format(&m->addr, text));
}

/* Returns NULL if the member has none. */
static json_t *json_public_addresses(const struct cluster_member *m)
{
	json_t *list = m->public_addresses.n > 0 ? json_array() : NULL;
	char ip[ADDR_TEXT_MAX];

	for (size_t i = 0; i < m->public_addresses.n; i++)
		json_array_append_new(
			list, json_string(addr_format_ip(&m->public_addresses.all[i], ip)));
	return list;
}

static json_t *json_member(
	const struct subsystems *deps, const struct cluster_member *m, bool has_mismatch)
{
	bool differs = has_mismatch && differs_from_self(m, cluster_member_at(deps->cluster, 0));

	return json_pack("{s:s,s:o,s:s,s:s,s:I,s:o,s:o,s:s,s:o,s:o,s:o*,s:o*}", "name", m->name,
		"address", json_addr(m), "role", role_name(deps, m), "state",
		cluster_state_name(m->state), "incarnation", (json_int_t)m->incarnation, "since",
		json_time(m->since_wall_us), "rtt_ms", json_rtt(m), "version", m->version,
		"config_digest", json_hex(m->has_digest, m->config_digest), "id",
		json_hex(true, m->id), "config_differs", differs ? json_true() : NULL,
		"public_addresses", json_public_addresses(m));
}

static json_t *json_members(const struct subsystems *deps, bool has_mismatch)
{
	json_t *array = json_array();

	for (size_t i = 0; array && i < cluster_members(deps->cluster); i++)
		if (json_array_append_new(array,
			    json_member(deps, cluster_member_at(deps->cluster, i), has_mismatch)) <
			0) {
			json_decref(array);
			return NULL;
		}
	return array;
}

static json_t *json_warnings(const struct cluster_warnings *w)
{
	json_t *array = json_array();

	for (size_t i = 0; array && i < w->n; i++)
		json_array_append_new(array, json_string(w->all[i].text));
	return array;
}

/* A stopped balancer remains a voter; one that left permanently does not. */
static bool is_voter(const struct subsystems *deps, const struct cluster_member *m)
{
	uint8_t key[sizeof(m->id)];
	struct wire_writer w = wire_write(key, sizeof(key));
	struct item item;

	wire_put_u64(&w, m->id);
	return m->balancer && !(cluster_item_find(deps->cluster, CLUSTER_ITEM_VOTER,
					span_of(key, sizeof(key)), &item) &&
				      elect_item_is_gone(item.value));
}

struct balancers {
	unsigned all, alive;
};

static struct balancers count_balancers(const struct subsystems *deps)
{
	struct balancers b = {0};

	for (size_t i = 0; i < cluster_members(deps->cluster); i++) {
		const struct cluster_member *m = cluster_member_at(deps->cluster, i);

		if (!is_voter(deps, m))
			continue;
		b.all++;
		b.alive += m->state == CLUSTER_ALIVE || m->state == CLUSTER_SUSPECT;
	}
	return b;
}

static bool is_any_owned(const struct subsystems *deps)
{
	struct vip_remote seen[VIP_REMOTE_MAX];
	size_t n = vip_remote_list(deps->cluster, seen);

	for (size_t i = 0; i < n; i++)
		if (seen[i].owner != 0)
			return true;
	return false;
}

/* Estimates quorum on a non-voting node. A minority may suffice, as when one of two balancers
 * was stopped, so any VIP owner implies quorum. */
static json_t *json_quorum_seen(const struct subsystems *deps)
{
	struct balancers b = count_balancers(deps);

	if (!cluster_enabled(deps->cluster))
		return json_pack(
			"{s:s,s:i,s:i,s:b}", "rule", "none", "voters", 1, "alive", 1, "met", 1);
	return json_pack("{s:s,s:i,s:i,s:b}", "rule",
		deps->process->config->cluster.quorum == QUORUM_NONE ? "none" : "majority",
		"voters", b.all, "alive", b.alive, "met",
		b.all == 0 || b.alive * 2 > b.all || is_any_owned(deps));
}

/* Returns this node's VIPs, or those that the balancers report. */
static json_t *json_vips(const struct subsystems *deps)
{
	struct vip_remote seen[VIP_REMOTE_MAX];
	json_t *list;
	size_t n;

	if (deps->vip)
		return vip_json(deps->vip);
	list = json_array();
	n = list ? vip_remote_list(deps->cluster, seen) : 0;
	for (size_t i = 0; i < n; i++)
		json_array_append_new(list, vip_status_json(&seen[i].status));
	return list;
}

json_t *cluster_json_and_warnings(const struct subsystems *deps, struct cluster_warnings *ret)
{
	struct cluster_agreement own = {0};

	collect_warnings(deps, ret);
	if (cluster_enabled(deps->cluster) && cluster_members(deps->cluster) > 1)
		cluster_agreement(
			deps->cluster, cluster_role_of(cluster_member_at(deps->cluster, 0)), &own);
	return json_pack("{s:s,s:s?,s:o,s:o,s:o,s:o,s:o,s:o*,s:o*}", "node",
		deps->process->config->node, "cluster", deps->process->config->cluster.name,
		"cluster_id",
		json_hex(cluster_enabled(deps->cluster), cluster_identity(deps->cluster)),
		"members", json_members(deps, own.digests > 1), "vips", json_vips(deps), "quorum",
		deps->vip ? vip_quorum_json(deps->vip) : json_quorum_seen(deps), "warnings",
		json_warnings(ret), "mirroring", mirror_json(deps->mirror), "dns_failover",
		dns_failover_json(deps->dns_failover));
}

json_t *cluster_json(const struct subsystems *deps)
{
	struct cluster_warnings unused;

	return cluster_json_and_warnings(deps, &unused);
}

/* --- text --- */

/* Column widths. */
struct widths {
	int name, addr;
};

static void widen(int *width, const char *text)
{
	if ((int)strlen(text) > *width)
		*width = (int)strlen(text);
}

static struct widths widths_of(const struct subsystems *deps)
{
	struct widths w = {6, 7};
	char text[ADDR_TEXT_MAX];

	for (size_t i = 0; i < cluster_members(deps->cluster); i++) {
		const struct cluster_member *m = cluster_member_at(deps->cluster, i);

		widen(&w.name, m->name);
		widen(&w.addr, m->addr.family == AF_UNSPEC ? "" : addr_format(&m->addr, text));
	}
	return w;
}

static void write_member(const struct subsystems *deps, const struct cluster_member *m,
	const struct widths *w, struct textbuf *out)
{
	char addr[ADDR_TEXT_MAX] = "-", since[LOG_TIME_MAX], rtt[24] = "-", digest[24] = "-";

	if (m->addr.family != AF_UNSPEC)
		addr_format(&m->addr, addr);
	if (m->rtt_us >= 0 && !m->self)
		snprintf(rtt, sizeof(rtt), "%.2f ms", (double)m->rtt_us / 1000);
	if (m->has_digest)
		snprintf(digest, sizeof(digest), "%016" PRIx64, m->config_digest);
	textbuf_fmt(out, "%-*s  %-*s  %-8s  %-7s  %11" PRIu64 "  %s  %9s  %-9s  %s\n", w->name,
		m->name, w->addr, addr, role_name(deps, m), cluster_state_name(m->state),
		m->incarnation, log_time(m->since_wall_us, since), rtt,
		m->version[0] ? m->version : "-", digest);
}

static void write_members(const struct subsystems *deps, struct textbuf *out)
{
	struct widths w = widths_of(deps);

	textbuf_fmt(out, "%-*s  %-*s  %-8s  %-7s  %11s  %-24s  %9s  %-9s  %s\n", w.name, "member",
		w.addr, "address", "role", "state", "incarnation", "since", "rtt", "version",
		"digest");
	for (size_t i = 0; i < cluster_members(deps->cluster); i++)
		write_member(deps, cluster_member_at(deps->cluster, i), &w, out);
}

static void write_vip(const struct vip_status *v, struct textbuf *out)
{
	char since[LOG_TIME_MAX];

	textbuf_fmt(out, "address %s on %s: ", v->conf->text, v->conf->interface);
	if (!v->owner) {
		textbuf_str(out, "no owner\n");
		return;
	}
	textbuf_fmt(out, "owner %s%s since %s, term %" PRIu64 "%s%s\n", v->owner,
		v->mine ? " (this node)" : "", log_time(v->since_wall_us, since), v->term,
		v->pinned ? ", moved there by an operator" : "",
		v->moving ? ", being handed over" : "");
	if (v->decided_by)
		textbuf_fmt(out, "  ranking: %s\n", v->rank);
}

static void write_vips(const struct subsystems *deps, struct textbuf *out)
{
	struct vip_remote seen[VIP_REMOTE_MAX];
	size_t n = deps->vip ? vip_count(deps->vip) : vip_remote_list(deps->cluster, seen);

	for (size_t i = 0; i < n; i++) {
		struct vip_status v;

		if (deps->vip)
			vip_status(deps->vip, i, &v);
		else
			v = seen[i].status;
		write_vip(&v, out);
	}
}

static void write_public_addresses(const struct subsystems *deps, struct textbuf *out)
{
	char ip[ADDR_TEXT_MAX];

	for (size_t i = 0; i < cluster_members(deps->cluster); i++) {
		const struct cluster_member *m = cluster_member_at(deps->cluster, i);

		for (size_t k = 0; k < m->public_addresses.n; k++)
			textbuf_fmt(out, "public address %s: %s\n",
				addr_format_ip(&m->public_addresses.all[k], ip), m->name);
	}
}

static void write_quorum(const struct subsystems *deps, struct textbuf *out)
{
	struct elect_quorum q;

	vip_quorum(deps->vip, &q);
	textbuf_fmt(out, "quorum %s, rule %s: ", q.met ? "met" : "NOT MET",
		q.rule == ELECT_NONE ? "none" : "majority");
	if (!q.text_has_count)
		textbuf_fmt(
			out, "%u of %u voters alive%s", q.alive, q.voters, q.text[0] ? ", " : "");
	textbuf_fmt(out, "%s\n", q.text);
}

/* Writes a summary such as "30 members: 28 alive, 1 dead, 1 left". */
static void write_head(const struct subsystems *deps, struct textbuf *out)
{
	const struct config_cluster *conf = &deps->process->config->cluster;
	size_t n = cluster_members(deps->cluster), count[CLUSTER_LEFT + 1] = {0};

	for (size_t i = 0; i < n; i++)
		count[cluster_member_at(deps->cluster, i)->state]++;
	textbuf_fmt(out,
		"cluster %s, seen from %s, failure timeout %u ms\n"
		"%zu members: %zu alive",
		conf->name, deps->process->config->node, conf->silent_ms, n, count[CLUSTER_ALIVE]);
	for (enum cluster_state s = CLUSTER_SUSPECT; s <= CLUSTER_LEFT; s++) {
		if (count[s] > 0)
			textbuf_fmt(out, ", %zu %s", count[s], cluster_state_name(s));
	}
	textbuf_str(out, "\n");
}

static void write_balancers(const struct subsystems *deps, struct textbuf *out)
{
	struct balancers b = count_balancers(deps);

	if (b.all == 0 && cluster_has_public_member(deps->cluster))
		return textbuf_str(out, "no VIPs, so no quorum is needed\n");
	if (b.all == 0)
		return textbuf_str(out, "this node has no VIPs and no vote\n");
	textbuf_fmt(out, "a backend node: no VIPs, no vote; %u of %u balancers are alive\n",
		b.alive, b.all);
}

static void write_keys(const struct subsystems *deps, struct textbuf *out)
{
	uint32_t ids[16];
	size_t n = cluster_key_ids(deps->cluster, ids, 16);

	for (size_t i = 0; i < n; i++)
		textbuf_fmt(
			out, "%s%08x %s", i ? ", " : "keys: ", ids[i], i ? "standby" : "active");
	textbuf_str(out, n ? "\n" : "");
}

void cluster_text(const struct subsystems *deps, struct textbuf *out)
{
	struct cluster_warnings w;

	if (!cluster_enabled(deps->cluster)) {
		textbuf_fmt(out, "no cluster is configured: node %s is standalone\n",
			deps->process->config->node);
		mirror_text(deps->mirror, out);
		return;
	}
	write_head(deps, out);
	if (deps->vip)
		write_quorum(deps, out);
	else
		write_balancers(deps, out);
	write_vips(deps, out);
	write_public_addresses(deps, out);
	dns_failover_text(deps->dns_failover, out);
	mirror_text(deps->mirror, out);
	write_keys(deps, out);
	textbuf_fmt(out, "cluster id: %016" PRIx64 "\n", cluster_identity(deps->cluster));
	collect_warnings(deps, &w);
	for (size_t i = 0; i < w.n; i++)
		textbuf_fmt(out, "warning: %s\n", w.all[i].text);
	write_members(deps, out);
}
