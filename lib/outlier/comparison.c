/* Finds faults that the test request does not show, such as a lost database connection behind a static
 * start page. Statistics alone can be fooled: a client that alternates good and bad requests sends all
 * bad ones to one of two servers. So either a sibling must serve the very requests that went wrong, or
 * several clients must be affected. */
#include "outlier/internal.h"

#include <stdio.h>

enum {
	CONFIRMATIONS = 4,
	PAUSE_MS = 1000, /* after a refutation; it doubles */
	DOUBLINGS_MAX = 6,
	FORGIVE_MS = 120000,
	DELAYS_MS = 2000, /* how long delays must last if no read can confirm them */
	ACTIVE_MS = 5000,
	WATCH_MS = 100,
};

static unsigned percent_of(const struct outlier_server *s, enum outlier_symptom symptom)
{
	return (unsigned)(100 * mean_of(s->traffic.trends[symptom].recent) + 0.5);
}

/* Tests whether the last bad requests came from at least three clients, none with a majority. */
static bool affects_many(const struct outlier_trend *t)
{
	unsigned distinct = 0;

	for (size_t i = 0; i < OUTLIER_CLIENTS; i++) {
		unsigned earlier = 0;

		for (size_t k = 0; k < i; k++)
			earlier += t->clients[k] == t->clients[i];
		if (t->clients[i] == 0 || earlier >= OUTLIER_CLIENTS / 2)
			return false;
		distinct += earlier == 0;
	}
	return distinct >= 3;
}

/* Another node's copy of the application may not know the client's session. A request is therefore
 * repeated there only if most requests go wrong, and a late one only once clients give up or all
 * of them are stuck. */
static bool shows(struct outlier_group *g, struct outlier_server *s, enum outlier_symptom symptom)
{
	const struct outlier_trend *all = s->traffic.trends;
	bool is_alone = g->summary.in_service == 1;
	bool loses_clients = all[OUTLIER_LOSSES].score >= SCORE_LIKELY;
	struct outlier_summary siblings;

	if (symptom == OUTLIER_FAILURES) {
		if (all[symptom].score < (is_alone ? SCORE_LIKELY : SCORE_SUSPECT) ||
			(is_alone && percent_of(s, symptom) < 40))
			return false;
	} else {
		/* Delays that the test request shares are judged by the suspicion. */
		if (both(s->counts, OUTLIER_WAITING) == 0 || s->test.result == OUTLIER_UNTESTED ||
			s->test.took_ms >= OUTLIER_LATE_MS ||
			!is_within(g, s->test.started, ACTIVE_MS) ||
			(s->testing_since.us && ms_since(g, s->testing_since) >= OUTLIER_LATE_MS))
			return false;
		if (!loses_clients && ((is_alone && !outlier_is_stuck(g, s)) ||
					      all[symptom].score < SCORE_CERTAIN ||
					      both(s->counts, OUTLIER_WAITING) < CROWD))
			return false;
		symptom = loses_clients ? OUTLIER_LOSSES : symptom;
	}
	siblings = outlier_siblings(g, s);
	if (symptom == OUTLIER_DELAYS &&
		SLOW_FACTOR * (uint64_t)siblings.latency_ms > 2 * OUTLIER_LATE_MS)
		return false;
	return (is_alone || siblings.in_service > 0) &&
	       percent_of(s, symptom) > 2u * siblings.percent[symptom];
}

void outlier_comparison_stop(struct outlier_group *g, struct outlier_server *s)
{
	if (s->comparison.since.us != 0)
		g->hooks->compare(g, s, s->comparison.symptom, 0);
	s->comparison.since = (struct mono){0};
}

static void refute(struct outlier_group *g, struct outlier_server *s)
{
	struct outlier_comparison *c = &s->comparison;

	if (!is_within(g, c->not_before, FORGIVE_MS))
		c->refutations = 0;
	c->not_before =
		mono_add_ms(g->now, (uint64_t)PAUSE_MS << at_most(c->refutations++, DOUBLINGS_MAX));
	s->traffic.trends[c->symptom].score = 0;
	outlier_comparison_stop(g, s);
}

static void judge(struct outlier_group *g, struct outlier_server *s)
{
	const struct outlier_comparison *c = &s->comparison;
	const struct outlier_trend *t = &s->traffic.trends[c->symptom];
	struct outlier_summary siblings = outlier_siblings(g, s);
	bool is_delay = c->symptom == OUTLIER_DELAYS;
	/* A few reads that fail by chance must not confirm the writes that one client makes fail. */
	bool fails_reads = t->score >= SCORE_LIKELY && mean_of(s->traffic.failed_reads) >= 0.2;
	bool is_confirmed = c->confirmed >= CONFIRMATIONS && (is_delay || fails_reads);
	bool is_certain = is_delay ? ms_since(g, c->since) >= DELAYS_MS : t->score >= SCORE_CERTAIN;
	struct outlier_verdict v = {.cause = OUTLIER_ERRORS, .behind_since = c->since};
	/* Idle siblings have not met the requests that fail, as with leastconn and unequal weights. */
	bool has_sample = siblings.has_sample &&
			  (g->summary.in_service == 1 || c->served_by_siblings >= CROWD);
	bool is_widespread = affects_many(t) || (is_delay && outlier_is_stuck(g, s));

	if (!is_confirmed && !(is_certain && has_sample && is_widespread &&
				     !is_within(g, c->not_before, FORGIVE_MS)))
		return;
	if (is_delay) {
		v.cause = mono_reached(c->since, s->traffic.served_at) ? OUTLIER_SILENT
								       : OUTLIER_SLOW;
		v.behind_since = ms_before(c->since, DELAYS_MS);
	}
	v.is_tested = !is_delay && s->tests_failed > 0 && s->suspicion.rounds > 0;
	snprintf(v.evidence, sizeof(v.evidence),
		"%u %% of its recent requests %s, against %u %% on its siblings; %s",
		percent_of(s, c->symptom), is_delay ? "were late" : "failed",
		siblings.percent[c->symptom],
		is_confirmed	  ? "a sibling served the same requests"
		: affects_many(t) ? "several clients are affected"
				  : "both reads and writes wait");
	outlier_eject(g, s, &v);
}

void outlier_comparison_step(struct outlier_group *g, struct outlier_server *s)
{
	struct outlier_comparison *c = &s->comparison;
	const struct outlier_traffic *t = &s->traffic;

	if (!g->may_eject || (g->summary.in_service < 2 && !g->has_partner) ||
		!mono_reached(g->now, c->not_before) || !mono_reached(g->now, s->immune_until))
		return outlier_comparison_stop(g, s);
	if (t->added[OUTLIER_REFUTED] > 0)
		return refute(g, s);
	if (c->since.us != 0 && !shows(g, s, c->symptom))
		outlier_comparison_stop(g, s);
	for (enum outlier_symptom i = 0; c->since.us == 0 && i <= OUTLIER_DELAYS; i++) {
		if (!shows(g, s, i))
			continue;
		c->since = g->now;
		c->symptom = i;
		c->confirmed = c->served_by_siblings = 0;
		c->allowed_at = (struct mono){0};
	}
	if (c->since.us == 0)
		return;
	c->served_by_siblings += g->served - both(t->added, OUTLIER_SERVED);
	/* A repeat can end without a result, for example if its client leaves. */
	if (t->added[OUTLIER_CONFIRMED] > 0 || !is_within(g, c->allowed_at, 2 * ACTIVE_MS)) {
		c->confirmed += t->added[OUTLIER_CONFIRMED];
		c->allowed_at = g->now;
		outlier_time_trials(g, s);
		g->hooks->compare(g, s, c->symptom, c->confirmed > 0 ? 2 * CONFIRMATIONS : 1);
	}
	step_within(
		g, is_within(g, c->symptom == OUTLIER_DELAYS ? t->late_at : t->failed_at, ACTIVE_MS)
			   ? WATCH_MS
			   : ACTIVE_MS);
	judge(g, s);
}
