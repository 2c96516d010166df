#include "control/routing/member_servers/lost_members.h"

#include "control/backends/health/checks.h"
#include "control/backends/probe/probe.h"
#include "control/cluster/cluster.h"
#include "control/core/workers/workers.h"
#include "control/routing/announcements/binds.h"
#include "control/routing/member_servers/member_servers.h"
#include "log/log.h"

#include <stdlib.h>

/* The checks must fail for this long, so that connections survive a pause or a short network fault.
 * A node that reaches no other member waits longer, because the fault may be its own. */
enum { FAILING_MS = 5000, FAILING_CUT_OFF_MS = 20000 };

/* One server of a dead member. */
struct watch {
	const struct member_servers_deps *deps;
	struct probe *probe;
	uint32_t id;
	struct addr server, target;
	uint64_t incarnation; /* grows if the member returns, however briefly */
	struct mono due;
	unsigned failures; /* in a row */
	struct mono failing_since;
	bool was_cut_off; /* at the last failure */
	bool has_reset;
};

struct lost_members {
	const struct member_servers_deps *deps;
	struct watch *by_id[];
};

/* Returns the member behind a listed server. An address that several members have, such as a VIP,
 * belongs to a dead member only if all of them are dead. */
static const struct cluster_member *member_at(
	const struct member_servers_deps *deps, const struct addr *a)
{
	uint64_t dead = 0;

	for (size_t i = 0; i < cluster_members(deps->cluster); i++) {
		const struct cluster_member *m = cluster_member_at(deps->cluster, i);

		if (!announcements_listens_at(deps->announcements, m, a))
			continue;
		if (m->state != CLUSTER_DEAD)
			return m;
		dead = m->id;
	}
	return dead ? cluster_find(deps->cluster, dead) : NULL;
}

/* Returns the server's member if it is dead and its connections may be reset. `s` may be NULL. From
 * the start of a hot upgrade, the membership is out of date. */
static const struct cluster_member *dead_member_of(
	const struct member_servers_deps *deps, const struct server *s)
{
	const struct cluster_member *m;

	if (!s || s->backend->conf->on_down == ON_GONE_KEEP ||
		deps->process->phase != PROCESS_SERVING || deps->process->read_only_reason)
		return NULL;
	m = s->member ? cluster_find_name(deps->cluster, s->name) : member_at(deps, &s->addr);
	return m && m->state == CLUSTER_DEAD ? m : NULL;
}

static bool is_current(
	const struct watch *w, const struct server *s, const struct cluster_member *dead)
{
	return dead && dead->incarnation == w->incarnation && addr_eq(&s->addr, &w->server);
}

/* Returns whether the member now counts as lost. Failures from while this node was cut off prove
 * nothing once it is connected again. */
static bool count_failure(struct watch *w, const struct server *s)
{
	struct gossip_self self = cluster_connectivity(w->deps->cluster);
	bool is_cut_off = self.isolated || self.unheard;
	uint64_t needed_ms = is_cut_off ? FAILING_CUT_OFF_MS : FAILING_MS;

	w->failures = w->was_cut_off && !is_cut_off ? 0 : w->failures + 1;
	w->was_cut_off = is_cut_off;
	return w->failures >= (unsigned)s->health.fall &&
	       mono_reached(mono_now(), mono_add_ms(w->failing_since, needed_ms));
}

/* Takes the server down first, so that its clients do not return to it. servers_close() would send
 * a FIN, which a client could take for the end of the data. */
static void reset_connections(struct watch *w, struct server *s, const struct cluster_member *dead,
	const struct check_result *r)
{
	struct worker_command command = {
		.kind = WORKER_CLOSE_SERVER, .server = s->id, .reason = END_SERVER_RESET};
	char cause[CHECK_CAUSE_MAX], text[512];

	snprintf(text, sizeof(text),
		"%s/%s: resetting its connections, because member %s is dead and its check fails: "
		"%s",
		s->backend->conf->name, s->name, dead->name, check_cause(r, cause));
	log_warning("health", "%s", text);
	event_log_add(w->deps->event_log, "%s", text);
	w->has_reset = true;
	if (s->checks_enabled)
		servers_force_health(w->deps->servers, s, false, "by the cluster");
	servers_flush(w->deps->servers);
	workers_broadcast(w->deps->workers, &command);
}

static void on_result(void *arg, const struct check_result *r)
{
	struct watch *w = arg;
	struct server *s = servers_by_id(w->deps->servers, w->id);
	const struct cluster_member *dead = dead_member_of(w->deps, s);

	if (!is_current(w, s, dead) || r->status == CHECK_SOCKET)
		return;
	if (check_statuses[r->status].ok) {
		w->failures = 0;
		w->has_reset = false;
	} else if (!w->has_reset && count_failure(w, s)) {
		reset_connections(w, s, dead, r);
	}
	if (check_statuses[r->status].ok || w->has_reset)
		w->due = mono_add_ms(mono_now(), s->backend->conf->health.interval_ms);
}

/* The plan of a backend without checks only connects. */
static void start_check(struct watch *w, const struct server *s)
{
	const struct probe_plan *plan = checks_plan(*w->deps->checks, s);

	if (w->failures == 0)
		w->failing_since = mono_now();
	w->target = probe_plan_addr(plan, &s->addr, s->health_port);
	probe_set_target(w->probe, s->initial.host.name, w->target.port != s->addr.port);
	probe_set_mark(w->probe, plan, servers_proxy_trust(w->deps->servers), &w->target);
	probe_set_server(w->probe, s->name);
	probe_start(w->probe, plan, &w->target, plan->health->timeout_ms);
}

static struct watch *watch_new(const struct member_servers_deps *deps, const struct server *s,
	const struct cluster_member *dead)
{
	struct watch *w = calloc(1, sizeof(*w));

	if (!w)
		return NULL;
	*w = (struct watch){.deps = deps,
		.probe = probe_new(deps->base, on_result, w),
		.id = s->id,
		.server = s->addr,
		.incarnation = dead->incarnation};
	if (!w->probe) {
		free(w);
		return NULL;
	}
	probe_sign_headers(w->probe, deps->servers);
	return w;
}

static void stop_watching(struct lost_members *all, uint32_t id)
{
	if (!all->by_id[id])
		return;
	probe_free(all->by_id[id]->probe);
	free(all->by_id[id]);
	all->by_id[id] = NULL;
}

static bool has_dead_member(struct cluster *cl)
{
	for (size_t i = 0; i < cluster_members(cl); i++)
		if (cluster_member_at(cl, i)->state == CLUSTER_DEAD)
			return true;
	return false;
}

/* A server is watched only while it has connections. So a standby starts to watch it when it takes
 * over mirrored ones. */
void lost_members_tick(struct lost_members *all)
{
	const struct member_servers_deps *deps = all->deps;
	bool has_dead = has_dead_member(deps->cluster);

	for (uint32_t id = 0; id < servers_ids(deps->servers); id++) {
		const struct server *s = servers_by_id(deps->servers, id);
		const struct cluster_member *dead = NULL;
		struct watch *w;

		if (has_dead && atomic_load(&deps->load->active[id]) > 0)
			dead = dead_member_of(deps, s);
		if (all->by_id[id] && !is_current(all->by_id[id], s, dead))
			stop_watching(all, id);
		if (dead && !all->by_id[id])
			all->by_id[id] = watch_new(deps, s, dead);
		w = all->by_id[id];
		if (w && !probe_is_running(w->probe) && mono_reached(mono_now(), w->due))
			start_check(w, s);
	}
}

void lost_members_cancel_checks(struct lost_members *all)
{
	for (uint32_t id = 0; id < servers_ids(all->deps->servers); id++)
		if (all->by_id[id])
			probe_stop(all->by_id[id]->probe);
}

struct lost_members *lost_members_new(const struct member_servers_deps *deps)
{
	struct lost_members *all =
		calloc(1, sizeof(*all) + deps->load->max_servers * sizeof(struct watch *));

	if (all)
		all->deps = deps;
	return all;
}

void lost_members_free(struct lost_members *all)
{
	for (uint32_t id = 0; all && id < all->deps->load->max_servers; id++)
		stop_watching(all, id);
	free(all);
}
