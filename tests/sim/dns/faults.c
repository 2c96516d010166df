/* Begins and ends the faults of a plan, and tells which ones are in effect. */
#include "world.h"

static const char *const texts[FAULT_KINDS] = {
	[FAULT_CRASH] = "crash",
	[FAULT_POWER] = "power loss",
	[FAULT_HANG] = "hang",
	[FAULT_STOP] = "stop",
	[FAULT_UPGRADE] = "hot upgrade",
	[FAULT_FORGET] = "forget",
	[FAULT_CUT] = "cut",
	[FAULT_OFFLINE] = "offline",
	[FAULT_API] = "API fault",
	[FAULT_API_FOR_ALL] = "API fault for all",
	[FAULT_DRAIN] = "drain",
	[FAULT_CLOSED] = "closed port",
	[FAULT_CERTIFICATE] = "missing certificate",
	[FAULT_ADDRESS] = "new address",
	[FAULT_EDIT] = "edit by hand",
	[FAULT_FOREIGN] = "foreign record",
};

static bool is_possible(const struct world *w, const struct fault *f)
{
	const struct machine *m = &w->machines[f->machine];

	if (f->kind == FAULT_DRAIN)
		return machine_runs(&w->machines[f->peer]);
	if (f->kind == FAULT_ADDRESS)
		return !m->is_forgotten;
	return f->kind > FAULT_FORGET || (machine_runs(m) && m->state == MACHINE_SERVING);
}

static void change_address(struct world *w, struct machine *m)
{
	m->addresses[0] = ++w->last_address;
	w->owners[m->addresses[0]] = m;
}

void fault_begin(struct world *w, struct fault *f)
{
	struct machine *m = &w->machines[f->machine];

	if (!is_possible(w, f))
		return;
	world_trace(w, m, "=== %s (peer n%u, argument %u)", texts[f->kind], f->peer, f->arg);
	f->is_active = true;
	w->last_fault = w->now;
	if (f->until != FOREVER)
		world_at(w, f->until, ON_END, (uint32_t)(f - w->plan.faults), 0);
	switch (f->kind) {
	case FAULT_CRASH:
		return cluster_exit(w, m, MACHINE_DOWN);
	case FAULT_POWER:
	case FAULT_FORGET:
		return cluster_exit(w, m, MACHINE_OFF);
	case FAULT_HANG:
		m->hung_at = w->now;
		return;
	case FAULT_STOP:
		return cluster_stop(w, m, f->arg * SECOND + SECOND / 2);
	case FAULT_UPGRADE: /* the new process gets the state of lib/gossip, and nothing else */
		m->blocked_until = 0;
		return driver_close(m);
	case FAULT_DRAIN:
		return cluster_set_item(w, &w->machines[f->peer], ITEM_DRAINED, m->name, "drain");
	case FAULT_ADDRESS:
		return change_address(w, m);
	case FAULT_EDIT:
		return provider_edit(w, m, f->arg);
	case FAULT_FOREIGN:
		return provider_add_foreign(w);
	default:
		return;
	}
}

void fault_end(struct world *w, struct fault *f)
{
	struct machine *m = &w->machines[f->machine], *peer = &w->machines[f->peer];

	world_trace(w, m, "=== end of %s", texts[f->kind]);
	f->is_active = false;
	w->last_fault = w->now;
	if (f->kind == FAULT_HANG) {
		cluster_resume(w, m);
	} else if (f->kind <= FAULT_STOP) {
		cluster_start(w, m);
	} else if (f->kind == FAULT_DRAIN && machine_runs(peer)) {
		cluster_set_item(w, peer, ITEM_DRAINED, m->name, "");
	} else if (f->kind == FAULT_FORGET && machine_runs(peer)) {
		m->is_forgotten = true;
		cluster_set_item(w, peer, ITEM_REMOVED, m->name, "removed");
	}
}

bool fault_has(const struct world *w, const struct machine *m, enum fault_kind kind)
{
	for (const struct fault *f = w->plan.faults; f < w->plan.faults + w->plan.n_faults; f++)
		if (f->is_active && f->kind == kind && f->machine == m->index)
			return true;
	return false;
}

const struct fault *fault_of_api(const struct world *w, const struct machine *m)
{
	for (const struct fault *f = w->plan.faults; f < w->plan.faults + w->plan.n_faults; f++)
		if (f->is_active && (f->kind == FAULT_API_FOR_ALL ||
					    (f->kind == FAULT_API && f->machine == m->index)))
			return f;
	return NULL;
}

bool fault_passes(
	const struct world *w, const struct machine *from, const struct machine *to, bool is_public)
{
	for (const struct fault *f = w->plan.faults; f < w->plan.faults + w->plan.n_faults; f++) {
		bool is_out = f->machine == from->index, is_in = f->machine == to->index;
		uint32_t cuts = 0;

		if (!f->is_active || is_out == is_in)
			continue;
		if (f->kind == FAULT_OFFLINE)
			return false;
		/* A machine that is its own peer is cut from all others. */
		if (f->kind == FAULT_CUT &&
			(f->peer == f->machine || f->peer == (is_out ? to : from)->index))
			cuts = f->arg >> (is_public ? 2 : 0);
		if (cuts & (is_out ? CUT_CLUSTER_OUT : CUT_CLUSTER_IN))
			return false;
	}
	return true;
}
