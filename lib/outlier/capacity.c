/* An ejection moves load to the other servers. If they cannot carry it, they look like outliers next,
 * and passing the backlog from server to server would never end. */
#include "outlier/internal.h"

enum {
	STRAIN_MS = 1000, /* before an ejection is undone */
	IMMUNE_MS = 30000,
	BACKLOG_MIN_MS = 30000,
	BACKLOG_MAX_MS = 300000,
	SURGE_MS = 10000,
	MEASURE_MS = 4000,
	USEFUL_MS =
		4000, /* a server that responds within this time helps clients that would be lost */
};

static bool has_slowed(const struct outlier_summary *now, uint32_t before_ms)
{
	return now->percent[OUTLIER_DELAYS] >= 50 &&
	       now->latency_ms >= at_least(2 * (uint64_t)before_ms, OUTLIER_LATE_MS);
}

void outlier_note_backlog(struct outlier_group *g)
{
	if (g->summary.in_service == g->n && mono_reached(g->now, g->partner.promised_until)) {
		g->short_since = (struct mono){0};
	} else if (g->short_since.us == 0) {
		g->short_since = g->now;
		g->latency_before_ms = g->summary.latency_ms;
	} else if (has_slowed(&g->summary, g->latency_before_ms)) {
		g->backlog_until = mono_add_ms(g->now,
			at_most(BACKLOG_MIN_MS + 2 * ms_since(g, g->short_since), BACKLOG_MAX_MS));
	}
}

bool outlier_can_relieve(
	struct outlier_group *g, const struct outlier_server *s, enum outlier_cause cause)
{
	struct outlier_summary others = outlier_siblings(g, s);

	if (others.has_sample && others.percent[OUTLIER_DELAYS] >= 50 &&
		others.percent[OUTLIER_LOSSES] >= 50)
		return false;
	/* The server that has just returned had no share in the backlog. */
	return cause == OUTLIER_ERRORS || mono_reached(g->now, g->backlog_until) ||
	       is_within(g, s->returned_at, BACKLOG_MAX_MS);
}

/* Tests whether the siblings' queues keep growing, so that all of their clients will time out. */
static bool is_sinking(const struct outlier_group *g, struct outlier_ejection *e,
	const struct outlier_summary *others)
{
	if (others->percent[OUTLIER_DELAYS] < 95 || e->before.percent[OUTLIER_DELAYS] >= 50) {
		e->measured_at = (struct mono){0};
		e->is_rising = false;
	} else if (!is_within(g, e->measured_at, MEASURE_MS)) {
		e->is_rising = e->measured_at.us != 0 &&
			       others->latency_ms >= 4 * OUTLIER_LATE_MS &&
			       others->latency_ms > e->measured_ms + e->measured_ms / 8;
		e->measured_at = g->now;
		e->measured_ms = others->latency_ms;
	}
	return e->is_rising && others->latency_ms >= e->measured_ms;
}

bool outlier_is_needed(struct outlier_group *g, struct outlier_server *s)
{
	struct outlier_summary others = outlier_siblings(g, s);
	struct outlier_ejection *e = &s->ejection;
	int losses = others.percent[OUTLIER_LOSSES] - e->before.percent[OUTLIER_LOSSES];
	bool is_strained = others.has_queue || has_slowed(&others, e->before.latency_ms) ||
			   others.percent[OUTLIER_DELAYS] >= e->before.percent[OUTLIER_DELAYS] + 30;
	uint64_t own_ms =
		at_least(s->test.took_ms, s->testing_since.us ? ms_since(g, s->testing_since) : 0);
	bool responds = e->is_tested && s->test.result == OUTLIER_TEST_PASSED &&
			mono_reached(s->test.started, s->status.since);
	/* The share of its requests that the server would lose. */
	double failure_rate = s->status.serves_nobody || s->status.cause != OUTLIER_ERRORS
				      ? !responds || own_ms >= USEFUL_MS
				      : e->failure_rate;
	/* At first, the siblings lose moved requests whose clients had already waited for long. */
	bool counts_losses =
		failure_rate < 1 || (is_strained && !is_within(g, s->status.since, SURGE_MS));
	bool loses_more = is_sinking(g, e, &others) ||
			  (others.has_sample && counts_losses &&
				  losses > 5 + 100 * failure_rate / (others.in_service + 1));
	bool is_as_fast = is_strained && responds && s->status.cause != OUTLIER_ERRORS &&
			  own_ms <= at_least(others.latency_ms, OUTLIER_LATE_MS);

	if (!loses_more && !is_as_fast) {
		e->strained_since = (struct mono){0};
		return false;
	}
	e->strained_since = e->strained_since.us ? e->strained_since : g->now;
	if (ms_since(g, e->strained_since) < STRAIN_MS)
		return false;
	if (loses_more)
		s->immune_until = mono_add_ms(g->now, IMMUNE_MS);
	return true;
}
