/* The parts of a step. All work at the time g->now. */
#ifndef OUTLIER_INTERNAL_H
#define OUTLIER_INTERNAL_H

#include "outlier/outlier.h"

/* Thresholds of a trend's score. Where the siblings have no symptom, each bad request adds about 4. */
enum { SCORE_SUSPECT = 10, SCORE_LIKELY = 20, SCORE_CERTAIN = 30, SCORE_MAX = 40 };

enum {
	CROWD = 4,	/* so many waiting or lost requests are more than one slow page */
	STREAK = 6,	/* so many bad requests in a row are no accident */
	SLOW_FACTOR = 5 /* a slow server takes this many times as long as its sibling */
};

static inline uint64_t ms_since(const struct outlier_group *g, struct mono t)
{
	return mono_diff_us(t, g->now) / 1000;
}

static inline bool is_within(const struct outlier_group *g, struct mono t, uint64_t ms)
{
	return t.us != 0 && ms_since(g, t) < ms;
}

static inline struct mono ms_before(struct mono t, uint64_t ms)
{
	return (struct mono){t.us > ms * 1000 ? t.us - ms * 1000 : 1};
}

static inline uint64_t at_least(uint64_t value, uint64_t min)
{
	return value > min ? value : min;
}

static inline uint64_t at_most(uint64_t value, uint64_t max)
{
	return value < max ? value : max;
}

static inline double mean_of(struct outlier_window w)
{
	return w.weight > 1e-6 ? w.sum / w.weight : 0;
}

/* Sums a count over both classes. */
static inline uint64_t both(const uint64_t *counts, enum outlier_count first)
{
	return counts[first + OUTLIER_READ] + counts[first + OUTLIER_WRITE];
}

static inline void step_within(struct outlier_group *g, uint64_t ms)
{
	g->due = mono_min(g->due, mono_add_ms(g->now, ms));
}

/* --- traffic.c: statistics --- */

/* Adds the requests of the last `elapsed_ms` to the windows, sums and scores. */
void outlier_traffic_update(struct outlier_group *g, uint64_t elapsed_ms);

/* Returns the good responses of this step that were not late. */
uint64_t outlier_prompt(const struct outlier_server *s);

/* Describes a server's siblings in service: the local ones, or else those of the partner. */
struct outlier_summary outlier_siblings(struct outlier_group *g, const struct outlier_server *s);

/* Tests whether the server sends the bodies of earlier responses, although it begins no new one. */
bool outlier_is_streaming(const struct outlier_group *g, const struct outlier_server *s);

/* Tests whether the local siblings of a server in service are hardly ever late. */
bool outlier_has_prompt_siblings(const struct outlier_group *g, const struct outlier_server *s);

/* Tests whether many reads and writes wait, and none is served, although both are normally prompt. A
 * wave of long polls would be of one class. */
bool outlier_is_stuck(const struct outlier_group *g, const struct outlier_server *s);

/* Sets s->trial_ms from the latency of the siblings. */
void outlier_time_trials(struct outlier_group *g, struct outlier_server *s);

/* --- witness.c: test requests --- */

/* Starts a test, unless one is running or has begun since `after`. */
void outlier_test_after(struct outlier_group *g, struct outlier_server *s, struct mono after);

void outlier_choose_witness(struct outlier_group *g);

/* Has a sibling tested like outlier_test_after(), and returns the latest result, which may be older. */
struct outlier_test outlier_ask_witness(struct outlier_group *g, struct mono after);

/* --- partner.c: other nodes --- */

/* Tests whether so many local servers may be out of service. Asks for a lease if that takes one. */
bool outlier_may_spare(struct outlier_group *g, size_t n_ejected);

/* Returns the partner's summary, which is zeroed if it is outdated, and asks for the next. */
struct outlier_summary outlier_partner_summary(struct outlier_group *g);

/* Sends the query that this step has asked for. */
void outlier_partner_flush(struct outlier_group *g);

/* --- patience.c: how long a delay may last --- */

enum { PATIENCE_MS = 4000 }; /* while few clients wait */

/* Returns how long a suspect may stay behind. */
uint64_t outlier_patience_ms(const struct outlier_group *g, const struct outlier_server *s);

/* Learns from a stall that all clients sat out. */
void outlier_learn_stall(struct outlier_group *g, uint64_t ms, bool was_reported);

/* Learns that a single request can block a server, because a moved one has blocked the sibling too. */
void outlier_learn_blocking(struct outlier_group *g);

/* --- capacity.c: whether the other servers can carry the load --- */

void outlier_note_backlog(struct outlier_group *g);

/* Tests whether the siblings seem able to take the load of a server that is in service. */
bool outlier_can_relieve(
	struct outlier_group *g, const struct outlier_server *s, enum outlier_cause cause);

/* Tests whether clients would fare better with an ejected server than without it. Call it in each step. */
bool outlier_is_needed(struct outlier_group *g, struct outlier_server *s);

/* --- suspicion.c and comparison.c: the two ways to an ejection --- */

/* Starts, continues or ends the examination of a server that is in service. */
void outlier_suspicion_step(struct outlier_group *g, struct outlier_server *s);

/* Tests whether a server in service fails or ignores both clients and test requests. */
bool outlier_is_broken(const struct outlier_group *g, const struct outlier_server *s);

void outlier_comparison_step(struct outlier_group *g, struct outlier_server *s);

/* Tests whether every request has gone wrong for some seconds. They may all be one client's. */
bool outlier_fails_all(const struct outlier_group *g, const struct outlier_server *s);

void outlier_comparison_stop(struct outlier_group *g, struct outlier_server *s);

/* --- ejection.c: from there back into service --- */

struct outlier_verdict {
	enum outlier_cause cause;
	bool is_tested, affects_many;
	uint64_t witness_ms;
	struct mono behind_since;
	char evidence[OUTLIER_EVIDENCE_MAX];
};

/* Ejects the server and returns true, unless a limit forbids that. */
bool outlier_eject(
	struct outlier_group *g, struct outlier_server *s, const struct outlier_verdict *v);
void outlier_ejection_step(struct outlier_group *g, struct outlier_server *s);

/* Calls the `changed` hook with the event "WHAT: WHY". */
void outlier_announce(
	struct outlier_group *g, struct outlier_server *s, const char *what, const char *why);

#endif
