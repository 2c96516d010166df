/* The kinds of runs: one for each promise of the manual, and random histories. */
#include "world.h"

#include "base/bug.h"

static uint32_t pick(struct world *w, uint32_t n)
{
	return (uint32_t)prng_below(&w->rng, n);
}

static void draw_cluster(struct world *w, uint64_t length)
{
	struct plan *p = &w->plan;

	p->n_machines = pick(w, 4) ? 2 : 3;
	p->has_ipv6 = pick(w, 2) ? pick(w, 8) : 0;
	p->n_names = 1 + pick(w, 3);
	p->n_zones = 1 + pick(w, p->n_names);
	p->loss_permille = pick(w, 2) ? 10 : 0;
	p->call_max_ms = 3000;
	p->begin = world_between(w, 2 * MINUTE, 3 * MINUTE + 10 * SECOND);
	p->end = p->begin + length;
}

/* Adds a fault of a random machine, `after` the beginning. */
static struct fault *add(struct world *w, enum fault_kind kind, uint64_t after, uint64_t length)
{
	struct plan *p = &w->plan;
	struct fault *f = &p->faults[p->n_faults++];

	BUG_ON(p->n_faults > FAULTS_MAX);
	*f = (struct fault){
		.kind = kind, .machine = pick(w, p->n_machines), .at = p->begin + after};
	f->peer = (f->machine + 1 + pick(w, p->n_machines - 1)) % p->n_machines;
	f->until = length == FOREVER ? FOREVER : f->at + length;
	return f;
}

/* --- single faults --- */

static struct fault *add_outage(struct world *w, uint64_t length)
{
	static const enum fault_kind kinds[] = {FAULT_CRASH, FAULT_POWER, FAULT_HANG, FAULT_STOP,
		FAULT_OFFLINE, FAULT_DRAIN, FAULT_CLOSED};
	struct fault *f = add(w, kinds[pick(w, sizeof(kinds) / sizeof(*kinds))], 0, length);

	if (f->kind == FAULT_STOP && pick(w, 2))
		f->arg = 30;
	return f;
}

static void draw_removal(struct world *w)
{
	draw_cluster(w, 3 * MINUTE);
	w->plan.n_machines = 2;
	w->plan.n_zones = 1;
	add_outage(w, FOREVER);
}

/* Each further zone adds three calls to the 30 s, and a third machine may add a conflict. */
static void draw_removal_from_zones(struct world *w)
{
	draw_cluster(w, 3 * MINUTE);
	w->plan.n_names = w->plan.n_zones = 3;
	add_outage(w, FOREVER);
}

/* The stop must not postpone the removal that the drain has asked for. */
static void draw_drain_and_stop(struct world *w)
{
	struct fault *drain, *stop;

	draw_cluster(w, 2 * MINUTE);
	w->plan.n_zones = 1;
	drain = add(w, FAULT_DRAIN, 0, FOREVER);
	stop = add(w, FAULT_STOP, SECOND / 10, FOREVER);
	stop->machine = drain->machine;
	stop->arg = 3 * 60;
}

static void draw_return(struct world *w)
{
	draw_cluster(w, 7 * MINUTE);
	add_outage(w, world_between(w, 31 * SECOND, 4 * MINUTE));
}

static void draw_certificate(struct world *w)
{
	uint32_t machine;

	draw_cluster(w, 7 * MINUTE);
	w->plan.starts_uncertified = true;
	machine = add(w, FAULT_POWER, 0, 2 * MINUTE)->machine;
	add(w, FAULT_CERTIFICATE, MINUTE, 3 * MINUTE)->machine = machine;
}

static void draw_restart(struct world *w)
{
	static const enum fault_kind kinds[] = {FAULT_CRASH, FAULT_STOP, FAULT_STOP, FAULT_UPGRADE};
	struct fault *f;

	draw_cluster(w, 3 * MINUTE);
	f = add(w, kinds[pick(w, 4)], 0, world_between(w, SECOND, 10 * SECOND));
	if (f->kind == FAULT_STOP && pick(w, 2))
		f->arg = pick(w, 2) ? 30 : pick(w, 30);
	f->until += f->arg * SECOND;
}

static void add_lasting_cut(struct world *w, uint32_t cuts)
{
	struct fault *f = add(w, FAULT_CUT, 0, FOREVER);

	f->peer = f->machine;
	f->arg = cuts;
}

static void draw_total_cut(struct world *w)
{
	draw_cluster(w, 30 * MINUTE);
	add_lasting_cut(w, CUT_ALL);
}

static void draw_partial_cut(struct world *w)
{
	draw_cluster(w, 10 * MINUTE);
	add_lasting_cut(w, 1 + pick(w, CUT_ALL - 1));
}

/* One side is removed for a reason, and must then get back in while the cut lasts. A third member
 * would keep adding one that cannot use the API. */
static void draw_return_in_cut(struct world *w)
{
	static const enum fault_kind kinds[] = {
		FAULT_POWER, FAULT_API, FAULT_OFFLINE, FAULT_UPGRADE};

	draw_cluster(w, 30 * MINUTE);
	w->plan.n_machines = 2;
	add_lasting_cut(w, CUT_ALL);
	for (int i = 0; i < 2; i++)
		add(w, FAULT_CRASH, world_between(w, 0, 2 * MINUTE), SECOND);
	add(w, kinds[pick(w, 4)], 3 * MINUTE, world_between(w, SECOND, 6 * MINUTE));
}

/* Neither side can write a heartbeat, so both try to delete the other as soon as the API allows. */
static void draw_duel(struct world *w)
{
	draw_cluster(w, 5 * MINUTE);
	w->plan.n_machines = 2;
	add_lasting_cut(w, CUT_ALL);
	add(w, FAULT_API_FOR_ALL, 0, world_between(w, 15 * SECOND, 40 * SECOND))->arg =
		API_READ_ONLY;
}

/* The only working machine gets a new address. */
static void draw_last_record(struct world *w)
{
	uint32_t survivor;

	draw_cluster(w, 4 * MINUTE);
	w->plan.n_machines = 2;
	w->plan.call_max_ms = 200;
	survivor = add(w, FAULT_POWER, 0, FOREVER)->peer;
	add(w, FAULT_ADDRESS, MINUTE, FOREVER)->machine = survivor;
}

static void draw_former_address(struct world *w)
{
	draw_cluster(w, 4 * MINUTE);
	add(w, pick(w, 2) ? FAULT_FORGET : FAULT_ADDRESS, 0,
		world_between(w, 5 * SECOND, 10 * SECOND));
}

static void draw_edit(struct world *w)
{
	draw_cluster(w, 4 * MINUTE);
	add(w, FAULT_EDIT, 0, FOREVER)->arg = pick(w, EDITS);
}

static void draw_foreign(struct world *w)
{
	draw_cluster(w, 10 * MINUTE);
	add(w, FAULT_FOREIGN, 0, FOREVER);
}

static void draw_api_failure(struct world *w)
{
	draw_cluster(w, 13 * MINUTE);
	add(w, pick(w, 2) ? FAULT_API : FAULT_API_FOR_ALL, 0, 10 * MINUTE)->arg =
		pick(w, API_FAULTS);
}

static void draw_internet(struct world *w)
{
	draw_cluster(w, 60 * MINUTE);
	w->plan.loss_permille = 10;
	w->plan.has_gaps = true;
}

/* A fast API allows the most calls. */
static void draw_many_zones(struct world *w)
{
	draw_cluster(w, 20 * MINUTE);
	w->plan.n_machines = 2;
	w->plan.n_names = w->plan.n_zones = NAMES_MAX;
	w->plan.call_max_ms = 400;
	w->plan.begin += 8 * MINUTE;
}

static void draw_many_zones_cut(struct world *w)
{
	draw_many_zones(w);
	add_lasting_cut(w, CUT_ALL);
}

static void draw_many_zones_outage(struct world *w)
{
	draw_many_zones(w);
	add_outage(w, world_between(w, MINUTE, 4 * MINUTE));
}

static void draw_many_zones_refused(struct world *w)
{
	draw_many_zones(w);
	add(w, FAULT_API_FOR_ALL, 0, FOREVER)->arg = API_READ_ONLY;
	add(w, FAULT_DRAIN, 0, FOREVER);
}

/* --- histories --- */

static void add_random_fault(struct world *w)
{
	static const enum fault_kind common[] = {
		FAULT_CRASH, FAULT_STOP, FAULT_CUT, FAULT_CUT, FAULT_API};
	enum fault_kind kind = pick(w, 2) ? common[pick(w, 5)] : pick(w, FAULT_KINDS);
	uint64_t length = world_between(w, SECOND, pick(w, 2) ? 30 * SECOND : 3 * MINUTE);
	bool is_instant = kind == FAULT_UPGRADE || kind >= FAULT_ADDRESS;
	bool may_last = kind != FAULT_API_FOR_ALL && kind != FAULT_FORGET;
	bool lasts = is_instant || (may_last && pick(w, kind == FAULT_CUT ? 3 : 6) == 0);
	struct fault *f = add(w, kind, world_between(w, 0, 4 * MINUTE), lasts ? FOREVER : length);

	if (kind == FAULT_STOP && pick(w, 2)) {
		f->arg = 30;
		f->until += lasts ? 0 : 30 * SECOND;
	} else if (kind == FAULT_CUT) {
		f->arg = pick(w, 2) ? CUT_ALL : 1 + pick(w, CUT_ALL);
		f->peer = pick(w, 2) ? f->machine : f->peer;
	} else if (kind == FAULT_API || kind == FAULT_API_FOR_ALL) {
		f->arg = lasts ? pick(w, API_LIMITS) : pick(w, API_FAULTS);
	} else if (kind == FAULT_EDIT) {
		f->arg = pick(w, EDITS);
	} else if (kind == FAULT_DRAIN && pick(w, 2)) {
		f->peer = f->machine;
	}
}

static void draw_history(struct world *w)
{
	struct plan *p = &w->plan;
	uint64_t last = 0;

	draw_cluster(w, 0);
	for (uint32_t n = 1 + pick(w, 8); n > 0; n--)
		add_random_fault(w);
	for (const struct fault *f = p->faults; f < p->faults + p->n_faults; f++) {
		uint64_t at = f->until == FOREVER ? f->at : f->until;

		last = at > last ? at : last;
	}
	p->end = last + 6 * MINUTE;
}

const struct row rows[] = {
	{"removal", draw_removal, 12, .api_s = 30, .calls = 100},
	{"removal-zones", draw_removal_from_zones, 5, .api_s = 60, .calls = 200},
	{"drain-stop", draw_drain_and_stop, 5, .api_s = 20, .calls = 100},
	{"return", draw_return, 8, .removals = 1, .calls = 200},
	{"certificate", draw_certificate, 3, .calls = 200},
	{"restart", draw_restart, 15, .calls = 200, .is_quiet = true},
	{"total-cut", draw_total_cut, 1, .removals = 2, .calls = 300},
	{"partial-cut", draw_partial_cut, 5, .removals = 2, .calls = 300},
	{"return-in-cut", draw_return_in_cut, 2, .removals = 2, .calls = 300},
	{"duel", draw_duel, 15, .removals = 2, .calls = 300},
	{"last-record", draw_last_record, 20, .calls = 200},
	{"former-address", draw_former_address, 6, .calls = 200},
	{"edit", draw_edit, 6, .calls = 200},
	{"foreign", draw_foreign, 3, .calls = 200, .is_quiet = true, .is_steady = true},
	{"api-failure", draw_api_failure, 8, .calls = 150, .is_quiet = true},
	{"internet", draw_internet, 1, .calls = 200, .is_quiet = true, .is_steady = true},
	{"zones-cut", draw_many_zones_cut, 1, .api_s = 180, .removals = 2, .calls = 800},
	{"zones-outage", draw_many_zones_outage, 1, .removals = 1, .calls = 1000},
	{"zones-refused", draw_many_zones_refused, 1, .calls = 1000},
	{"history", draw_history, 25, .removals = UINT8_MAX, .calls = 400},
	{0},
};
