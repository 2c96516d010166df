#include "control/backends/health/vip_checks.h"

#include "control/backends/probe/probe.h"

#include <stdio.h>
#include <stdlib.h>

enum { PASSING_MS = 30000, FAILING_MS = 5000, GAP_MS = 1000 };

/* The second step runs only if the first fails. */
enum step { FROM_VIP, FROM_NODE };

struct vip_check {
	struct vip_checks *all;
	uint32_t id;
	struct probe *probe;
	struct generation *generation; /* keeps the plan's settings alive; NULL: no plan */
	struct probe_plan plan;
	struct config_health health;
	struct source_list own_source;
	struct addr vip, server, target;
	enum step step;
	struct mono started, due;
	char failure[ADDR_TEXT_MAX + CHECK_CAUSE_MAX + 4];
};

struct vip_checks {
	struct vip_checks_deps deps;
	struct vip_check *by_id[];
};

static void start_step(struct vip_check *c, enum step step)
{
	c->step = step;
	c->plan.source = step == FROM_VIP ? (struct source_list){&c->vip, 1} : c->own_source;
	probe_set_mark(c->probe, &c->plan, servers_snapshot(c->all->deps.servers)->proxy_trust,
		&c->target);
	probe_start(c->probe, &c->plan, &c->target, c->health.timeout_ms);
}

static void on_result(void *arg, const struct check_result *r)
{
	struct vip_check *c = arg;
	struct servers *servers = c->all->deps.servers;
	struct server *s = servers_by_id(servers, c->id);
	char ip[ADDR_TEXT_MAX], cause[CHECK_CAUSE_MAX];
	bool passed = check_statuses[r->status].ok;

	if (!s || !addr_eq(&s->addr, &c->server) || r->status == CHECK_SOCKET)
		return;
	if (passed && c->step == FROM_VIP) {
		c->due = mono_add_ms(mono_now(), PASSING_MS);
		servers_set_refuses_vip(servers, s, false);
	} else if (passed) {
		c->due = mono_now(); /* the server may just have started */
		servers_set_refuses_vip(servers, s, true);
	} else if (c->step == FROM_VIP && !s->refuses_vip) {
		snprintf(c->failure, sizeof(c->failure), "%s (%s)", addr_format_ip(&c->vip, ip),
			check_cause(r, cause));
		start_step(c, FROM_NODE);
	}
}

static void close_plan(struct vip_check *c)
{
	probe_stop(c->probe);
	if (!c->generation)
		return;
	probe_plan_close(&c->plan);
	generation_drop_snapshot(c->generation);
	c->generation = NULL;
}

/* Copies the plan, because a reload changes the original. A command cannot use the VIP, so such a
 * server is only connected to. */
static void open_plan(struct vip_check *c, const struct server *s)
{
	c->plan = *checks_plan(c->all->deps.checks, s);
	if (c->plan.tls)
		SSL_CTX_up_ref(c->plan.tls);
	c->health = *c->plan.health;
	c->health.command = NULL;
	c->plan.health = &c->health;
	c->own_source = c->plan.source;
	c->generation = c->all->deps.process->generation;
	generation_add_snapshot(c->generation);
}

static struct vip_check *check_of(struct vip_checks *all, uint32_t id)
{
	struct vip_check *c = all->by_id[id];

	if (c)
		return c;
	c = calloc(1, sizeof(*c));
	if (c)
		*c = (struct vip_check){
			.all = all, .id = id, .probe = probe_new(all->deps.base, on_result, c)};
	if (c && c->probe)
		return all->by_id[id] = c;
	free(c);
	return NULL;
}

void vip_checks_run(struct vip_checks *all, struct server *s, const struct addr *vip,
	enum vip_check_cause cause)
{
	struct mono now = mono_now();
	struct vip_check *c;

	if (s->admin == SERVER_MAINT || s->unresolved)
		return;
	if (cause != VIP_CHECK_CONNECT_FAILED && !s->refuses_vip &&
		!(s->checks_enabled && server_is_up(s)))
		return;
	c = check_of(all, s->id);
	if (!c || probe_is_running(c->probe) ||
		!mono_reached(now,
			cause == VIP_CHECK_PERIODIC ? c->due : mono_add_ms(c->started, GAP_MS)))
		return;
	close_plan(c);
	open_plan(c, s);
	c->started = now;
	c->due = mono_add_ms(now, FAILING_MS);
	c->vip = *vip;
	c->server = s->addr;
	c->target = probe_plan_addr(&c->plan, &s->addr, s->health_port);
	probe_set_target(c->probe, s->initial.host.name, c->target.port != s->addr.port);
	probe_sign_headers(c->probe, all->deps.servers);
	start_step(c, FROM_VIP);
}

void vip_checks_tick(struct vip_checks *all)
{
	for (uint32_t id = 0; id < servers_ids(all->deps.servers); id++)
		if (all->by_id[id] && !probe_is_running(all->by_id[id]->probe))
			close_plan(all->by_id[id]);
}

const char *vip_checks_failure(const struct vip_checks *all, const struct server *s)
{
	return all->by_id[s->id]->failure;
}

struct vip_checks *vip_checks_new(const struct vip_checks_deps *deps)
{
	struct vip_checks *all =
		calloc(1, sizeof(*all) + deps->load->max_servers * sizeof(struct vip_check *));

	if (all)
		all->deps = *deps;
	return all;
}

void vip_checks_free(struct vip_checks *all)
{
	for (uint32_t id = 0; all && id < all->deps.load->max_servers; id++) {
		struct vip_check *c = all->by_id[id];

		if (!c)
			continue;
		close_plan(c);
		probe_free(c->probe);
		free(c);
	}
	free(all);
}
