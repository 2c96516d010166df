/* Checks whether this process can take visitors: its ports, its descriptors and its stalls. */
#include "base/thread_cpu.h"
#include "control/backends/servers/servers.h"
#include "control/core/process.h"
#include "control/core/workers/workers.h"
#include "control/failover/vip/internal.h"
#include "runtime/counters.h"
#include "runtime/sockets/port_gaps.h"

#include <sys/eventfd.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

enum {
	SPARE_DESCRIPTORS = 8,
	LOAD_MIN_DESCRIPTORS = 16,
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
	size_t closed = 0;

	for (const struct config_bind *b = l->binds; b < l->binds + l->n_binds; b++)
		for (const struct port_gap *g = gaps->all; gaps->n > 0 && g < gaps->all + gaps->n;
			g++)
			closed += g->use == PORT_TCP && b->extra_ports == 0 &&
				  addr_eq(&g->addr, &b->addr);
	return closed < l->n_binds;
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

/* The kernel allocates the lowest free number. Workers stop accepting some way below the limit. */
static bool lacks_descriptors(const struct vip *v, uint64_t limit)
{
	int fd = eventfd(0, EFD_CLOEXEC);

	if (fd < 0)
		return true;
	close(fd);
	return (uint64_t)fd + SPARE_DESCRIPTORS > limit ||
	       (v->deps.workers->paused > 0 && (uint64_t)fd > limit / 4 * 3);
}

/* Such a load would follow the VIP. A spliced connection has six descriptors, of which two count here. */
static bool is_due_to_load(const struct vip *v, uint64_t limit)
{
	uint64_t n = atomic_load_explicit(&v->deps.load->connections, memory_order_relaxed);

	for (unsigned i = 0; i < servers_backends(v->deps.servers); i++) {
		uint64_t closed = workers_sum_backend(
			v->deps.workers, i, offsetof(struct counters_backend, closed));

		n += workers_sum_backend(
			     v->deps.workers, i, offsetof(struct counters_backend, opened)) -
		     closed;
	}
	return n >= LOAD_MIN_DESCRIPTORS && n >= limit / 4 && limit > LOAD_MIN_DESCRIPTORS;
}

static void check_descriptors(struct vip *v, struct vip_results *r)
{
	struct vip_process_checks *c = &v->fitness.process;
	struct rlimit limit = {RLIM_INFINITY, RLIM_INFINITY};

	getrlimit(RLIMIT_NOFILE, &limit);
	if (!lacks_descriptors(v, limit.rlim_cur)) {
		c->short_rounds = 0;
		r->passed |= ELECT_CHECK_DESCRIPTORS;
	} else if (is_due_to_load(v, limit.rlim_cur)) {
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
