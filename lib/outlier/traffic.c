/* Turns the workers' totals into each server's record. The order of the requests within a step is
 * unknown, so a step with good and bad ones counts as one that ends with a single bad request. */
#include "outlier/internal.h"

#include <string.h>

enum {
	RUN = 20, /* bad requests that are no accident, even among good ones */
	STUCK_GAP_MS = 30000,
	SHIFT_EVERY = IN_A_ROW / 2,
};

/* --- failures and silence --- */

static void update_wait(
	const struct outlier_group *g, const struct outlier_server *s, struct outlier_wait *w)
{
	bool has_lost = s->added[OUTLIER_ABANDONED] > 0 ||
			(w->since.us != 0 && s->added[OUTLIER_FAILED] > 0);

	if (s->counts[OUTLIER_WAITING] > 0 || has_lost) {
		w->since = w->since.us ? w->since : g->now;
		w->active_at = g->now;
		w->abandoned += s->added[OUTLIER_ABANDONED];
		w->has_lost |= has_lost;
	} else if (!w->has_lost && s->testing_since.us == 0) {
		*w = (struct outlier_wait){0};
	}
}

static void absorb(struct outlier_group *g, struct outlier_server *s)
{
	for (size_t i = 0; i < OUTLIER_COUNTS; i++)
		s->added[i] = s->counts[i] - s->seen[i];
	memcpy(s->seen, s->counts, sizeof(s->seen));
	if (s->added[OUTLIER_SERVED] > 0) {
		s->served_at = g->now;
		s->failing_since = (struct mono){0};
		s->silence = (struct outlier_wait){0};
	}
	s->untested_failures += s->added[OUTLIER_FAILED];
	if (s->added[OUTLIER_FAILED] > 0) {
		s->failing_since = s->failing_since.us ? s->failing_since : g->now;
		g->troubled_at = g->now;
	}
	if (s->added[OUTLIER_GOOD_BYTES] > 0 || s->counts[OUTLIER_UPLOADING] > 0)
		s->useful_at = g->now;
	/* A server with one worker answers nobody else during a download or an upload. Without test
	 * requests, nothing would end the silence of a server whose clients have left. */
	if (s->added[OUTLIER_BYTES] > 0 || s->counts[OUTLIER_UPLOADING] > 0 ||
		(!g->may_test && !is_within(g, s->silence.active_at, SILENCE_MS)))
		s->silence = (struct outlier_wait){0};
	s->stuck.answered += s->added[OUTLIER_SERVED_LATE];
	if (s->stuck.answered >= s->counts[OUTLIER_WAITING] + s->stuck.abandoned + IN_A_ROW ||
		!is_within(g, s->stuck.active_at, STUCK_GAP_MS))
		s->stuck = (struct outlier_wait){0};
	update_wait(g, s, &s->silence);
	update_wait(g, s, &s->stuck);
	if (s->failing_since.us || s->silence.since.us || s->stuck.since.us)
		step_within(g, WATCH_MS);
}

/* --- runs --- */

/* A worker may count between the reads of two totals, so a part can exceed its whole for one step. */
static uint64_t count_good(const uint64_t *counts, enum outlier_symptom symptom)
{
	uint64_t served = counts[OUTLIER_SERVED];

	return symptom == OUTLIER_DELAYS ? served - at_most(counts[OUTLIER_SERVED_LATE], served)
					 : served;
}

struct outlier_sample outlier_own_sample(const uint64_t *counts, enum outlier_symptom symptom)
{
	return (struct outlier_sample){
		counts[symptom == OUTLIER_DELAYS ? OUTLIER_FREE_OVERDUE : OUTLIER_FREE_FAILED],
		count_good(counts, symptom)};
}

struct outlier_sample outlier_siblings_sample(const uint64_t *counts, enum outlier_symptom symptom)
{
	return (struct outlier_sample){
		counts[symptom == OUTLIER_DELAYS ? OUTLIER_LATE : OUTLIER_FAILED],
		count_good(counts, symptom)};
}

void outlier_add_siblings(struct outlier_group *g, const struct outlier_server *s,
	uint64_t sum[OUTLIER_SHARED_COUNTS])
{
	bool is_alone = g->in_service == (size_t)is_in_service(s);

	g->partner.wants_totals |= is_alone && g->spreads && g->may_eject;
	for (size_t i = 0; i < OUTLIER_SHARED_COUNTS; i++)
		if (is_alone)
			sum[i] += g->spreads ? g->partner.added[i] : 0;
		else
			sum[i] += g->added[i] -
				  (is_in_service(s) ? at_most(s->added[i], g->added[i]) : 0);
}

static void extend_run(struct outlier_group *g, struct outlier_server *s,
	enum outlier_symptom symptom, uint64_t bad)
{
	struct outlier_sample free = outlier_own_sample(s->added, symptom), siblings;
	struct outlier_run *r = &s->runs[symptom];
	uint64_t added[OUTLIER_SHARED_COUNTS] = {0};

	outlier_add_siblings(g, s, added);
	siblings = outlier_siblings_sample(added, symptom);
	r->own = (struct outlier_sample){r->own.bad + bad, r->own.good + free.good};
	r->siblings = (struct outlier_sample){
		r->siblings.bad + siblings.bad, r->siblings.good + siblings.good};
	r->free += free.bad;
	/* One bound client can provoke any number of failures or delays, but no silence. Prompt
	 * responses between the delays may be static files. */
	if (symptom == OUTLIER_FAILURES)
		r->in_a_row = free.good > 0 ? 0 : r->in_a_row + free.bad;
	else if (has_lasted(g, s->silence.since, OUTLIER_OVERDUE_MS))
		r->in_a_row += bad;
	else
		r->in_a_row = s->added[OUTLIER_SERVED_LATE] > 0 ? 0 : r->in_a_row + free.bad;
}

static void update_run(
	struct outlier_group *g, struct outlier_server *s, enum outlier_symptom symptom)
{
	uint64_t bad = s->added[symptom == OUTLIER_DELAYS ? OUTLIER_OVERDUE : OUTLIER_FAILED];
	struct outlier_run *r = &s->runs[symptom];

	if (r->since.us != 0)
		extend_run(g, s, symptom, bad);
	if (!is_worse(r->own, r->siblings) || !is_within(g, r->last_at, FORGET_MS))
		*r = (struct outlier_run){0};
	if (bad > 0 && r->since.us == 0) {
		uint64_t free = outlier_own_sample(s->added, symptom).bad > 0;

		*r = (struct outlier_run){
			.since = g->now, .own.bad = 1, .free = free, .in_a_row = 1};
	}
	r->last_at = bad > 0 ? g->now : r->last_at;
	if (r->since.us != 0)
		step_within(g, WATCH_MS);
	/* A client that alternates good and bad requests sends all bad ones to one of two servers.
	 * After a shift they reach the sibling, which ends the run. */
	if (r->free >= r->shifted + SHIFT_EVERY) {
		r->shifted = r->free;
		if (r->shifts++ < RUN / SHIFT_EVERY && g->may_eject && g->in_service > 1)
			g->hooks->shift(g);
	}
}

bool outlier_run_is_conclusive(const struct outlier_run *r, enum outlier_symptom symptom)
{
	struct outlier_sample free = {r->free, r->own.good};
	uint64_t of_siblings = r->siblings.bad + r->siblings.good;
	bool has_outlasted_shift = r->shifts > 1;

	if (r->in_a_row >= IN_A_ROW && of_siblings >= IN_A_ROW &&
		(symptom == OUTLIER_DELAYS || has_outlasted_shift))
		return true;
	/* The siblings must have had enough requests to show as many bad ones, whatever their weights. */
	return r->free >= RUN && has_outlasted_shift && is_worse(free, r->siblings) &&
	       rate_of(free) * (double)of_siblings >= RUN;
}

void outlier_traffic_update(struct outlier_group *g)
{
	memset(g->added, 0, sizeof(g->added));
	g->added[OUTLIER_ABANDONED] = g->queue_drops - g->seen_queue_drops;
	g->seen_queue_drops = g->queue_drops;
	g->in_service = 0;
	for (size_t i = 0; i < g->n; i++) {
		struct outlier_server *s = g->servers[i];

		absorb(g, s);
		g->in_service += is_in_service(s);
		for (size_t k = 0; is_in_service(s) && k < OUTLIER_SHARED_COUNTS; k++)
			g->added[k] += s->added[k];
	}
	for (size_t k = 0; k < OUTLIER_SHARED_COUNTS; k++)
		g->totals[k] += (uint32_t)g->added[k];
	for (size_t i = 0; i < g->n; i++) {
		struct outlier_server *s = g->servers[i];

		/* Otherwise a test request that fails everywhere would be repeated for ever. */
		if (!s->is_confirmed && !is_within(g, g->troubled_at, FORGET_MS)) {
			s->failing_since = (struct mono){0};
			s->tests_failed = 0;
		}
		for (enum outlier_symptom k = 0; is_in_service(s) && k < OUTLIER_SYMPTOMS; k++)
			update_run(g, s, k);
	}
}
