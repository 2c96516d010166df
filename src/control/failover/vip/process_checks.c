/* Checks whether this process can take visitors: its ports, its descriptors and its stalls. */
#include "base/thread_cpu.h"
#include "control/backends/health/descriptors.h"
#include "control/core/process.h"
#include "control/failover/vip/internal.h"
#include "runtime/sockets/port_gaps.h"

enum {
	SHORT_ROUNDS = 5000 / VIP_CHECK_MS,

	STALLS_WITHIN_MS = 5000,
	/* Shorter than lib/elect waits, so an owner whose stalls have ended keeps its VIPs. */
	UNSTEADY_MS = 1500,
	DEMOTED_MS = 30000,
};

/* --- ports --- */

static bool has_servers(const struct config_listener *l)
{
	if (l->default_backend != CONFIG_NO_BACKEND || l->non_tls_backend != CONFIG_NO_BACKEND)
		return true;
	for (const struct config_route *r = l->routes; r < l->routes + l->n_routes; r++)
		if (config_route_n_backends(r) > 0)
			return true;
	return false;
}

static bool is_open(const struct config_listener *l, const struct port_gaps *gaps)
{
	for (const struct config_bind *b = l->binds; b < l->binds + l->n_binds; b++)
		if (b->extra_ports > 0 || !port_gaps_has(gaps, &b->addr, PORT_TCP))
			return true;
	return false;
}

static void check_ports(const struct vip *v, struct vip_results *r)
{
	const struct config *c = v->deps.process->config;
	bool has_closed = false;

	for (const struct config_listener *l = c->listeners; l < c->listeners + c->n_listeners;
		l++) {
		if (!has_servers(l))
			continue;
		if (is_open(l, v->deps.port_gaps)) {
			r->passed |= ELECT_CHECK_PORTS;
			return;
		}
		has_closed = true;
	}
	r->failed |= has_closed ? ELECT_CHECK_PORTS : 0U;
}

/* --- descriptors --- */

static void check_descriptors(struct vip *v, struct vip_results *r)
{
	struct vip_process_checks *c = &v->fitness.process;
	enum descriptors_state state =
		descriptors_check(v->deps.workers, v->deps.servers, v->deps.load);

	if (state == DESCRIPTORS_ENOUGH) {
		c->short_rounds = 0;
		r->passed |= ELECT_CHECK_DESCRIPTORS;
	} else if (state == DESCRIPTORS_TAKEN_BY_CLIENTS) {
		c->short_rounds = 0;
	} else if (c->short_rounds < SHORT_ROUNDS) {
		c->short_rounds++;
	} else {
		r->failed |= ELECT_CHECK_DESCRIPTORS;
	}
}

/* --- stalls --- */

static bool is_within(struct mono at, struct mono now, uint32_t ms)
{
	return at.us != 0 && !mono_reached(now, mono_add_ms(at, ms));
}

/* A control thread that was busy, as with a large reload, has not kept the workers from serving. */
void vip_check_pause(struct vip *v, struct mono now, uint64_t paused_us)
{
	struct vip_process_checks *c = &v->fitness.process;

	if (thread_cpu_us() - c->cpu_us > paused_us / 4)
		return;
	memmove(c->stalls + 1, c->stalls, sizeof(c->stalls) - sizeof(c->stalls[0]));
	c->stalls[0] = now;
	if (is_within(c->stalls[VIP_STALLS - 1], now, STALLS_WITHIN_MS))
		c->unsteady_at = now;
}

static void check_stalls(struct vip *v, struct mono now, struct vip_results *r)
{
	struct vip_process_checks *c = &v->fitness.process;
	bool has_lost_rank =
		!vip_holds_any(v) &&
		elect_defects(v->elect, cluster_self(v->deps.cluster)) & ELECT_CHECK_STEADY;

	c->cpu_us = thread_cpu_us();
	if (is_within(c->unsteady_at, now, has_lost_rank ? DEMOTED_MS : UNSTEADY_MS))
		r->failed |= ELECT_CHECK_STEADY;
	else if (!is_within(c->stalls[0], now, STALLS_WITHIN_MS))
		r->passed |= ELECT_CHECK_STEADY;
}

void vip_check_process(struct vip *v, struct mono now, struct vip_results *r)
{
	check_ports(v, r);
	check_descriptors(v, r);
	check_stalls(v, now, r);
}
