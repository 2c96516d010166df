/* An ejected server waits out its hold time, and then gets a growing share of the free requests as a
 * trial. The ejection ends early if the other servers need its help. */
#include "outlier/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum {
	HOLD_MS = 2000, /* doubles with each strike */
	STRIKES_MAX = 5,
	STRIKE_LIFE_MS = 60000, /* in service */
	FIRST_SHARE = 13,	/* doubles with each stage */
	STAGE_MS = 2000,
	IDLE_STAGE_MS = 600000, /* ends the ejection on a site without visitors */
	REPAIRED_MS = 60000,	/* less than the default delay of an alert */
	PAUSE_MS = 30000,
	RECENT_MAX = 400, /* requests of the siblings */
};

/* --- leaving service --- */

static void hold(struct outlier_group *g, struct outlier_server *s)
{
	s->status.state = OUTLIER_EJECTED;
	s->status.share = 0;
	s->ejection.hold_until = mono_add_ms(g->now, (uint64_t)HOLD_MS << s->strikes);
	s->ejection.shows_recovery = false;
	s->strikes += s->strikes < STRIKES_MAX;
}

static void describe_tests(const struct outlier_group *g, struct outlier_server *s)
{
	char *text = s->status.evidence;
	size_t n;

	if (s->tests_failed >= TESTS) {
		s->status.cause = OUTLIER_ERRORS;
		snprintf(text, OUTLIER_EVIDENCE_MAX,
			"it failed clients' requests, and %u test requests in a row that another "
			"server served",
			s->tests_failed);
		return;
	}
	s->status.cause = OUTLIER_SILENT;
	n = outlier_describe_silence(g, s);
	snprintf(text + n, OUTLIER_EVIDENCE_MAX - n, "; another server responds in %" PRIu64 " ms",
		s->witness_ms ? s->witness_ms : 1);
}

static void describe_run(
	const struct outlier_group *g, struct outlier_server *s, enum outlier_symptom symptom)
{
	const struct outlier_run *r = &s->runs[symptom];
	bool is_delay = symptom == OUTLIER_DELAYS;
	char *text = s->status.evidence;
	size_t n;

	if (is_delay && r->in_a_row >= IN_A_ROW) {
		s->status.cause = OUTLIER_SILENT;
		n = outlier_describe_silence(g, s);
		snprintf(text + n, OUTLIER_EVIDENCE_MAX - n, "; the other servers served %" PRIu64,
			r->siblings.good);
		return;
	}
	s->status.cause = is_delay ? OUTLIER_SLOW : OUTLIER_ERRORS;
	snprintf(text, OUTLIER_EVIDENCE_MAX,
		"%" PRIu64 " of %" PRIu64 " requests %s, against %" PRIu64 " of %" PRIu64
		" on the other servers",
		r->own.bad, r->own.bad + r->own.good, is_delay ? "were overdue" : "failed",
		r->siblings.bad, r->siblings.bad + r->siblings.good);
}

/* Tests whether the server would be of no use even to siblings that are overloaded. One that fails at
 * once at least sheds their load. */
static bool must_stay_out(const struct outlier_group *g, const struct outlier_server *s)
{
	return s->is_confirmed &&
	       (s->tests_failed < TESTS || (s->dead_since.us != 0 && has_bound_clients(g)));
}

static void consider_ejection(struct outlier_group *g, struct outlier_server *s)
{
	enum outlier_symptom symptom = 0;

	while (symptom < OUTLIER_SYMPTOMS && !outlier_run_is_conclusive(&s->runs[symptom], symptom))
		symptom++;
	if ((!s->is_confirmed && symptom == OUTLIER_SYMPTOMS) ||
		(!mono_reached(g->now, g->paused_until) && !must_stay_out(g, s) &&
			(g->was_confirmed || !s->is_confirmed)))
		return;
	step_within(g, OUTLIER_STEP_MS);
	if (!outlier_may_spare(g, s))
		return;
	s->ejection = (struct outlier_ejection){
		.fault = s->is_confirmed ? (struct outlier_sample){1, 0} : s->runs[symptom].own};
	if (s->is_confirmed)
		describe_tests(g, s);
	else
		describe_run(g, s, symptom);
	g->working -= is_working(s);
	g->in_service--;
	s->strikes -= (unsigned)at_most(ms_since(g, s->returned_at) / STRIKE_LIFE_MS, s->strikes);
	hold(g, s);
	s->status.is_hung = s->status.is_degraded = false;
	s->status.since = g->now;
	s->status.ejections[s->status.cause]++;
	outlier_announce(g, s, "is ejected", s->status.evidence);
}

void outlier_resume(
	const struct outlier_group *g, struct outlier_server *s, bool is_confirmed, struct mono now)
{
	s->status.state = OUTLIER_EJECTED;
	s->is_confirmed = is_confirmed || outlier_any_leave(&s->status.leavers);
	s->confirmed_at = now;
	s->root = g->page;
	s->root.path[0] = '\0';
	s->ejection = (struct outlier_ejection){
		.resumed_at = now, .hold_until = mono_add_ms(now, HOLD_MS), .fault.bad = 1};
	s->ejection.shows_recovery = s->is_confirmed || s->status.cause != OUTLIER_ERRORS;
	if (outlier_any_leave(&s->status.leavers)) {
		s->dead_since = now;
		s->has_working_host = !s->status.leavers.all;
	}
	if (s->is_confirmed && s->status.cause != OUTLIER_ERRORS)
		s->silence =
			(struct outlier_wait){.since = now, .active_at = now, .has_lost = true};
}

/* --- ending an ejection --- */

static void restore(struct outlier_group *g, struct outlier_server *s, const char *why)
{
	s->status.state = OUTLIER_IN_SERVICE;
	s->status.leavers = (struct outlier_leavers){0};
	s->status.seems_repaired = false;
	s->status.share = 0;
	s->status.evidence[0] = '\0';
	s->returned_at = g->now;
	memset(s->runs, 0, sizeof(s->runs));
	g->working += is_working(s);
	g->in_service++;
	outlier_announce(g, s, "is back in service", why);
}

static bool is_silent(const struct outlier_group *g, const struct outlier_server *s)
{
	return has_lasted(g, s->silence.since, OUTLIER_OVERDUE_MS);
}

/* Tests whether the fault has followed the requests, or the siblings cannot carry the load. */
static bool is_in_vain(const struct outlier_server *s)
{
	const uint64_t *siblings = s->ejection.siblings;
	bool is_delay = s->status.cause != OUTLIER_ERRORS;
	struct outlier_sample theirs =
		outlier_siblings_sample(siblings, is_delay ? OUTLIER_DELAYS : OUTLIER_FAILURES);

	theirs.bad = siblings[OUTLIER_ABANDONED];
	if (!s->is_confirmed)
		theirs.bad += siblings[is_delay ? OUTLIER_OVERDUE : OUTLIER_FAILED];
	return theirs.bad >= IN_A_ROW && 2 * rate_of(theirs) >= rate_of(s->ejection.fault);
}

/* Returns the reason to end the ejection now, or NULL. */
static const char *why_undo(struct outlier_group *g, const struct outlier_server *s)
{
	/* A new process needs a moment to renew the lease of the old one. So does a new partner. */
	bool awaits_lease = is_within(g, s->ejection.resumed_at, HOLD_MS) ||
			    (g->has_partner && is_within(g, g->partner.replaced_at, HOLD_MS));
	bool is_spared = outlier_may_spare(g, s);

	if (!g->may_eject)
		return "the backend no longer ejects servers";
	if (!is_spared && s->ejection.was_dead && s->dead_since.us == 0)
		return "it responds again";
	if (g->working == 0 && outlier_partner_is_broken(g) && g->partner.reply.in_service > 0)
		return "the other servers fail too";
	if (!is_spared && (!awaits_lease || outlier_partner_is_broken(g)))
		return g->working == 0 && g->in_service > 0 ? "the other servers fail too"
							    : "too few other servers are left";
	if (is_silent(g, s) || must_stay_out(g, s) || !is_in_vain(s))
		return NULL;
	/* Without a pause, overloaded servers would pass their backlog back and forth. */
	g->paused_until = mono_add_ms(g->now, PAUSE_MS);
	g->was_confirmed = s->is_confirmed;
	return "the other servers do no better";
}

static void watch_siblings(struct outlier_group *g, struct outlier_server *s)
{
	uint64_t *siblings = s->ejection.siblings;

	if (siblings[OUTLIER_SERVED] + siblings[OUTLIER_FAILED] > RECENT_MAX)
		for (size_t i = 0; i < OUTLIER_SHARED_COUNTS; i++)
			siblings[i] /= 2;
	outlier_add_siblings(g, s, siblings);
}

static void update_leavers(struct outlier_group *g, struct outlier_server *s)
{
	const struct outlier_leavers was = s->status.leavers, is = outlier_find_leavers(g, s);
	uint64_t refuge = s->has_refuge ? g->partner_id : s->status.refuge;
	char event[OUTLIER_HOST_SIZE + 64];

	s->ejection.was_dead |= s->dead_since.us != 0;
	if (is.all == was.all && memcmp(is.hosts, was.hosts, sizeof(is.hosts)) == 0 &&
		(!outlier_any_leave(&is) || refuge == s->status.refuge))
		return;
	s->status.leavers = is;
	s->status.refuge = refuge;
	snprintf(event, sizeof(event), "fails its visitors%s%s: they move to another server",
		is.all ? "" : " at ", is.all ? "" : g->page.host);
	g->hooks->changed(g, s,
		is.all > was.all || outlier_any_leave(&is) > outlier_any_leave(&was) ? event
										     : NULL);
}

/* --- the trial --- */

static void begin_stage(struct outlier_group *g, struct outlier_server *s, unsigned share)
{
	s->status.state = OUTLIER_RETURNING;
	s->status.share = (uint8_t)share;
	s->ejection.stage_since = g->now;
	s->ejection.stage_has_success = false;
	g->hooks->changed(g, s, NULL);
}

static void run_trial(struct outlier_group *g, struct outlier_server *s)
{
	struct outlier_ejection *e = &s->ejection;
	bool has_failed = s->is_confirmed, has_passed;

	e->stage_has_success |= s->added[OUTLIER_SERVED] > 0;
	has_passed = ms_since(g, e->stage_since) >=
		     (e->stage_has_success || e->shows_recovery ? STAGE_MS : IDLE_STAGE_MS);
	for (size_t i = 0; i < OUTLIER_COUNTS; i++)
		e->trial[i] += s->added[i];
	for (enum outlier_symptom i = 0; i < OUTLIER_SYMPTOMS; i++) {
		struct outlier_sample own = outlier_own_sample(e->trial, i);

		/* One bad request among good ones may be the application's normal rate. */
		has_failed |= (own.bad > 1 || own.good == 0) &&
			      is_worse(own, outlier_siblings_sample(e->siblings, i));
	}
	if (has_failed) {
		hold(g, s);
		g->hooks->changed(g, s, NULL);
	} else if (has_passed && 2 * s->status.share < 100) {
		begin_stage(g, s, 2u * s->status.share);
	} else if (has_passed) {
		restore(g, s, "it passed its trial");
	}
}

/* A trial that only waits for requests is no fault. */
static void update_seems_repaired(struct outlier_group *g, struct outlier_server *s)
{
	struct outlier_ejection *e = &s->ejection;

	if (s->status.state != OUTLIER_RETURNING || s->added[OUTLIER_FAILED] > 0 || is_silent(g, s))
		e->faultless_since = g->now;
	if (s->status.seems_repaired == has_lasted(g, e->faultless_since, REPAIRED_MS))
		return;
	s->status.seems_repaired = !s->status.seems_repaired;
	g->hooks->changed(g, s, NULL);
}

static void continue_ejection(struct outlier_group *g, struct outlier_server *s)
{
	const char *why;

	watch_siblings(g, s);
	why = why_undo(g, s);
	if (why) {
		restore(g, s, why);
	} else if (s->status.state == OUTLIER_RETURNING) {
		run_trial(g, s);
	} else if (mono_reached(g->now, s->ejection.hold_until) && !s->is_confirmed &&
		   !is_silent(g, s)) {
		memset(s->ejection.trial, 0, sizeof(s->ejection.trial));
		s->status.leavers = (struct outlier_leavers){0};
		begin_stage(g, s, FIRST_SHARE);
	}
}

void outlier_ejection_step(struct outlier_group *g, struct outlier_server *s)
{
	if (is_in_service(s))
		consider_ejection(g, s);
	else
		continue_ejection(g, s);
	if (is_in_service(s))
		return;
	s->ejection.shows_recovery |= s->is_confirmed || (s->status.cause != OUTLIER_ERRORS &&
								 s->added[OUTLIER_SERVED_LATE] > 0);
	update_leavers(g, s);
	update_seems_repaired(g, s);
	step_within(g, CLOSE_WATCH_MS);
}
