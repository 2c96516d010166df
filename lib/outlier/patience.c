/* A server with few workers ignores test requests while it is busy, and then looks hung. Only the
 * application's past tells how long that may last. */
#include "outlier/internal.h"

enum {
	CROWD_MS = 1500,
	LEARNED_MS = 10000, /* the most that long polls, or a few stalls, can teach */
	BUSY_MS = 60000,
	STALL_MAX_MS = 60000,
	STALL_GAP_MS = 5000, /* stalls that end closer together count as one */
	STALL_FACTOR = 2,
	HABIT_FACTOR = 8,
	NORM_FACTOR = 8,
};

/* Stalls are a habit from the third one in about a day. */
static bool stalls_often(const struct outlier_group *g)
{
	return g->stalls > 2;
}

/* A stall that led to an ejection or a report may have been a real fault, and must not delay the
 * detection of the next one. It counts only for an application that has had two shorter stalls. */
void outlier_learn_stall(struct outlier_group *g, uint64_t ms, bool was_reported)
{
	if (was_reported && g->stalls <= 1)
		return;
	g->stalls += !is_within(g, g->stalled_at, STALL_GAP_MS);
	g->stalled_at = g->now;
	if ((!was_reported || stalls_often(g)) && (double)ms > g->stall_ms)
		g->stall_ms = (double)at_most(ms, STALL_MAX_MS);
}

/* Returns how long the late requests of one class can keep a healthy server busy. */
static uint64_t usual_ms(
	const struct outlier_group *g, const struct outlier_suspicion *c, enum outlier_class class)
{
	uint64_t ms = 0;

	if (c->norm.late[class].weight < 1) /* a first write may be a language model's prompt */
		ms = c->has_late[OUTLIER_READ] || c->abandoned > 0 ? PATIENCE_MS : BUSY_MS;
	else if (mean_of(c->norm.late[class]) >= 0.1)
		ms = (uint64_t)(NORM_FACTOR * mean_of(c->norm.late_ms[class]));
	/* Long polls take long too, but they do not keep the server from responding. */
	return g->is_concurrent && c->has_late[OUTLIER_READ] && !stalls_often(g)
		       ? at_most(ms, LEARNED_MS)
		       : ms;
}

uint64_t outlier_patience_ms(const struct outlier_group *g, const struct outlier_server *s)
{
	const struct outlier_suspicion *c = &s->suspicion;
	uint64_t affected = both(s->counts, OUTLIER_WAITING) + c->abandoned;
	uint64_t min_ms = affected >= CROWD ? CROWD_MS : PATIENCE_MS;
	uint64_t ms = stalls_often(g) ? HABIT_FACTOR * (uint64_t)g->stall_ms
				      : at_most(STALL_FACTOR * (uint64_t)g->stall_ms, LEARNED_MS);

	if (c->abandoned >= CROWD)
		return min_ms; /* clients do not give up on a normal delay */
	ms >>= 2 * c->abandoned;
	for (enum outlier_class i = 0; i < OUTLIER_CLASSES; i++)
		ms = c->has_late[i] ? at_least(ms, usual_ms(g, c, i)) : ms;
	if (affected < 4 * CROWD &&
		(outlier_is_streaming(g, s) || s->counts[OUTLIER_UPLOADING] > 0))
		ms = at_least(ms, BUSY_MS);
	return at_least(ms, min_ms);
}
