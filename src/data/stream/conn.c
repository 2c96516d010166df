#include "data/stream/conn.h"

#include "base/bug.h"
#include "config/handshake.h"
#include "data/io/proxy_header.h"
#include "data/stream/account.h"
#include "data/stream/handshake.h"
#include "data/stream/inspect.h"
#include "data/stream/mirror.h"
#include "data/stream/routing.h"
#include "data/stream/server.h"
#include "data/stream/streams.h"
#include "data/stream/tunnel.h"
#include "net/listener_fd.h"
#include "net/stream.h"
#include "runtime/route.h"
#include "runtime/sockets/sockets.h"

#include <errno.h>

enum {
	LINGER_MS = 1000,  /* time for the client to read a TLS alert and close */
	LINGER_READS = 16, /* reads of discarded client input per event, while lingering */
};

const struct generation *conn_generation(const struct conn *c)
{
	return pins_generation(&c->streams->loop->pins, c->pin);
}

const struct config_backend *conn_backend(const struct conn *c)
{
	return conn_generation(c)->backends[c->assigned.backend];
}

const struct config_listener *conn_config(const struct conn *c)
{
	return conn_generation(c)->listeners[c->listener];
}

static void on_side(struct conn *c, unsigned side, unsigned edges)
{
	struct side *s = &c->side[side];

	if (edges & POLLER_READ)
		s->readable = true;
	if (edges & POLLER_WRITE)
		s->blocked = false;
	if (edges & POLLER_END)
		s->ended = true;
	if (edges & POLLER_ERROR)
		s->failed = true;
	if (s->tls && (edges & (POLLER_READ | POLLER_END | POLLER_ERROR)))
		tls_readable(s->tls, s->ended || s->failed);
	conn_drive(c);
}

static void on_client(struct watch *w, unsigned edges)
{
	on_side(container_of(w, struct conn, side[CLIENT].watch), CLIENT, edges);
}

static void on_server(struct watch *w, unsigned edges)
{
	on_side(container_of(w, struct conn, side[SERVER].watch), SERVER, edges);
}

void conn_set_fd(struct conn *c, unsigned side, int fd)
{
	c->side[side].watch =
		(struct watch){.cb = side == CLIENT ? on_client : on_server, .fd = fd};
}

int conn_take_fd(struct conn *c, unsigned side)
{
	struct side *s = &c->side[side];
	int fd = s->watch.fd;

	poller_forget(c->streams->loop->poller, &s->watch);
	s->watch.fd = -1;
	if (s->tls)
		tls_free(s->tls);
	s->tls = NULL;
	return fd;
}

bool conn_watch(struct conn *c, unsigned side, bool writes)
{
	return poller_watch(c->streams->loop->poller, &c->side[side].watch, writes);
}

uint32_t conn_age_us(const struct conn *c)
{
	uint64_t us = mono_diff_us(c->started, loop_now(c->streams->loop));

	if (us == 0)
		return 1;
	return us < UINT32_MAX ? (uint32_t)us : UINT32_MAX;
}

inline uint64_t conn_age_ms(const struct conn *c)
{
	return mono_diff_us(c->started, loop_now(c->streams->loop)) / 1000;
}

uint64_t conn_total_us(const struct conn *c)
{
	return mono_diff_us(c->started, loop_now(c->streams->loop)) +
	       (uint64_t)c->mirror.earlier_s * 1000000;
}

struct addr conn_local(const struct conn *c)
{
	struct addr local = {.family = AF_UNSPEC};

	if (c->step == STEP_MIRRORED)
		return mirror_local_addr(&c->mirror.slot->end[CLIENT].tuple);
	stream_local(conn_fd(c, CLIENT), &local);
	return local;
}

uint32_t conn_idle_ms(const struct conn *c)
{
	return (uint32_t)conn_age_ms(c) - c->active_ms;
}

uint64_t conn_number(const struct conn *c)
{
	return (uint64_t)c->streams->loop->index << 56 | c->sequence;
}

/* Sets the connection's timer to fire in `ms`. 0 disables it. */
static void set_timer(struct conn *c, uint64_t ms)
{
	loop_set_timer(c->streams->loop, &c->timer,
		ms > 0 ? mono_add_ms(loop_now(c->streams->loop), ms) : MONO_NEVER);
}

/* --- 1. accept --- */

static void on_timer(struct timer *t);

struct conn *conn_new(
	struct streams *streams, uint16_t listener, pin_t pin, const struct addr *client)
{
	struct loop *loop = streams->loop;
	struct conn *c = conn_table_alloc(&streams->conns);

	if (!c)
		return NULL;
	c->streams = streams;
	c->sequence = ++loop->sequence;
	c->pin = pins_add(&loop->pins, pin);
	c->client = *client;
	c->started = loop_now(loop);
	c->listener = listener;
	c->assigned = ASSIGNMENT_NONE;
	c->route = ROUTE_NONE;
	timer_init(&c->timer, on_timer);
	list_init(&c->scheduled);
	c->side[CLIENT].watch.fd = c->side[SERVER].watch.fd = -1;
	return c;
}

void conn_accept(struct streams *streams, struct listener *l, int fd, const struct addr *client)
{
	struct loop *loop = l->loop;
	bool proxied = snapshot_is_proxy(loop_snapshot(loop), l->conf, client);
	uint64_t source = 0;
	enum end_reason refused = END_NONE;
	struct conn *c;

	if (!proxied)
		refused = admission_enter(loop, l->slot, client, &source);
	if (refused != END_NONE) {
		admission_refuse(l, fd, client, refused, source);
		return;
	}
	c = conn_new(streams, l->slot, l->pin, client);
	if (!c) {
		admission_refuse(l, fd, client, END_NO_MEMORY, source);
		return;
	}
	c->wants_proxy = proxied;
	c->source = source;
	c->side[CLIENT].readable =
		true; /* deferred accept usually delivers data: see LISTENER_FD_DEFER_S */
	c->side[CLIENT].nodelay = true; /* inherited from the listening socket */
	conn_set_fd(c, CLIENT, fd);
	counter_add(&l->counters->opened, 1);
	counter_add(&l->counters->requests, 1);
	conn_drive(c);
}

/* --- refusing a client, in any step --- */

/* Tests whether the client has given up. A FIN means that during a TLS handshake, but may be a
 * half-close in other protocols. */
static bool client_has_left(const struct conn *c)
{
	return c->opaque ? c->side[CLIENT].failed : stream_is_over(conn_fd(c, CLIENT));
}

/* Gives the client time to read an alert that was just sent. */
static enum conn_step start_linger(struct conn *c, enum end_reason reason)
{
	if (!conn_watch(c, CLIENT, false))
		return conn_finish(c, reason);
	stream_end(conn_fd(c, CLIENT));
	c->reason = (uint8_t)reason;
	set_timer(c, LINGER_MS);
	return STEP_REFUSED;
}

/* Refuses the client with a TLS alert, unless `alert` is negative. Then waits for the client to close,
 * because closing first could send a reset that discards the alert. */
static enum conn_step refuse(struct conn *c, enum end_reason reason, int alert)
{
	uint8_t record[SNI_ALERT_BYTES];
	ssize_t n;

	account_hello(c);
	if (alert < 0 || c->opaque)
		return conn_finish(c, reason);
	dispatch_dequeue(&c->hello->dispatch);
	sni_alert((enum sni_alert_code)alert, record);
	n = stream_send(conn_fd(c, CLIENT), record, sizeof(record));
	if (n != sizeof(record))
		return conn_finish(c, reason);
	account_bytes(c, SERVER, (size_t)n);
	return start_linger(c, reason);
}

/* --- 2. inspect --- */

/* Starts the hello timeout. With deferred accept, a silent client has already waited in the kernel, so
 * that time is subtracted. */
static void start_hello_timer(struct conn *c)
{
	uint64_t ms = conn_config(c)->timeouts.hello_ms;

	if (timer_is_set(&c->timer) || ms == 0)
		return;
	if (!c->hello && sockets_defer_accept(conn_config(c)))
		ms -= ms / 2 < LISTENER_FD_DEFER_S * 1000 ? ms / 2 : LISTENER_FD_DEFER_S * 1000;
	set_timer(c, ms);
}

static enum conn_step inspect_with(
	struct conn *c, enum inspect_result (*inspect)(struct conn *c, struct inspect_refusal *ret))
{
	struct inspect_refusal refusal;

	switch (inspect(c, &refusal)) {
	case INSPECT_DONE:
		return STEP_ROUTE;
	case INSPECT_REFUSED:
		return refuse(c, refusal.reason, refusal.alert);
	case INSPECT_HOLD:
		set_timer(c, PROXY_HEADER_HOLD_MS);
		break;
	case INSPECT_MORE:
		start_hello_timer(c);
		break;
	}
	return conn_watch(c, CLIENT, false) ? STEP_WAIT : conn_finish(c, END_NO_MEMORY);
}

static enum conn_step conn_inspect(struct conn *c)
{
	return inspect_with(c, inspect_client);
}

/* --- 3. route --- */

static void on_resume(struct dispatch *d)
{
	conn_drive(container_of(d->assigned, struct conn, assigned));
}

/* Selects the backend. Runs before a TLS handshake, to refuse cheaply, and again after it. */
static enum conn_step conn_route(struct conn *c)
{
	uint16_t backend = UINT16_MAX;
	enum end_reason refused = route_conn(c, &backend);

	if (refused != END_NONE)
		return refuse(c, refused,
			refused == END_SOURCE_REFUSED ? SNI_ALERT_ACCESS_DENIED
						      : SNI_ALERT_UNRECOGNIZED_NAME);
	if (conn_config(c)->tls && !c->side[CLIENT].tls)
		return STEP_HANDSHAKE;
	account_hello(c);
	c->assigned.backend = backend;
	c->hello->dispatch = (struct dispatch){.dispatcher = c->streams->dispatcher,
		.assigned = &c->assigned,
		.resume = on_resume};
	account_backend_opened(c);
	return STEP_CHOOSE;
}

static enum conn_step conn_handshake(struct conn *c)
{
	enum end_reason reason;
	enum tls_state state = handshake_client(c, &reason);

	if (state == TLS_DONE)
		return STEP_ROUTE;
	if (state == TLS_FAILED) {
		c->side[CLIENT].readable = true;
		return start_linger(c, reason);
	}
	start_hello_timer(c);
	return conn_watch(c, CLIENT, state == TLS_WANTS_WRITE) ? STEP_WAIT
							       : conn_finish(c, END_NO_MEMORY);
}

/* --- 4. connect --- */

static bool closed_without_data(const struct conn *c)
{
	const struct side *client = &c->side[CLIENT];

	if (!client->ended || client->bytes > 0)
		return false;
	return client->tls ? tls_peek(client->tls) <= 0 : stream_is_over(conn_fd(c, CLIENT));
}

/* Queues the connection, and watches the client so that a close frees the queue entry. */
static enum conn_step wait_in_queue(struct conn *c)
{
	bool was_queued = c->hello->dispatch.is_queued;

	if (client_has_left(c) || closed_without_data(c))
		return conn_finish(c, END_CLIENT_CLOSED);
	if (c->side[CLIENT].ended)
		dispatch_note_close(&c->hello->dispatch);
	if (!dispatch_enqueue(&c->hello->dispatch, conn_backend(c), &c->client))
		return refuse(c, END_QUEUE_FULL, SNI_ALERT_INTERNAL_ERROR);
	if (!was_queued)
		set_timer(
			c, dispatch_queue_ms(conn_backend(c), conn_config(c)->timeouts.connect_ms));
	return conn_watch(c, CLIENT, false) ? STEP_WAIT : conn_finish(c, END_NO_MEMORY);
}

/* Routes the connection again. A reload removed its backend or changed its route before a server had
 * accepted it. */
static enum conn_step reroute(struct conn *c)
{
	struct loop *loop = c->streams->loop;

	if (!generation_listener(loop_newest(loop), c->listener))
		return refuse(c, END_NO_SERVER, SNI_ALERT_INTERNAL_ERROR);
	dispatch_dequeue(&c->hello->dispatch);
	loop_stop_timer(loop, &c->timer);
	account_backend_left(c);
	c->assigned.backend = UINT16_MAX;
	c->assigned.server_id = UINT32_MAX;
	c->hello->head = 0;
	return STEP_ROUTE;
}

static enum conn_step conn_choose(struct conn *c)
{
	switch (upstream_choose(c)) {
	case UPSTREAM_CHOSEN:
		return STEP_CONNECT;
	case UPSTREAM_FULL:
		return wait_in_queue(c);
	case UPSTREAM_TRIED_ALL:
		set_timer(c, dispatch_backoff_ms(conn_config(c)->timeouts.connect_ms));
		return STEP_BACKOFF;
	case UPSTREAM_GONE:
		return reroute(c);
	case UPSTREAM_NONE:
		break;
	}
	return refuse(c, END_NO_SERVER, SNI_ALERT_INTERNAL_ERROR);
}

/* Waits for the timer: on the packet path, or after every server has failed, because a server may be
 * restarting. */
static enum conn_step conn_wait(struct conn *c)
{
	(void)c;
	return STEP_WAIT;
}

/* Retries on another server after a failed attempt. Skips the retry if the client has left. */
static enum conn_step try_again(struct conn *c, enum end_reason reason)
{
	loop_stop_timer(c->streams->loop, &c->timer);
	if (!dispatch_can_retry(&c->hello->dispatch, conn_backend(c)))
		return refuse(c, reason, SNI_ALERT_INTERNAL_ERROR);
	if (client_has_left(c))
		return conn_finish(c, END_CLIENT_CLOSED);
	c->assigned.retries++;
	return STEP_CHOOSE;
}

static enum conn_step connect_failed(struct conn *c, int error)
{
	upstream_failed(c, error);
	return try_again(c, dispatch_failure_reason(error));
}

static enum conn_step begin_connect(struct conn *c)
{
	int error = upstream_connect(c);

	if (!dispatch_commit(&c->hello->dispatch, error)) {
		c->step = STEP_CHOOSE;
		return wait_in_queue(c);
	}
	loop_stop_timer(c->streams->loop, &c->timer);
	return error == 0 ? STEP_CONNECT : connect_failed(c, error);
}

/* Rules out retries unless the client has sent only a ClientHello: early data and other protocols must
 * not be replayed. The tunnel takes over any unsent bytes. Returns false if out of memory. */
static bool commit_to_server(struct conn *c)
{
	struct span rest = hello_unsent(c->hello);

	if (!c->opaque && !c->side[SERVER].tls && c->hello->len == c->hello->raw_len)
		return true;
	if (rest.n > 0 && !tunnel_hold(c, rest))
		return false;
	hello_drop(&c->streams->loop->buffers, &c->hello);
	return true;
}

/* Connects and sends the ClientHello. Sends without waiting for an event, because a connect to a nearby
 * server may already be complete. */
static enum conn_step conn_connect(struct conn *c)
{
	int error;

	if (!conn_migrate(c)) {
		upstream_leave(c);
		return reroute(c);
	}
	if (conn_fd(c, SERVER) < 0) {
		enum conn_step next = begin_connect(c);

		if (next != STEP_CONNECT)
			return next;
	}
	error = upstream_send_hello(c);
	if (error == EAGAIN) {
		if (!timer_is_set(&c->timer))
			set_timer(c, conn_config(c)->timeouts.connect_ms);
		return conn_watch(c, SERVER, true) ? STEP_WAIT : conn_finish(c, END_NO_MEMORY);
	}
	if (error != 0)
		return connect_failed(c, error);
	loop_stop_timer(c->streams->loop, &c->timer);
	account_server_opened(c);
	if (!commit_to_server(c) || !conn_watch(c, SERVER, false) || !conn_watch(c, CLIENT, false))
		return conn_finish(c, END_NO_MEMORY);
	c->active_ms = (uint32_t)conn_age_ms(c);
	if (c->mirror.obstacle != MIRROR_NO_OBSTACLE)
		mirror_schedule(c);
	return STEP_PUMP;
}

/* --- 5. pump --- */

static bool is_half_closed(const struct conn *c)
{
	return c->side[CLIENT].eof || c->side[SERVER].eof;
}

static inline struct mono idle_deadline(const struct conn *c)
{
	const struct config_listener_timeouts *t = &conn_config(c)->timeouts;
	uint64_t ms = is_half_closed(c) ? t->half_close_ms : t->idle_ms, age = conn_age_ms(c);
	uint32_t idle = (uint32_t)age - c->active_ms;

	return ms > 0 ? mono_add_ms(c->started, age - idle + ms) : MONO_NEVER;
}

/* Arms the idle timer. Traffic does not move the timer: it fires at or before the deadline, and
 * pump_timeout() then checks the deadline again. */
void conn_arm_timer(struct conn *c)
{
	struct mono due = idle_deadline(c);

	if (c->mirror.due.us != 0 && c->mirror.due.us < due.us)
		due = c->mirror.due;
	if (!timer_is_set(&c->timer) || due.us < c->timer.wheel.deadline.us)
		loop_set_timer(c->streams->loop, &c->timer, due);
}

/* Retries after a server accepted the ClientHello and closed without responding. Unlike a failed
 * connect, this does not count against the server's health (doc/internals/decisions/004). */
static enum conn_step retry_unanswered(struct conn *c)
{
	if (client_has_left(c))
		return conn_finish(c, END_CLIENT_CLOSED);
	upstream_failed(c, ECONNRESET);
	return try_again(c, END_CONNECT_FAILED);
}

static enum conn_step conn_pump(struct conn *c)
{
	if (c->mirror.slot || c->mirror.obstacle == MIRROR_BUSY)
		mirror_on_event(c);
	switch (tunnel_run(c)) {
	case TUNNEL_YIELD:
		if (list_is_empty(&c->scheduled))
			list_add_tail(&c->streams->run_queue, &c->scheduled);
		break;
	case TUNNEL_ENDED:
		return conn_finish(c, (enum end_reason)c->reason);
	case TUNNEL_CLIENT_RESET:
		return conn_finish(c, END_CLIENT_RESET);
	case TUNNEL_SERVER_RESET:
		return conn_finish(
			c, c->reason == END_SERVER_TLS ? END_SERVER_TLS : END_SERVER_RESET);
	case TUNNEL_NO_RESPONSE:
		return retry_unanswered(c);
	case TUNNEL_NO_MEMORY:
		return conn_finish(c, END_NO_MEMORY);
	case TUNNEL_OPEN:
		break;
	}
	conn_arm_timer(c);
	return STEP_WAIT;
}

static void pump_timeout(struct conn *c)
{
	struct mono now = loop_now(c->streams->loop);

	if (c->step == STEP_PUMP && c->mirror.due.us != 0 && mono_reached(now, c->mirror.due))
		mirror_step(c);
	if (c->step == STEP_MIRRORED && !mirrored_poll(c))
		return;
	if (!mono_reached(now, idle_deadline(c))) {
		conn_arm_timer(c);
	} else if (tunnel_finds_room(c)) {
		conn_drive(c);
	} else {
		conn_finish(c, is_half_closed(c) ? END_HALF_CLOSE_TIMEOUT : END_IDLE_TIMEOUT);
	}
}

/* --- 6. linger: wait for the close after a TLS alert --- */

static enum conn_step conn_linger(struct conn *c)
{
	struct side *client = &c->side[CLIENT];

	for (unsigned n = 0; client->readable && n < LINGER_READS; n++) {
		ssize_t got = stream_recv(
			conn_fd(c, CLIENT), c->streams->loop->scratch, LOOP_SCRATCH_BYTES);

		if (got == -EAGAIN)
			client->readable = false;
		else if (got <= 0)
			return conn_finish(c, (enum end_reason)c->reason);
	}
	return client->readable ? conn_finish(c, (enum end_reason)c->reason) : STEP_WAIT;
}

/* --- 7. finish --- */

/* Keeps the server socket for reuse if the client closed first, its FIN was forwarded, and the server
 * closed too. If either side was discarding input, the server may have closed first and our FIN may be
 * unsent. */
static bool keep_spare(struct conn *c)
{
	const struct side *client = &c->side[CLIENT];
	struct side *server = &c->side[SERVER];

	if (c->reason != END_CLIENT_CLOSED || !client->passed || client->discards || !server->eof ||
		server->failed || server->broken || server->discards || server->tls)
		return false;
	return connector_recycle(
		c->streams->dispatcher->connector, &server->watch, c->socket_class);
}

/* Closes one socket. Forwards the other side's reset only if all sent data is acknowledged, because a
 * reset discards the rest. Always resets if the VIP has moved, since nothing more can be delivered,
 * and for limits.memory, to free the socket's buffers too. */
static void close_side(struct conn *c, unsigned side, enum end_reason reason)
{
	bool reset = reason == (side == SERVER ? END_CLIENT_RESET : END_SERVER_RESET);
	int fd = conn_take_fd(c, side);

	if (fd < 0)
		return;
	if (reason == END_VIP_MOVED || reason == END_LIMIT_MEMORY ||
		(reset && stream_unacked(fd) == 0))
		stream_reset(fd);
	else
		stream_close(fd);
}

void conn_free(struct conn *c)
{
	struct loop *loop = c->streams->loop;

	if (c->mirror.is_counted)
		mirror_uncount(c);
	if (c->hello) {
		dispatch_dequeue(&c->hello->dispatch);
		hello_drop(&loop->buffers, &c->hello);
	}
	tunnel_release(c);
	name_table_put(&c->streams->names, c->names);
	loop_stop_timer(loop, &c->timer);
	list_del(&c->scheduled);
	assignment_release(&c->assigned, loop);
	admission_leave(loop, c->source);
	load_leave(loop->load);
	pins_drop(&loop->pins, c->pin);
	loop->some_ended = true;
	conn_table_free(&c->streams->conns, c);
}

enum conn_step conn_finish(struct conn *c, enum end_reason reason)
{
	BUG_ON(c->step == STEP_FREE);
	if (c->step == STEP_INSPECT)
		account_hello(c);
	if (c->step == STEP_MIRRORED)
		mirrored_count(c);
	account_end(c, reason);
	if (c->step == STEP_MIRRORED)
		mirrored_end(c);
	else if (c->mirror.slot)
		mirror_cancel(c);
	if (!keep_spare(c))
		close_side(c, SERVER, reason);
	close_side(c, CLIENT, reason);
	conn_free(c);
	return STEP_GONE;
}

/* --- the driver --- */

static const struct conn_step_info {
	enum conn_step (*run)(struct conn *c);
	const char *name; /* the state in `show sess` */
} steps[] = {
	[STEP_INSPECT] = {conn_inspect, "hello"},
	[STEP_ROUTE] = {conn_route, "route"},
	[STEP_HANDSHAKE] = {conn_handshake, "tls"},
	[STEP_CHOOSE] = {conn_choose, "queue"},
	[STEP_BACKOFF] = {conn_wait, "retry"},
	[STEP_CONNECT] = {conn_connect, "connect"},
	[STEP_PUMP] = {conn_pump, "pump"},
	[STEP_MIRRORED] = {conn_wait, "mirrored"},
	[STEP_REFUSED] = {conn_linger, "refused"},
};

static void run_steps(struct conn *c, enum conn_step next)
{
	while (next != STEP_WAIT && next != STEP_GONE) {
		c->step = next;
		next = steps[next].run(c);
	}
}

void conn_drive(struct conn *c)
{
	run_steps(c, c->step);
}

bool conn_redispatch(struct conn *c)
{
	bool is_waiting = c->step == STEP_CONNECT || (c->step == STEP_PUMP && c->hello);

	if (!is_waiting || c->side[CLIENT].eof || client_has_left(c))
		return false;
	upstream_failed(c, ECONNRESET);
	loop_stop_timer(c->streams->loop, &c->timer);
	run_steps(c, STEP_CHOOSE);
	return true;
}

/* Gives a server that has accepted the connection more time for its TLS handshake. */
static void connect_timeout(struct conn *c)
{
	const struct tls *tls = c->side[SERVER].tls;
	struct mono due = mono_add_ms(c->hello->since, CONFIG_HANDSHAKE_MS);
	struct loop *loop = c->streams->loop;

	if (tls && !conn_config(c)->timeouts.has_connect && tls_connect_awaits_server(tls) &&
		!mono_reached(loop_now(loop), due))
		loop_set_timer(loop, &c->timer, due);
	else
		run_steps(c, connect_failed(c, connector_timeout_error(c->hello->awaits_socket)));
}

static void on_timer(struct timer *t)
{
	struct conn *c = container_of(t, struct conn, timer);

	switch ((enum conn_step)c->step) {
	case STEP_INSPECT:
		run_steps(c, inspect_with(c, inspect_timed_out));
		break;
	case STEP_HANDSHAKE:
		conn_finish(c, END_TLS_TIMEOUT);
		break;
	case STEP_CHOOSE:
		run_steps(c, refuse(c, dispatch_time_out(&c->hello->dispatch),
				     SNI_ALERT_INTERNAL_ERROR));
		break;
	case STEP_BACKOFF:
		balancer_forget_tries(&c->hello->dispatch.choice);
		run_steps(c, client_has_left(c) ? conn_finish(c, END_CLIENT_CLOSED) : STEP_CHOOSE);
		break;
	case STEP_CONNECT:
		connect_timeout(c);
		break;
	case STEP_PUMP:
	case STEP_MIRRORED:
		pump_timeout(c);
		break;
	case STEP_REFUSED:
		conn_finish(c, (enum end_reason)c->reason);
		break;
	default:
		BUG_ON(true);
	}
}

const char *conn_state(const struct conn *c)
{
	return steps[c->step].name;
}
