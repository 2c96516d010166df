#include "data/http/wire/http2_growth.h"

#include <sys/param.h>

enum {
	ROUND_TRIP_MAX_US = 2000000,
	DISTANT_US = 5000,
	LONG_BYTES = 256 << 10,
	IDLE_MS = 2000,
	/* A step takes at most 1/4 of the rest, so that later streams can grow too. */
	STEP_SHARE = 4,
	/* A distant stream may grow by this much even if others have used up the budget. */
	RESERVED_BYTES = 256 << 10,
};

void http2_growth_measure(struct http2_growth *g, struct mono now)
{
	if (g->round_trip_us == 0)
		g->round_trip_us = (uint32_t)MIN(mono_diff_us(g->opened, now), ROUND_TRIP_MAX_US);
}

static bool is_distant(const struct http2_growth *g)
{
	return g->round_trip_us >= DISTANT_US;
}

/* --- lending --- */

static void mark_active(struct http2_stream_growth *s, struct loop *loop)
{
	s->active = loop_now(loop);
	list_del(list_lazy_init(&s->counted));
	list_add_tail(list_lazy_init(&loop->memory.windows), &s->counted);
}

static void lend(struct http2_stream_growth *s, struct loop *loop)
{
	list_del(&s->counted);
	s->session->counted -= s->grown;
	loop->memory.offered -= s->grown;
	s->received = 0;
	s->has_lent = true;
}

void http2_growth_resume(struct http2_stream_growth *s, struct loop *loop)
{
	mark_active(s, loop);
	s->session->counted += s->grown;
	loop->memory.offered += s->grown;
	s->has_lent = false;
}

static void borrow_from_idle(struct loop *loop)
{
	struct list *all = list_lazy_init(&loop->memory.windows);

	while (!list_is_empty(all)) {
		struct http2_stream_growth *s =
			container_of(all->next, struct http2_stream_growth, counted);

		if (!mono_reached(loop_now(loop), mono_add_ms(s->active, IDLE_MS)))
			break;
		if (s->holds_data)
			mark_active(s, loop);
		else
			lend(s, loop);
	}
}

void http2_growth_release(struct http2_stream_growth *s, struct loop *loop)
{
	if (!s->has_lent)
		lend(s, loop);
	s->session->grown -= s->grown;
}

bool http2_growth_is_crowded(const struct http2_growth *g, struct loop *loop)
{
	if (g->counted == 0 || !is_distant(g))
		return false;
	if (!mono_reached(loop_now(loop), g->busy_until))
		return true;
	borrow_from_idle(loop);
	return g->counted > HTTP2_GROWN_MAX / 2;
}

/* --- growing --- */

static uint32_t largest_step(const struct http2_growth *g, const struct http2_stream_growth *s,
	const struct loop *loop, uint32_t most)
{
	const struct memory_watch *m = &loop->memory;
	uint64_t budget =
		MIN(memory_watch_window_share(m, loop->config->workers), HTTP2_ALL_GROWN_MAX);
	uint64_t step = 0;

	if (m->is_tight)
		return 0;
	if (m->offered < budget && g->counted < most)
		step = MIN((budget - m->offered) / STEP_SHARE, most - g->counted);
	if (is_distant(g) && s->grown < RESERVED_BYTES && m->offered < 2 * budget)
		step = MAX(step, RESERVED_BYTES - s->grown);
	return (uint32_t)step;
}

/* The connection's window grows too, so that stalled streams cannot use up the share of the others. */
static bool grow_connection(struct http2_growth *g, const struct http2_growth_rules *rules,
	nghttp2_session *session, uint32_t grown)
{
	if (grown > INT32_MAX - rules->connection_window)
		return false;
	if (grown > g->peak && nghttp2_session_set_local_window_size(session, NGHTTP2_FLAG_NONE, 0,
				       (int32_t)(rules->connection_window + grown)) != 0)
		return false;
	g->peak = MAX(g->peak, grown);
	return true;
}

/* Ends a measurement. A window limits the transfer if the peer fills it within two round trips. */
static bool is_limit(
	struct http2_growth *g, struct http2_stream_growth *s, struct mono now, uint32_t window)
{
	uint32_t received = s->received;

	s->received = 0;
	s->total = MIN(s->total + received, LONG_BYTES);
	if (s->total == LONG_BYTES)
		g->busy_until = mono_add_ms(now, IDLE_MS + 2 * g->round_trip_us / 1000);
	return mono_diff_us(s->since, now) * window < 2 * (uint64_t)g->round_trip_us * received;
}

void http2_growth_drained(struct http2_growth *g, struct http2_stream_growth *s,
	const struct http2_growth_rules *rules, struct loop *loop, nghttp2_session *session,
	int32_t id)
{
	uint32_t window = rules->stream_window + s->grown, most, step;

	s->holds_data = false;
	/* A sender in slow start doubles its rate before it hears of a larger window. */
	if (s->has_lent || s->received < (is_distant(g) ? window / 4 : window))
		return;
	if (s->grown > 0)
		mark_active(s, loop);
	most = is_limit(g, s, loop_now(loop), window) ? HTTP2_GROWN_MAX : rules->anywhere;
	if (most == 0)
		return;
	borrow_from_idle(loop);
	step = MIN((rules->factor - 1) * window, largest_step(g, s, loop, most));
	if (step == 0 || !grow_connection(g, rules, session, g->grown + step) ||
		nghttp2_session_set_local_window_size(
			session, NGHTTP2_FLAG_NONE, id, (int32_t)(window + step)) != 0)
		return;
	s->session = g;
	mark_active(s, loop);
	s->grown += step;
	g->grown += step;
	g->counted += step;
	loop->memory.offered += step;
}
