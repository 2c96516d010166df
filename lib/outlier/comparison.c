/* Finds faults that the test request does not show, such as a lost database connection behind a static
 * start page. Statistics alone can be fooled: a client that alternates good and bad requests sends all
 * bad ones to one of two servers. So either a sibling must serve the very requests that went wrong, or
 * several clients must be affected, or the fault must stay with the server when the rotation shifts. */
#include "outlier/internal.h"

#include <stdio.h>

enum {
	CONFIRMATIONS = 4,
	PAUSE_MS = 1000, /* after a refutation; it doubles */
	DOUBLINGS_MAX = 6,
	FORGIVE_MS = 120000,
	DELAYS_MS = 2000, /* how long delays must last if no read can confirm them */
	UNSERVED_MS = 3000,
	SHIFTS = 3,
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

/* Tests whether clients give up one after the other. Two are enough where responses are normally
 * prompt. Elsewhere they may only be leaving long polls. */
static bool loses_clients(const struct outlier_group *g, const struct outlier_server *s)
{
	const struct outlier_window *late = g->norm.late;
	const struct outlier_traffic *t = &s->traffic;

	if (t->abandoned >= CROWD && t->trends[OUTLIER_LOSSES].score >= SCORE_LIKELY)
		return true;
	return t->abandoned >= 2 && !is_within(g, t->served_at, UNSERVED_MS) &&
	       late[OUTLIER_READ].weight + late[OUTLIER_WRITE].weight >= CROWD &&
	       mean_of(late[OUTLIER_READ]) < 0.1 && mean_of(late[OUTLIER_WRITE]) < 0.1;
}

bool outlier_fails_all(const struct outlier_group *g, const struct outlier_server *s)
{
	return (s->traffic.failed >= STREAK || loses_clients(g, s)) &&
	       !is_within(g, s->traffic.served_at, UNSERVED_MS);
}

/* Another node's copy of the application may not know the client's session. A request is therefore
 * repeated there only if most requests go wrong, and a late one only once clients give up or all
 * of them are stuck. */
static bool shows(struct outlier_group *g, struct outlier_server *s, enum outlier_symptom symptom)
{
	double score = s->traffic.trends[symptom].score;
	bool is_alone = g->summary.in_service == 1;

	if (symptom == OUTLIER_FAILURES) {
		if (score < (is_alone ? SCORE_LIKELY : SCORE_SUSPECT) ||
			(is_alone && percent_of(s, symptom) < 40))
			return false;
	} else {
		/* Delays that the test request shares are judged by the suspicion. */
		if (s->test.result == OUTLIER_UNTESTED || s->test.took_ms >= OUTLIER_LATE_MS ||
			(s->testing_since.us && ms_since(g, s->testing_since) >= OUTLIER_LATE_MS))
			return false;
		if (loses_clients(g, s))
			return is_within(g, s->traffic.late_at, FORGIVE_MS) &&
			       2u * outlier_siblings(g, s).percent[OUTLIER_LOSSES] <=
				       percent_of(s, OUTLIER_LOSSES);
		if ((is_alone && !outlier_is_stuck(g, s)) || score < SCORE_CERTAIN ||
			both(s->counts, OUTLIER_WAITING) < CROWD ||
			!is_within(g, s->test.started, ACTIVE_MS) ||
			outlier_siblings(g, s).latency_ms > 2 * OUTLIER_LATE_MS / SLOW_FACTOR)
			return false;
	}
	return percent_of(s, symptom) > 2u * outlier_siblings(g, s).percent[symptom];
}

/* A write cannot be repeated, but the next ones can be dealt out differently. If a client's pattern
 * brought the bad ones here, the server now gets a good one, or a sibling a bad one. */
static void shift_rotation(struct outlier_group *g, struct outlier_server *s)
{
	struct outlier_comparison *c = &s->comparison;
	uint64_t bad = s->traffic.bad_writes;

	if (bad < STREAK || g->summary.in_service < 2 ||
		is_within(g, g->shifted_in_vain_at, FORGIVE_MS) ||
		outlier_siblings(g, s).percent[c->symptom] > 5) {
		if (c->shifts > 0)
			g->shifted_in_vain_at = g->now;
		c->shifts = 0;
	} else if (c->shifts == 0 || (c->shifts <= SHIFTS && bad >= c->bad_at_shift + 2)) {
		c->bad_at_shift = bad;
		if (c->shifts++ < SHIFTS)
			g->hooks->shift(g);
	}
}

void outlier_comparison_stop(struct outlier_group *g, struct outlier_server *s)
{
	if (s->comparison.shifts > 0 && s->comparison.shifts <= SHIFTS &&
		s->traffic.bad_writes < STREAK)
		g->shifted_in_vain_at = g->now;
	s->comparison.shifts = 0;
	s->compares_pinned = false;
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
	bool is_widespread =
		affects_many(t) || c->shifts > SHIFTS || (is_delay && outlier_is_stuck(g, s));

	if (!is_confirmed && !(is_certain && has_sample && is_widespread &&
				     !is_within(g, c->not_before, FORGIVE_MS)))
		return;
	if (is_delay) {
		v.cause = mono_reached(c->since, s->traffic.served_at) ? OUTLIER_SILENT
								       : OUTLIER_SLOW;
		v.behind_since = ms_before(c->since, DELAYS_MS);
	}
	v.affects_many = affects_many(t);
	v.is_tested = !is_delay && s->tests_failed > 0 && s->suspicion.rounds > 0;
	snprintf(v.evidence, sizeof(v.evidence),
		"%u %% of its recent requests %s, against %u %% on its siblings; %s",
		percent_of(s, c->symptom), is_delay ? "were late" : "failed",
		siblings.percent[c->symptom],
		is_confirmed	     ? "a sibling served the same requests"
		: c->shifts > SHIFTS ? "changing the round-robin order did not help"
		: affects_many(t)    ? "several clients are affected"
				     : "it responds to no client");
	outlier_eject(g, s, &v);
}

void outlier_comparison_step(struct outlier_group *g, struct outlier_server *s)
{
	struct outlier_comparison *c = &s->comparison;
	const struct outlier_traffic *t = &s->traffic;
	bool fails_all = outlier_fails_all(g, s);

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
	if (t->added[OUTLIER_CONFIRMED] > 0 || !is_within(g, c->allowed_at, 2 * ACTIVE_MS) ||
		fails_all != s->compares_pinned) {
		s->compares_pinned = fails_all;
		c->confirmed += t->added[OUTLIER_CONFIRMED];
		c->allowed_at = g->now;
		outlier_time_trials(g, s);
		g->hooks->compare(g, s, c->symptom, c->confirmed > 0 ? 2 * CONFIRMATIONS : 1);
	}
	step_within(
		g, is_within(g, c->symptom == OUTLIER_DELAYS ? t->late_at : t->failed_at, ACTIVE_MS)
			   ? WATCH_MS
			   : ACTIVE_MS);
	shift_rotation(g, s);
	judge(g, s);
}
