#include "data/mux/holding.h"

#include "data/proxy/holding.h"

#include <sys/param.h>

enum {
	STREAM_BYTES = 1024, /* with the protocol libraries' structs */
	SHED_RATIO = 4,	     /* a stream is reset if it has 1/4 of the highest score */
};

static size_t list_bytes(const struct http_buffer *b)
{
	size_t bytes = 0;

	for (; b; b = b->next)
		bytes += b->size;
	return bytes;
}

static struct holding weigh_stream(struct mux_stream *s)
{
	size_t queued = s->mux->ops->held(s) + list_bytes(s->more.first) + list_bytes(s->head.raw) +
			list_bytes(s->head.cookie) + list_bytes(s->trailers.lines);
	uint64_t silent_us = mono_diff_us(s->active, loop_now(s->mux->conn->loop));

	if (s->x)
		return http_weigh_exchange(s->x, queued);
	return holding_of(STREAM_BYTES + queued, silent_us / 1000, HOLDING_STALLED);
}

struct holding mux_weigh(const struct mux *m, size_t bytes)
{
	uint64_t least_ms = UINT64_MAX;
	struct holding sum = {0};

	if (list_is_empty(&m->all))
		return http_weigh_idle(m->conn, bytes);
	list_for_each (it, &m->all) {
		struct holding h = weigh_stream(container_of(it, struct mux_stream, all));

		sum = holding_sum(sum, h);
		least_ms = MIN(least_ms, holding_ms(h));
	}
	/* The connection's own memory serves all streams, so it is only as stalled as the most
	 * active. */
	return holding_sum(sum, (struct holding){bytes, bytes * least_ms});
}

bool mux_shed(struct mux *m, uint64_t score)
{
	uint64_t sum = 0, highest = 0;

	list_for_each (it, &m->all) {
		struct mux_stream *s = container_of(it, struct mux_stream, all);
		uint64_t own = s->x ? weigh_stream(s).score : 0;

		sum += own;
		highest = MAX(highest, own);
	}
	/* Most of the score is not in running requests, so only closing the connection would free
	 * it. */
	if (2 * sum < score)
		return false;
	list_for_each (it, &m->all) {
		struct mux_stream *s = container_of(it, struct mux_stream, all);

		if (s->x && weigh_stream(s).score >= highest / SHED_RATIO)
			mux_stream_abort(s, END_LIMIT_MEMORY, m->ops->internal_error);
	}
	http_conn_schedule(m->conn);
	return true;
}
