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

void outlier_learn_blocking(struct outlier_group *g)
{
	g->stalls = g->stalls > 4 ? g->stalls : 4;
	g->stall_ms = (double)at_least((uint64_t)g->stall_ms, BUSY_MS / HABIT_FACTOR);
}

/* Returns how long the late requests of one class can keep a healthy server busy. */
static uint64_t usual_ms(
	const struct outlier_group *g, const struct outlier_server *s, enum outlier_class kind)
{
	const struct outlier_suspicion *c = &s->suspicion;
	/* Reads may only be waiting behind a write, such as a language model's prompt. */
	bool blames_write =
		kind == OUTLIER_WRITE && (c->began_with_write || !c->has_late[OUTLIER_READ]);
	uint64_t ms;

	if (c->norm.late[kind].weight < 1)
		return blames_write && c->abandoned == 0 &&
				       both(s->counts, OUTLIER_WAITING) < 4 * CROWD
			       ? BUSY_MS
			       : PATIENCE_MS;
	/* With few visitors, a slow server's own responses would soon pass for normal. */
	if (mean_of(c->norm.late[kind]) < 0.1 ||
		(c->slow_tests >= 2 && outlier_has_prompt_siblings(g, s) && !blames_write))
		return 0;
	ms = (uint64_t)(NORM_FACTOR * mean_of(c->norm.late_ms[kind]));
	/* Long polls take long too, but they do not keep the server from responding. */
	return g->is_concurrent && !(blames_write && c->abandoned == 0) && !stalls_often(g)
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
		ms = c->has_late[i] ? at_least(ms, usual_ms(g, s, i)) : ms;
	if (affected < 4 * CROWD &&
		(outlier_is_streaming(g, s) || s->counts[OUTLIER_UPLOADING] > 0))
		ms = at_least(ms, (uint64_t)BUSY_MS >> 2 * c->abandoned);
	return at_least(ms, min_ms);
}
