#include "control/failover/dns/internal.h"

#include "control/backends/probe/test_request.h"
#include "control/cluster/identity.h"
#include "control/core/event_log.h"
#include "log/log.h"

#include <stdlib.h>

/* --- members --- */

bool dns_failover_is_drained(const struct dns_failover *f, const char *node)
{
	return cluster_item(f->deps.cluster, CLUSTER_ITEM_DRAINED, span_str(node)).n > 0;
}

const char *dns_failover_drain(struct dns_failover *f, const char *node, bool is_drained)
{
	const struct cluster_member *m = cluster_find_name(f->deps.cluster, node);

	if (!m && !dns_failover_is_drained(f, node))
		return "No such node; see `show cluster`.";
	if (is_drained && dns_failover_conf(f)->n_names == 0)
		return "Draining a node takes its addresses out of DNS, which needs dns_failover.";
	if (is_drained && m && m->has_digest && m->public_addresses.n == 0)
		return "That node has no cluster.public_addresses, so it is not in DNS.";
	if (!cluster_item_set(f->deps.cluster, CLUSTER_ITEM_DRAINED, span_str(node),
		    span_str(is_drained ? "drain" : "")))
		return "Limit reached: the cluster cannot store more overrides and bans. Remove "
		       "bans or server overrides first.";
	return NULL;
}

void dns_failover_update(struct dns_failover *f, struct mono now)
{
	struct dnssync_member members[GOSSIP_MEMBERS_MAX];
	struct cluster *cl = f->deps.cluster;
	size_t n = cluster_members(cl);

	for (size_t i = 0; i < n; i++) {
		const struct cluster_member *m = cluster_member_at(cl, i);

		members[i] = (struct dnssync_member){.name = m->name,
			.is_live = m->self || cluster_is_in_contact(cl, m),
			.has_exited = m->state == CLUSTER_LEFT || m->has_exited,
			.is_drained = dns_failover_is_drained(f, m->name),
			.is_private = m->has_digest && m->public_addresses.n == 0,
			.status = cluster_record(cl, m->id, CLUSTER_RECORD_DNS_FAILOVER)};
	}
	dnssync_update(f->sync, now, (uint32_t)(cluster_identity(cl) >> 32), members, n);
}

static void note_fitness(struct dns_failover *f, struct mono now)
{
	const struct dnssync_address *a;
	bool is_fit = false, is_unfit = false;

	for (size_t i = 0; (a = dnssync_announced(f->sync, i)); i++) {
		if (strcmp(a->node, f->deps.process->config->node) != 0)
			continue;
		is_fit |= a->standing == DNSSYNC_SERVING || a->standing == DNSSYNC_DRAINED;
		is_unfit = !is_fit;
		f->unfit = *a;
	}
	if (!is_unfit || f->unfit_since.us == 0)
		f->unfit_since = is_unfit ? now : (struct mono){0};
}

static bool is_removed(void *arg, const char *node)
{
	const struct dns_failover *f = arg;

	return cluster_is_removed(f->deps.cluster, cluster_node_id(f->deps.cluster, node));
}

static void on_changed(void *arg, const struct dnssync_event *e)
{
	const struct dns_failover *f = arg;
	char ip[ADDR_TEXT_MAX], text[sizeof((struct event_record){0}.text) + HOSTNAME_SIZE];
	int n = snprintf(text, sizeof(text), "%s %s %s%s", dns_failover_format(e->ip, ip),
		e->is_added ? "was added to" : "was removed from",
		dns_failover_conf(f)->names[e->name],
		e->is_own ? "" : " by another member or by hand");

	if (e->of)
		snprintf(text + n, sizeof(text) - (size_t)n, ": %s %s", e->of->node,
			dnssync_standing_text(e->of->standing));
	log_notice("dns_failover", "%s", text);
	event_log_add(f->deps.events, "dns_failover: %s", text);
}

/* --- the public ports of lost members --- */

/* The kernel accepts connections for a process that hangs, so only a reply counts. */
static void on_probed(void *arg)
{
	const struct dns_probe *p = arg;
	const struct probe_record *r = test_request_result(p->request);
	bool speaks_tls = p->has_tls && (r->stage > STAGE_HANDSHAKE || r->got_alert);

	if (speaks_tls || r->received > 0)
		dnssync_probe_replied(p->owner->sync, mono_now(), p->ip);
}

static void start_probes(struct dns_failover *f, struct mono now)
{
	const char *name = dns_failover_conf(f)->names[0];
	struct dnssync_probe next;

	for (struct dns_probe *p = f->probes; p < f->probes + DNS_FAILOVER_PROBES_MAX; p++) {
		struct test_target target = {0};

		if (p->request && !test_request_result(p->request))
			continue;
		test_request_free(p->request);
		*p = (struct dns_probe){.owner = f};
		if (!dnssync_next_probe(f->sync, now, &next))
			continue;
		p->ip = next.ip;
		p->has_tls = target.tls = target.is_passthrough = next.has_tls;
		target.addr = addr_from_ipv6(next.ip.bytes, 0);
		target.addr.port = next.port;
		p->request = test_request_new(&(struct test_request_setup){.base = f->deps.base,
			.servers = f->deps.servers,
			.kind = TEST_REPLY,
			.target = target,
			.host = name[0] == '*' ? name + 2 : name,
			.timeout_ms = DNSSYNC_PROBE_TIMEOUT_MS,
			.done = on_probed,
			.arg = p});
	}
}

/* --- life --- */

static void close_names(struct dns_failover *f)
{
	dns_pass_cancel(f);
	for (size_t i = 0; i < DNS_FAILOVER_PROBES_MAX; i++)
		test_request_free(f->probes[i].request);
	dnssync_free(f->sync);
	json_decref(f->zones);
	json_decref(f->name_errors);
	*f = (struct dns_failover){.deps = f->deps, .serving_at = f->serving_at};
}

/* A node that is stopping, or is outside the cluster, knows too little about the members. */
static bool takes_part(const struct dns_failover *f)
{
	const struct process *p = f->deps.process;

	return p->config->dns_failover.n_names > 0 && p->config->cluster.n_public_addresses > 0 &&
	       p->phase == PROCESS_SERVING && !cluster_is_outside(f->deps.cluster) &&
	       !cluster_connectivity(f->deps.cluster).left;
}

void dns_failover_tick(struct dns_failover *f)
{
	const struct config_dns_failover *conf = dns_failover_conf(f);
	struct mono now = mono_now();

	if (f->sync && (!takes_part(f) || !dnssync_has_names(f->sync, conf->names, conf->n_names)))
		close_names(f);
	if (!f->sync && takes_part(f))
		f->sync = dnssync_new(&(struct dnssync_config){
			conf->names, conf->n_names, on_changed, is_removed, f});
	if (f->deps.process->phase == PROCESS_SERVING)
		f->serving_at = now;
	if (!process_has_successor(f->deps.process))
		dns_failover_publish(f, now);
	if (!f->sync)
		return;
	dns_failover_update(f, now);
	note_fitness(f, now);
	start_probes(f, now);
	if (!f->deps.process->read_only_reason && dnssync_begin(f->sync, now))
		dns_pass_start(f);
}

struct dns_failover *dns_failover_new(const struct dns_failover_deps *deps)
{
	struct dns_failover *f = calloc(1, sizeof(*f));

	if (f)
		f->deps = *deps;
	return f;
}

void dns_failover_free(struct dns_failover *f)
{
	if (f)
		close_names(f);
	free(f);
}
