/* The parts of a step. All work at the time g->now. */
#ifndef OUTLIER_INTERNAL_H
#define OUTLIER_INTERNAL_H

#include "outlier/outlier.h"

/* Bound clients leave after these times, which the manual guarantees. */
enum { ERRORS_MS = 5000, MAINTENANCE_MS = 15000, STALL_MS = 20000, SILENCE_MS = 60000 };

enum {
	FACTOR = 4,	    /* an outlier does this many times worse than its siblings */
	GOOD_PER_BAD = 100, /* and has no more good requests than this */
	IN_A_ROW = 8,	    /* so many bad requests without a good one are no accident */
	TESTS = 3,	    /* nor are so many failed tests */
	WATCH_MS = 250,	    /* between steps while only time has to pass */
	CLOSE_WATCH_MS = 100,
	RETEST_MS = 4000,
	IGNORED_MS = 2000, /* the wait of a test request that confirms a silence */
	HUNG_MS = 5000,	   /* and of one that allows bound clients to leave */
	FORGET_MS = 60000, /* after the last bad request */
};

static inline uint64_t ms_since(const struct outlier_group *g, struct mono t)
{
	return mono_diff_us(t, g->now) / 1000;
}

static inline bool is_within(const struct outlier_group *g, struct mono t, uint64_t ms)
{
	return t.us != 0 && ms_since(g, t) < ms;
}

static inline bool has_lasted(const struct outlier_group *g, struct mono since, uint64_t ms)
{
	return since.us != 0 && ms_since(g, since) >= ms;
}

static inline struct mono ms_before(struct mono t, uint64_t ms)
{
	return (struct mono){t.us > ms * 1000 ? t.us - ms * 1000 : 1};
}

static inline struct mono later(struct mono a, struct mono b)
{
	return a.us > b.us ? a : b;
}

static inline uint64_t at_most(uint64_t value, uint64_t max)
{
	return value < max ? value : max;
}

static inline void step_within(struct outlier_group *g, uint64_t ms)
{
	g->due = mono_min(g->due, mono_add_ms(g->now, ms));
}

static inline bool is_in_service(const struct outlier_server *s)
{
	return s->status.state == OUTLIER_IN_SERVICE;
}

static inline bool has_siblings(const struct outlier_group *g)
{
	return g->may_eject && (g->n > 1 || g->has_partner);
}

/* Tests whether the backend has clients that an ejection alone does not move. */
static inline bool has_bound_clients(const struct outlier_group *g)
{
	return g->binds || (g->has_partner && !g->spreads);
}

static inline bool has_served_in_series(const struct outlier_server *s)
{
	return mono_reached(s->served_at, s->series_since);
}

/* A server that is merely slow or blocked still counts as working. */
static inline bool is_working(const struct outlier_server *s)
{
	return is_in_service(s) && !s->is_confirmed && s->dead_since.us == 0 &&
	       (s->tests_failed < TESTS || has_served_in_series(s));
}

/* Prompt responses do not end a stall, because they may be static files. Late ones do. */
static inline bool is_stalled(const struct outlier_server *s)
{
	return s->stall.wait.abandoned > s->stall.wait.answered;
}

static inline const struct outlier_wait *wait_of(const struct outlier_server *s)
{
	return is_stalled(s) ? &s->stall.wait : &s->silence;
}

static inline bool is_root(const struct outlier_page *p)
{
	return p->path[0] == '\0';
}

static inline uint32_t id_of(const struct outlier_page *p)
{
	return outlier_page_id(span_str(p->host), span_str(p->path), p->is_secure);
}

/* --- traffic.c: what clients have seen --- */

/* Adds the requests since the last step to each server's record. */
void outlier_traffic_update(struct outlier_group *g);

/* Adds this step's requests of a server's siblings in service to `sum`: the local ones, or else the
 * partner's. */
void outlier_add_siblings(struct outlier_group *g, const struct outlier_server *s,
	uint64_t sum[OUTLIER_SHARED_COUNTS]);

/* Return the free requests of a server, and the requests of its siblings, as is_worse() compares them. */
struct outlier_sample outlier_own_sample(const uint64_t *counts, enum outlier_symptom symptom);
struct outlier_sample outlier_siblings_sample(const uint64_t *counts, enum outlier_symptom symptom);

static inline double rate_of(struct outlier_sample s)
{
	return s.bad > 0 ? (double)s.bad / (double)(s.bad + s.good) : 0;
}

/* The second condition finds servers that fail together, and so spoil each other's comparison. */
static inline bool is_worse(struct outlier_sample own, struct outlier_sample siblings)
{
	return own.bad > 0 && own.good <= GOOD_PER_BAD * own.bad &&
	       (rate_of(own) >= FACTOR * rate_of(siblings) ||
		       rate_of(own) >= rate_of(siblings) + 0.5);
}

/* Tests whether a run is long enough for an ejection. */
bool outlier_run_is_conclusive(const struct outlier_run *r, enum outlier_symptom symptom);

/* --- pages.c: what to test --- */

/* Returns the page for a server's next test. */
const struct outlier_page *outlier_choose_page(
	const struct outlier_group *g, const struct outlier_server *s);

/* Adds this step's requests to the server's suspect. */
void outlier_pages_step(const struct outlier_group *g, struct outlier_server *s);

/* Tests whether enough of the server's visitors ask for g->page to move them for its sake. */
bool outlier_page_matters(const struct outlier_group *g, const struct outlier_server *s);

/* Leaves g->page alone for a while. */
void outlier_clear_page(const struct outlier_group *g, struct outlier_server *s, struct mono now);

static inline bool is_cleared(
	const struct outlier_server *s, const struct outlier_page *p, struct mono now)
{
	return !mono_reached(now, s->cleared_until) && s->cleared_page == id_of(p);
}

/* Tests whether a sibling's status for g->page is what visitors need. */
bool outlier_status_fits(
	const struct outlier_group *g, const struct outlier_server *s, unsigned status);

/* --- visitors.c: when bound clients leave --- */

void outlier_note_giving_up(
	struct outlier_server *s, const struct outlier_sighting *sighting, struct mono now);

/* Tests whether g->hosts[i] must stay known, because the server's tests have yet to decide about its clients. */
bool outlier_host_awaits_verdict(
	const struct outlier_group *g, const struct outlier_server *s, size_t i);

/* Sets `dead_since`, and tests the other hosts before that. */
void outlier_visitors_step(struct outlier_group *g, struct outlier_server *s);

/* Returns the bound clients that must leave a server now. */
struct outlier_leavers outlier_find_leavers(
	const struct outlier_group *g, const struct outlier_server *s);

/* --- tests.c: test requests --- */

/* Returns for how long a silent or stalled server has had a test request. */
uint64_t outlier_ignored_ms(const struct outlier_group *g, const struct outlier_server *s);

/* Starts a test, unless one is running or one for g->page has begun since `after`. */
void outlier_test_after(struct outlier_group *g, struct outlier_server *s, struct mono after);

void outlier_choose_witness(struct outlier_group *g);

/* Sends the test requests that are due, and sets `is_confirmed` and `has_refuge`. */
void outlier_tests_step(struct outlier_group *g, struct outlier_server *s);

/* --- partner.c: other nodes --- */

/* Tests whether the other servers allow this one to be out of service. Asks for a lease if necessary. */
bool outlier_may_spare(struct outlier_group *g, const struct outlier_server *s);

/* Tests whether the partner has just reported that none of its servers works. */
bool outlier_partner_is_broken(const struct outlier_group *g);

/* Sends the query that this step has asked for. */
void outlier_partner_flush(struct outlier_group *g);

/* --- ejection.c: out of service and back --- */

void outlier_ejection_step(struct outlier_group *g, struct outlier_server *s);

/* --- report.c: what the operator sees --- */

/* Writes s->status.evidence for a silence, and returns its length. */
size_t outlier_describe_silence(const struct outlier_group *g, struct outlier_server *s);

/* Reports the faults of a server that stays in service, and why clients still reach a faulty one. */
void outlier_report_step(struct outlier_group *g, struct outlier_server *s);

/* Calls the `changed` hook with the event "WHAT: WHY". */
void outlier_announce(
	struct outlier_group *g, struct outlier_server *s, const char *what, const char *why);

#endif
