/* Connects the resolver, and passes its answers to the server table, the cluster and the VIP election. */
#include "control/admin/commands/commands.h"
#include "control/backends/dns/apply.h"
#include "control/backends/dns/verify.h"
#include "control/cluster/cluster.h"
#include "control/core/metrics_writer.h"
#include "control/failover/vip/vip.h"
#include "control/lifecycle/handoff_channel.h"
#include "control/routing/member_servers/member_servers.h"
#include "daemon/wiring/subsystem.h"

#include <stdlib.h>

/* --- the servers and peers that have host names --- */

struct config_cluster dns_peers_cluster(const struct subsystems *s)
{
	struct config_cluster conf = s->process->config->cluster;

	conf.peers = s->dns_peers->addrs;
	conf.peer_hosts = NULL;
	conf.n_peers = s->dns_peers->n;
	return conf;
}

void dns_peers_apply(const struct subsystems *s, bool force)
{
	struct config_cluster conf;
	struct dns_peers seeds;

	/* During an upgrade the membership is frozen. If it fails, the next tick catches up. */
	if (!s->process->config->cluster.name || s->process->phase != PROCESS_SERVING ||
		s->process->read_only_reason)
		return;
	if (!dns_update_peers(
		    s->resolver, &s->process->config->cluster, s->cluster, s->dns_peers) &&
		!force)
		return;
	seeds = *s->dns_peers;
	cluster_set_peers(s->cluster, seeds.addrs,
		member_servers_add_seeds(
			s->member_servers, seeds.addrs, seeds.n_real, GOSSIP_PEERS_MAX));
	conf = dns_peers_cluster(s);
	if (s->vip)
		vip_configure(s->vip, &conf);
}

static void apply_servers(struct subsystems *s)
{
	dns_apply_servers(s->resolver, s->process->config, s->servers, s->overrides);
	dns_verify_update(s->resolver, s->servers);
}

static void on_answers_changed(void *arg)
{
	struct subsystems *s = arg;

	servers_begin_batch(s->servers);
	apply_servers(s);
	servers_end_batch(s->servers);
	dns_peers_apply(s, false);
}

static bool open_peers(struct subsystems *s)
{
	s->dns_peers = calloc(1, sizeof(*s->dns_peers));
	if (s->dns_peers)
		on_answers_changed(s);
	return s->dns_peers != NULL;
}

static void tick_peers(struct subsystems *s)
{
	dns_peers_apply(s, false);
}

SUBSYSTEM_HOOK(free_peers, free, dns_peers);
const struct subsystem dns_peers_subsystem = {.open = open_peers,
	.is_early = true,
	.tick = tick_peers,
	.configure = apply_servers,
	.free = free_peers};

/* --- the resolver --- */

static bool open_resolver(struct subsystems *s)
{
	s->resolver = resolver_new(&(struct resolver_deps){.base = s->base,
					   .process = s->process,
					   .store = s->store,
					   .load = s->load,
					   .changed = on_answers_changed,
					   .arg = s},
		s->setup.handoff ? s->setup.handoff->state : NULL);
	return s->resolver != NULL;
}

SUBSYSTEM_HOOK(configure, resolver_configure, resolver);

static void save(const struct subsystems *s, json_t *state)
{
	json_object_set_new(state, "dns", resolver_save(s->resolver));
}

PROBLEM_KIND(dns_failing, PROBLEM_WARNING, "A name does not resolve.",
	"Check the name and the nameservers.");

/* A server without an address has its own alert. */
static void report_dns(const struct subsystems *s, struct problems *list)
{
	struct problem p = problem_dns_failing;
	const struct dns_name *n;

	for (size_t at = 0; (n = resolver_next(s->resolver, &at));) {
		p.no_alert = dns_name_usable(n) == 0;
		if (n->error)
			problems_add(list, &p, n->name, "cannot be resolved: %s%s", n->error,
				dns_name_is_kept(n) ? "; using its last addresses" : "");
	}
}

static void write_metrics(struct metrics_writer *w)
{
	static const struct textbuf_family duration = HISTOGRAM("dns_query_duration_seconds",
						   "Time to resolve a host name."),
					   failures = COUNTER("dns_query_failures",
						   "Host name lookups that failed."),
					   failing = GAUGE("dns_names_failing",
						   "Host names whose last lookup failed.");
	const struct resolver *r = w->deps->resolver;
	const struct dns_stats *stats = resolver_stats(r);
	const struct dns_name *name;
	uint64_t n_failing = 0;

	for (size_t at = 0; (name = resolver_next(r, &at)) != NULL;)
		n_failing += name->error != NULL;
	family(w, &duration);
	textbuf_sample_histogram(w->out, &duration, NULL, 0,
		&(struct textbuf_histogram){dns_time_bounds, stats->durations, DNS_TIME_BOUNDS,
			(double)stats->total_us / 1e6});
	plain(w, &failures, stats->failures);
	plain(w, &failing, n_failing);
}

SUBSYSTEM_FREE(resolver);
const struct subsystem resolver_subsystem = {.open = open_resolver,
	.is_early = true,
	.configure = configure,
	.problems = report_dns,
	.commands = dns_commands,
	.metrics = write_metrics,
	.save = save,
	.free = free_resolver};
