#include "data/worker/shedding.h"

#include "base/array.h"
#include "data/middleware/compress/copies.h"
#include "data/mux/holding.h"
#include "data/proxy/holding.h"
#include "data/proxy/http2_upstream.h"
#include "data/proxy/pool.h"
#include "data/stream/holding.h"
#include "data/worker/internal.h"
#include "net/transport.h"

#include <sys/param.h>

enum {
	/* Scores rise with time, so a worker sheds again after AGAIN_MS while memory is tight. It
	 * waits longer if shedding would otherwise take over 1/TIME_SHARE of its time. */
	AGAIN_MS = 250,
	TIME_SHARE = 20,
	RECENT_PERCENT = 85, /* from here, recently used and server connections are closed too */
	/* For this long, an idle client may be about to send its next request, or its first one. */
	RECENT_MS = 1000,
	RECENT_UNUSED_MS = 4000,
	JUMP_STEPS = 4, /* growth between two calls of shed() that counts as sudden */
	LARGE_BYTES = 256 << 10,
};

/* Small and large holders each have a reserve, within which none of them is ended. A burst of large
 * holders therefore does not end slow handshakes. */
enum holder_size { HOLDER_SMALL, HOLDER_LARGE, HOLDER_SIZES };

/* A holder is a client connection with an estimate of the memory that it holds. Either `http` or
 * `stream` is set. */
struct holder {
	struct holding holding;
	struct http_conn *http;
	struct conn *stream;
};

struct survey {
	uint64_t cutoff;
	uint64_t bytes[HOLDER_SIZES]; /* of all the worker's connections */
	struct holder *holders;	      /* the holders that reach the cutoff */
	size_t n, room;
};

static enum holder_size size_of(const struct holder *h)
{
	return h->holding.bytes < LARGE_BYTES ? HOLDER_SMALL : HOLDER_LARGE;
}

/* Adds a holder to the totals, and lists it if its score reaches the cutoff. If the list cannot
 * grow, the holder is left for the next survey. */
static void note(struct survey *s, struct holder h)
{
	s->bytes[size_of(&h)] += h.holding.bytes;
	if (h.holding.bytes > 0 && h.holding.score >= s->cutoff &&
		ARRAY_RESERVE(s->holders, s->room, s->n + 1))
		s->holders[s->n++] = h;
}

static bool note_stream(struct conn *c, void *survey)
{
	note(survey, (struct holder){conn_weigh(c), .stream = c});
	return true;
}

static int by_falling_score(const void *a, const void *b)
{
	uint64_t x = ((const struct holder *)a)->holding.score;
	uint64_t y = ((const struct holder *)b)->holding.score;

	return (x < y) - (x > y);
}

static void sort_holders(struct survey *s)
{
	if (s->n > 0)
		qsort(s->holders, s->n, sizeof(*s->holders), by_falling_score);
}

static struct holding weigh(const struct http_conn *c)
{
	return c->mux ? c->ops->weigh(c) : http_weigh_conn(c);
}

static bool is_idle(const struct http_conn *c)
{
	if (c->mux)
		return list_is_empty(&c->mux->all) && !c->link.blocked;
	return c->step == HTTP_STEP_HEAD && !c->exchange && !c->in;
}

/* Tests for a slow client that only looks stalled. The kernel reports writability when a third of
 * the socket's buffer is free, which can take seconds. */
static bool is_reading(const struct holder *h, uint64_t cutoff)
{
	bool is_blocked = h->http ? h->http->link.blocked : h->stream->side[CLIENT].blocked;
	int fd = h->http ? h->http->link.watch.fd : conn_fd(h->stream, CLIENT);

	return is_blocked &&
	       holding_of(h->holding.bytes, transport_silent_ms(fd), HOLDING_STALLED).score <
		       cutoff;
}

/* Ends a connection or its largest stalled streams, and returns the bytes freed. */
static uint64_t end_holder(const struct holder *h)
{
	struct http_conn *c = h->http;

	if (c && c->mux && mux_shed(c->mux, h->holding.score)) {
		uint64_t left = c->ops->weigh(c).bytes;

		return h->holding.bytes - MIN(left, h->holding.bytes);
	}
	if (c)
		http_conn_finish(c, END_LIMIT_MEMORY);
	else
		conn_finish(h->stream, END_LIMIT_MEMORY);
	return h->holding.bytes;
}

static uint64_t reserved_bytes(const struct loop *loop)
{
	return loop->memory.limit / MEMORY_RESERVED_SHARE / loop->config->workers;
}

/* Closes idle client connections, oldest first, until memory is no longer tight. Lowers the estimate
 * in *used, and returns their number. */
static size_t close_idle(struct worker *w, uint64_t *used)
{
	uint64_t limit = w->loop.memory.limit;
	struct survey s = {0};
	size_t closed = 0;

	list_for_each (it, &w->http->conns) {
		struct http_conn *c = container_of(it, struct http_conn, open);
		struct mono since = c->requests > 0 ? c->active : c->started;
		uint64_t idle_ms = mono_diff_us(since, loop_now(&w->loop)) / 1000;

		if (is_idle(c)) /* the idle time serves as the score, so the oldest sorts first */
			note(&s, (struct holder){{weigh(c).bytes, idle_ms}, .http = c});
	}
	sort_holders(&s);
	for (size_t i = 0; i < s.n && *used >= memory_limit_percent(limit, MEMORY_TIGHT_PERCENT);
		i++) {
		const struct holder *h = &s.holders[i];
		struct http_conn *c = h->http;
		bool is_recent =
			h->holding.score < (c->requests > 0 ? RECENT_MS : RECENT_UNUSED_MS);

		/* A close can cross the client's next request. A recently used connection is
		 * therefore closed only under more pressure, and only while idle connections hold
		 * much memory. */
		if (is_recent && (*used < memory_limit_percent(limit, RECENT_PERCENT) ||
					 s.bytes[size_of(h)] <= reserved_bytes(&w->loop) / 2))
			continue;
		/* A request has just arrived, or the last response is still on its way. */
		if (link_is_open(&c->link) &&
			(link_has_unread(&c->link) || link_unacked(&c->link) > 0))
			continue;
		c->is_shed_idle = true;
		http_conn_finish(c, END_LIMIT_MEMORY);
		closed++;
		s.bytes[size_of(h)] -= h->holding.bytes;
		/* The other workers close about as much. Without that factor, each worker would try
		 * to free the whole excess alone. */
		*used -= MIN(h->holding.bytes * w->loop.config->workers, *used);
	}
	free(s.holders);
	return closed;
}

/* Ends client connections to free memory, and returns their number. A connection's score is the
 * bytes that it holds times its milliseconds without progress. The cutoff is the lowest score that
 * is ended, and depends on how near the process is to the limit. Connections are ended from the
 * highest score down. Each one frees memory and so raises the cutoff, which spares those that no
 * longer need to go. */
static size_t end_holders(struct worker *w)
{
	struct memory_watch *m = &w->loop.memory;
	uint64_t reserved = reserved_bytes(&w->loop), used = m->used;
	/* Idle connections go first. They are small, so by score they would outlast waiting
	 * requests. */
	size_t ended = close_idle(w, &used);
	struct survey s = {.cutoff = memory_limit_cutoff(used, m->limit)};

	conn_table_each(&w->streams.conns, note_stream, &s);
	list_for_each (it, &w->http->conns) {
		struct http_conn *c = container_of(it, struct http_conn, open);

		note(&s, (struct holder){weigh(c), .http = c});
	}
	sort_holders(&s);
	for (size_t i = 0; i < s.n && s.holders[i].holding.score >= s.cutoff; i++) {
		const struct holder *h = &s.holders[i];
		uint64_t freed;

		if (s.bytes[size_of(h)] <= reserved || is_reading(h, s.cutoff))
			continue;
		freed = end_holder(h);
		ended++;
		s.bytes[size_of(h)] -= freed;
		used -= MIN(freed, used);
		s.cutoff = memory_limit_cutoff(used, m->limit);
	}
	free(s.holders);
	/* New clients start as small holders, and are admitted while those are within their
	 * reserve. Otherwise a large configuration or a fragmented heap would lock all clients
	 * out. */
	m->is_full = s.bytes[HOLDER_SMALL] > reserved &&
		     used >= memory_limit_percent(m->limit, MEMORY_FULL_PERCENT);
	return ended;
}

/* Returns unused memory to the system, and measures again. */
static void release_unused(struct worker *w)
{
	copies_clear(w->copies);
	frontend_trim(w->http);
	buffers_trim_all(&w->loop.buffers);
	memory_limit_trim(&w->loop.load->memory);
	memory_watch_measure(&w->loop);
}

static void shed(struct loop *loop)
{
	struct worker *w = container_of(loop, struct worker, loop);
	struct memory_watch *m = &loop->memory;
	bool has_grown = m->wants_shed;
	struct mono began = mono_now();
	uint64_t rest_ms;
	size_t ended = 0;

	/* When memory has just become tight, or has grown suddenly, unused pages may be the cause.
	 * They are released first, so that no client is ended for them. */
	if (m->used >= m->shed_at + JUMP_STEPS * memory_watch_step(m))
		release_unused(w);
	if (m->used >= memory_limit_percent(m->limit, RECENT_PERCENT)) {
		http_pool_drop(w->proxy, UINT32_MAX);
		http2_upstream_drop_idle(w->proxy);
	}
	if (m->is_tight) {
		ended = end_holders(w);
		release_unused(w);
	}
	m->shed_at = m->used + memory_watch_step(m);
	m->wants_shed = false;
	/* The control thread logs the lost clients, and wakes the other workers. An idle worker
	 * does not measure the process, but may hold more memory than this one. */
	if (has_grown || ended > 0 || m->n_refused > 0) {
		struct worker_event *r = worker_event_new(WORKER_EVENT_MEMORY_TIGHT, loop->index);

		if (r)
			r->n = ended + m->n_refused;
		m->n_refused = 0;
		loop_send_event(loop, r);
	}
	rest_ms = MAX(AGAIN_MS, TIME_SHARE * mono_diff_us(began, mono_now()) / 1000);
	loop_set_timer(
		loop, &w->shed, m->is_tight ? mono_add_ms(loop_now(loop), rest_ms) : MONO_NEVER);
}

static void on_timer(struct timer *t)
{
	struct loop *loop = &container_of(t, struct worker, shed)->loop;

	memory_watch_measure(loop);
	shed(loop);
}

void shedding_init(struct worker *w)
{
	w->loop.memory.shed = shed;
	timer_init(&w->shed, on_timer);
}
