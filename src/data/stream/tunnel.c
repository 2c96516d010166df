#include "data/stream/tunnel.h"

#include "base/bug.h"
#include "data/stream/account.h"
#include "data/stream/mirror.h"
#include "data/stream/streams.h"
#include "net/repair.h"
#include "net/stream.h"
#include "net/transport.h"
#include "tls/client_error.h"

#include <errno.h>

enum {
	COPY_BUDGET = 1 << 20, /* bytes copied per direction before other connections run */
	SPLICE_BUDGET =
		4 << 20, /* the same for splice(): about 1 ms (doc/internals/decisions/015) */
	BULK_BYTES =
		LOOP_SCRATCH_BYTES, /* a read this long starts splicing; a shorter splice stops it */
	LONG_BYTES = 32 << 20,	    /* the rate is checked once per this many bytes */
	FAST_BYTES_PER_MS = 25000,  /* 200 Mbit/s */
};

/* The state of one direction of the tunnel. */
enum flow {
	FLOW_CONTINUE, /* more can be done now */
	FLOW_WAITS,
	FLOW_YIELD,
	FLOW_ENDED,
	FLOW_RESET, /* the sending peer reset its connection */
	FLOW_NO_RESPONSE,
	FLOW_NO_MEMORY,
};

static bool has_unsent(const struct side *in)
{
	return in->piped || in->unsent.buffer != NULL;
}

/* --- unsent data --- */

static void drop_unsent(struct conn *c, struct side *in)
{
	if (in->piped)
		pipes_give(&c->streams->pipes, in->unsent.pipe);
	else if (in->unsent.buffer)
		buffers_put(&c->streams->loop->buffers, in->unsent.buffer, in->unsent.buffer->size);
	in->piped = false;
	in->unsent.buffer = NULL;
}

size_t tunnel_unsent(const struct conn *c, unsigned from)
{
	const struct side *in = &c->side[from];

	if (in->piped)
		return in->unsent.pipe->held;
	return in->unsent.buffer ? in->unsent.buffer->end - in->unsent.buffer->start : 0;
}

void tunnel_release(struct conn *c)
{
	drop_unsent(c, &c->side[CLIENT]);
	drop_unsent(c, &c->side[SERVER]);
}

static bool keep_unsent(struct conn *c, struct side *in, const uint8_t *bytes, size_t n)
{
	size_t size;
	struct unsent *u = buffers_get(&c->streams->loop->buffers, sizeof(*u) + n, &size);

	if (!u)
		return false;
	*u = (struct unsent){.end = (uint32_t)n, .size = (uint32_t)size};
	memcpy(u->bytes, bytes, n);
	in->unsent.buffer = u;
	return true;
}

bool tunnel_hold(struct conn *c, struct span bytes)
{
	return keep_unsent(c, &c->side[CLIENT], bytes.p, bytes.n);
}

/* --- sending --- */

static ssize_t send_to(const struct side *out, const uint8_t *bytes, size_t n)
{
	return out->tls ? tls_send(out->tls, span_of(bytes, n))
			: stream_send(out->watch.fd, bytes, n);
}

static inline void touch(struct conn *c)
{
	c->active_ms = (uint32_t)(mono_diff_us(c->started, loop_now(c->streams->loop)) / 1000);
}

/* Handles a failed send to `out`. Further input from `in` is discarded. `out` is still read to its end
 * and then counts as reset, unless EPIPE shows that it had closed cleanly first. */
static enum flow send_failed(struct conn *c, struct side *in, struct side *out, int error)
{
	drop_unsent(c, in);
	in->discards = true;
	in->readable = true;
	if (!out->eof) {
		out->broken = error != EPIPE;
		out->readable = true;
	}
	return FLOW_CONTINUE;
}

/* Waits until a full socket becomes writable. Pauses read events of the opposite socket meanwhile, to
 * avoid useless wakeups (doc/internals/decisions/017). */
static enum flow wait_for_room(struct conn *c, unsigned to)
{
	struct side *in = &c->side[!to];

	c->side[to].blocked = true;
	poller_mute(c->streams->loop->poller, &in->watch);
	in->paused = true;
	return conn_watch(c, to, true) ? FLOW_WAITS : FLOW_NO_MEMORY;
}

static enum flow wait_for_bytes(struct conn *c, unsigned from)
{
	struct side *in = &c->side[from];

	if (!in->paused)
		return FLOW_WAITS;
	in->paused = false;
	return conn_watch(c, from, false) ? FLOW_WAITS : FLOW_NO_MEMORY;
}

/* Sets TCP_NODELAY before the first relayed send. Otherwise Nagle's algorithm would delay the data
 * until the ClientHello is acknowledged. */
static void before_send(struct conn *c, unsigned to)
{
	if (c->side[to].nodelay)
		return;
	stream_set_nodelay(conn_fd(c, to));
	c->side[to].nodelay = true;
}

static ssize_t send_held(struct conn *c, struct side *in, unsigned to)
{
	struct unsent *u = in->unsent.buffer;
	ssize_t n;

	if (in->piped)
		return pipe_drain(in->unsent.pipe, conn_fd(c, to));
	n = send_to(&c->side[to], u->bytes + u->start, u->end - u->start);
	if (n > 0)
		u->start += (uint32_t)n;
	return n;
}

static bool is_drained(const struct side *in)
{
	return in->piped ? in->unsent.pipe->held == 0
			 : in->unsent.buffer->start == in->unsent.buffer->end;
}

static enum flow drain(struct conn *c, unsigned from)
{
	struct side *in = &c->side[from], *out = &c->side[!from];
	ssize_t n;

	if (out->blocked)
		return FLOW_WAITS;
	before_send(c, !from);
	n = send_held(c, in, !from);
	if (n == -EAGAIN)
		return wait_for_room(c, !from);
	if (n < 0)
		return send_failed(c, in, out, (int)-n);
	touch(c);
	if (is_drained(in))
		drop_unsent(c, in);
	return FLOW_CONTINUE; /* send again: only -EAGAIN guarantees a later write event */
}

bool tunnel_finds_room(struct conn *c)
{
	bool found = false;

	for (unsigned from = 0; from < SIDES; from++) {
		struct side *out = &c->side[!from];

		if (!out->blocked || !has_unsent(&c->side[from]))
			continue;
		out->blocked = false;
		found |= drain(c, from) == FLOW_CONTINUE;
	}
	return found;
}

/* --- reading --- */

/* Keeps the kernel from queueing megabytes for a receiver that has paused. A long and fast transfer
 * gets the kernel's sizes back, because short queues would make its splices short and costly. */
static void size_queues(struct conn *c, unsigned from, size_t n)
{
	struct side *in = &c->side[from];

	if (c->mirror.is_bounded)
		return;
	if (!in->is_bulk) {
		in->is_bulk = true;
		c->socket_class = SOCKET_SINGLE_USE; /* its next server may be distant */
		if (from == SERVER || !congestion_is_distant(&c->mirror.congestion))
			transport_limit_unread(conn_fd(c, from));
		stream_limit_unsent(conn_fd(c, !from), TRANSPORT_BULK_BYTES);
	} else if (in->bytes % LONG_BYTES < n && in->splices &&
		   in->bytes >= conn_age_ms(c) * FAST_BYTES_PER_MS) {
		repair_limit_input(conn_fd(c, from), 0);
		repair_limit_output(conn_fd(c, !from), 0);
	}
}

/* Counts received bytes. The first byte from either side rules out a retry on another server. */
static inline void note_received(struct conn *c, unsigned from, size_t n)
{
	touch(c);
	if (from == SERVER && c->side[SERVER].bytes == 0)
		account_first_byte(c);
	account_bytes(c, from, n);
	if (from == SERVER && congestion_is_watched(&c->mirror.congestion))
		congestion_note_sent(&c->mirror.congestion, conn_fd(c, CLIENT), n);
	if (c->mirror.is_bounded && c->side[from].bytes >= MIRROR_BOUND_MIN)
		mirror_bound(c, from);
	/* One large read already counts, because the first splice would enlarge the buffer. */
	if (n >= BULK_BYTES || c->side[from].bytes >= TRANSPORT_BULK_BYTES)
		size_queues(c, from, n);
	if (c->hello)
		hello_drop(&c->streams->loop->buffers, &c->hello);
}

static inline __attribute__((always_inline)) enum flow forward_scratch(
	struct conn *c, unsigned from, size_t n)
{
	struct loop *loop = c->streams->loop;
	struct side *in = &c->side[from];
	ssize_t sent = 0;

	if (in->discards)
		return FLOW_CONTINUE;
	note_received(c, from, n);
	if (!c->side[!from].blocked) {
		before_send(c, !from);
		sent = send_to(&c->side[!from], loop->scratch, n);
		if (sent == -EAGAIN)
			sent = 0;
		if (sent < 0)
			return send_failed(c, in, &c->side[!from], (int)-sent);
	}
	if ((size_t)sent == n)
		return FLOW_CONTINUE;
	if (!keep_unsent(c, in, loop->scratch + sent, n - (size_t)sent))
		return FLOW_NO_MEMORY;
	if (sent > 0 && c->side[!from].tls)
		return FLOW_CONTINUE; /* a TLS send stops after one record */
	return wait_for_room(c, !from);
}

/* Handles a read that returned 0 or a negative errno. */
static enum flow no_data(struct conn *c, unsigned from, ssize_t n)
{
	struct side *in = &c->side[from];

	/* A server that closes before its first byte has not served the client, so another one may. */
	if (n != -EAGAIN && from == SERVER && c->hello && !c->side[CLIENT].eof)
		return FLOW_NO_RESPONSE;
	in->readable = false;
	if (n < 0)
		return n == -EAGAIN ? FLOW_CONTINUE : FLOW_RESET;
	in->eof = true;
	return FLOW_CONTINUE;
}

static inline __attribute__((always_inline)) enum flow copy(
	struct conn *c, unsigned from, size_t *moved)
{
	struct side *in = &c->side[from];
	ssize_t n = stream_recv(conn_fd(c, from), c->streams->loop->scratch, LOOP_SCRATCH_BYTES);

	if (n <= 0)
		return no_data(c, from, n);
	if (n == LOOP_SCRATCH_BYTES) {
		in->splices = !in->discards && !c->side[!from].tls;
	} else if (!in->failed) {
		/* A short read emptied the socket. A FIN that was reported before the read is therefore
		 * next. */
		in->readable = false;
		in->eof = in->ended;
	}
	*moved += (size_t)n;
	return forward_scratch(c, from, (size_t)n);
}

/* Reads and forwards TLS data. If the read must write first, the side stays readable and the next write
 * event resumes it. */
static enum flow decrypt(struct conn *c, unsigned from, size_t *moved)
{
	struct side *in = &c->side[from];
	ssize_t n;

	if (tls_must_write_first(in->tls))
		return FLOW_WAITS;
	n = tls_recv(in->tls, c->streams->loop->scratch, LOOP_SCRATCH_BYTES);
	if (n == -EAGAIN && tls_wants_room(in->tls)) {
		in->blocked = true;
		return conn_watch(c, from, true) ? FLOW_WAITS : FLOW_NO_MEMORY;
	}
	if (n == -TLS_ERROR_CLIENT_CERTIFICATE) { /* TLS 1.3 reports this after the handshake */
		connector_report_failure(
			c->streams->dispatcher->connector, c->assigned.server_id, (int)-n);
		c->reason = END_SERVER_TLS;
	}
	if (n <= 0)
		return no_data(c, from, n);
	in->readable = in->ended || in->failed || !tls_is_empty(in->tls);
	*moved += LOOP_SCRATCH_BYTES; /* short records must not starve other connections */
	return forward_scratch(c, from, (size_t)n);
}

/* Splices input into a pipe. The side stays readable until -EAGAIN, because a short splice may only
 * mean that the pipe ran out of slots. */
static enum flow splice_in(struct conn *c, unsigned from, size_t *moved)
{
	struct side *in = &c->side[from];
	struct pipe *pipe = pipes_take(&c->streams->pipes, loop_now(c->streams->loop));
	ssize_t n;

	in->splices = pipe != NULL;
	if (!pipe)
		return copy(c, from, moved);
	n = pipe_fill(pipe, conn_fd(c, from),
		c->mirror.is_bounded ? mirror_read_limit(c, from) : PIPE_BYTES);
	if (n > 0) {
		in->splices = n >= BULK_BYTES;
		in->unsent.pipe = pipe;
		in->piped = true;
		*moved += (size_t)n;
		counter_add(&c->streams->loop->counters->spliced_bytes, (uint64_t)n);
		note_received(c, from, (size_t)n);
		return FLOW_CONTINUE;
	}
	pipes_give(&c->streams->pipes, pipe);
	return no_data(c, from, n);
}

/* --- one direction --- */

/* Sends close_notify, without which the peer would see a truncated stream. Returns false if the socket
 * is full. */
static bool send_close_notify(struct side *out)
{
	errno = 0;
	tls_end(out->tls);
	return errno != EAGAIN || !tls_wants_room(out->tls);
}

static enum flow end_flow(struct conn *c, unsigned from)
{
	struct side *in = &c->side[from], *out = &c->side[!from];

	if (in->broken)
		return FLOW_RESET;
	if (in->passed)
		return FLOW_ENDED;
	if (out->tls && !in->discards) {
		if (out->blocked)
			return FLOW_WAITS;
		if (!send_close_notify(out))
			return wait_for_room(c, !from);
	}
	in->passed = true;
	touch(c); /* starts the half_close timeout */
	if (out->passed || in->discards)
		return FLOW_ENDED; /* both directions are done, and close() will send the FIN */
	c->reason = from == CLIENT ? END_CLIENT_CLOSED : END_SERVER_CLOSED;
	stream_end(conn_fd(c, !from));
	return FLOW_ENDED;
}

static enum flow advance_flow(struct conn *c, unsigned from)
{
	struct side *in = &c->side[from];
	enum flow flow = FLOW_CONTINUE;
	size_t moved = 0;

	while (flow == FLOW_CONTINUE) {
		if (has_unsent(in))
			flow = drain(c, from);
		else if (in->eof)
			flow = end_flow(c, from);
		else if (!in->readable)
			flow = wait_for_bytes(c, from);
		else if (moved >= (in->splices ? SPLICE_BUDGET : COPY_BUDGET))
			flow = FLOW_YIELD;
		else if (in->tls)
			flow = decrypt(c, from, &moved);
		else if (in->splices && !in->discards)
			flow = splice_in(c, from, &moved);
		else
			flow = copy(c, from, &moved);
	}
	return flow;
}

/* Advances one direction. Most events concern only the other one, so the idle case is checked
 * inline. */
static inline enum flow run_flow(struct conn *c, unsigned from)
{
	const struct side *in = &c->side[from];

	if (!in->readable && !in->eof && !in->paused && !has_unsent(in))
		return FLOW_WAITS;
	return advance_flow(c, from);
}

/* --- both directions --- */

static enum tunnel_state state_of(enum flow to_server, enum flow to_client)
{
	if (to_client == FLOW_RESET)
		return TUNNEL_SERVER_RESET;
	if (to_server == FLOW_RESET)
		return TUNNEL_CLIENT_RESET;
	if (to_server == FLOW_NO_MEMORY || to_client == FLOW_NO_MEMORY)
		return TUNNEL_NO_MEMORY;
	if (to_server == FLOW_ENDED && to_client == FLOW_ENDED)
		return TUNNEL_ENDED;
	if (to_server == FLOW_YIELD || to_client == FLOW_YIELD)
		return TUNNEL_YIELD;
	return TUNNEL_OPEN;
}

/* Tests whether a side's input is being discarded and the side has acknowledged all data sent to it. */
static bool is_orphaned(const struct conn *c, unsigned from)
{
	return c->side[from].discards && c->side[!from].passed &&
	       stream_unacked(conn_fd(c, from)) == 0;
}

/* Relays the server's bytes first, so that the client gets the server's last data before a failed send
 * to the server ends the connection. */
enum tunnel_state tunnel_run(struct conn *c)
{
	bool was_broken = c->side[SERVER].broken;
	enum flow to_client = run_flow(c, SERVER);
	enum flow to_server;

	if (to_client == FLOW_NO_RESPONSE)
		return TUNNEL_NO_RESPONSE;
	to_server = run_flow(c, CLIENT);
	if ((c->side[SERVER].broken && !was_broken) ||
		(c->side[SERVER].tls && to_client == FLOW_WAITS))
		to_client = run_flow(c, SERVER);
	if (is_orphaned(c, SERVER))
		return TUNNEL_CLIENT_RESET;
	if (is_orphaned(c, CLIENT))
		return TUNNEL_ENDED;
	return state_of(to_server, to_client);
}
