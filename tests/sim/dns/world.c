/* The event loop of a run. */
#include "world.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

void world_at(struct world *w, uint64_t at, enum happening what, uint32_t a, uint32_t b)
{
	agenda_put(&w->agenda, at, (enum event_kind)what, a, b, 0);
}

uint64_t world_between(struct world *w, uint64_t low, uint64_t high)
{
	return low + prng_below(&w->rng, high - low + 1);
}

void world_trace(const struct world *w, const struct machine *m, const char *fmt, ...)
{
	va_list args;

	if (!w->is_verbose)
		return;
	printf("%9.3f %-3s ", (double)w->now / SECOND, m ? m->name : "");
	va_start(args, fmt);
	vprintf(fmt, args);
	va_end(args);
	putchar('\n');
}

void world_fail(struct world *w, const char *fmt, ...)
{
	va_list args;

	if (w->failure[0])
		return;
	va_start(args, fmt);
	vsnprintf(w->failure, sizeof(w->failure), fmt, args);
	va_end(args);
	world_trace(w, NULL, "FAILED: %s", w->failure);
}

struct dnssync_ip address_ip(uint32_t address)
{
	if (address & ADDRESS_IPV6)
		return (struct dnssync_ip){{0x20, 0x01, 0x0d, 0xb8, [15] = (uint8_t)address}};
	return (struct dnssync_ip){{[10] = 0xff, 0xff, 203, 0, 113, (uint8_t)address}};
}

static void on_process_event(struct world *w, struct machine *m, const struct event *e)
{
	enum happening what = (enum happening)e->kind;

	if (e->b != (what == ON_REQUEST || what == ON_RESPONSE ? m->pass.number : m->run))
		return;
	if (what == ON_REQUEST) {
		driver_on_request(w, m);
	} else if (m->hung_at) {
		agenda_put(&w->agenda, w->now + SECOND, e->kind, e->a, e->b, e->c);
	} else if (what == ON_TICK) {
		world_at(w, w->now + world_between(w, SECOND, SECOND + 2000), ON_TICK, e->a, e->b);
		cluster_check_liveness(w, m);
		driver_tick(w, m);
	} else if (what == ON_RESPONSE) {
		driver_on_response(w, m);
	} else if (what == ON_EXIT) {
		cluster_exit(w, m, MACHINE_DOWN);
		w->last_fault = w->now;
		oracle_check(w);
	} else if (m->sync) {
		dnssync_probe_replied(m->sync, world_mono(w), address_ip(e->c));
	}
}

static void on_event(struct world *w, const struct event *e)
{
	switch ((enum happening)e->kind) {
	case ON_PACKET:
		return cluster_on_packet(w, e->a);
	case ON_GOSSIP:
		return cluster_on_timer(w, &w->machines[e->a]);
	case ON_BEGIN:
		fault_begin(w, &w->plan.faults[e->a]);
		return oracle_check(w);
	case ON_END:
		fault_end(w, &w->plan.faults[e->a]);
		return oracle_check(w);
	case ON_PROPAGATED:
		return oracle_check(w);
	default:
		return on_process_event(w, &w->machines[e->a], e);
	}
}

void world_run(struct world *w)
{
	const struct plan *p = &w->plan;
	struct event e;

	world_trace(w, NULL, "%u machines, %u names in %u zones", p->n_machines, p->n_names,
		p->n_zones);
	for (uint32_t i = 0; i < p->n_machines; i++) {
		struct machine *m = &w->machines[i];

		m->index = i;
		snprintf(m->name, sizeof(m->name), "n%u", (uint8_t)i);
		m->addresses[0] = ++w->last_address;
		w->owners[m->addresses[0]] = m;
		if (p->has_ipv6 & 1U << i) {
			m->addresses[1] = m->addresses[0] | ADDRESS_IPV6;
			w->owners[m->addresses[1]] = m;
		}
	}
	provider_init(w);
	for (uint32_t i = 0; i < p->n_machines; i++)
		cluster_start(w, &w->machines[i]);
	for (uint32_t i = 0; i < p->n_faults; i++)
		world_at(w, p->faults[i].at, ON_BEGIN, i, 0);
	w->last_fault = p->begin;
	while (agenda_take(&w->agenda, &e) && e.at < p->end) {
		w->now = e.at;
		on_event(w, &e);
	}
	w->now = p->end;
	oracle_check(w);
	for (uint32_t i = 0; i < p->n_machines; i++) {
		driver_close(&w->machines[i]);
		gossip_free(w->machines[i].gossip);
	}
	agenda_release(&w->agenda);
	free(w->packets);
}
