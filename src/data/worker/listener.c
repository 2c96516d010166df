#include "data/worker/listener.h"

#include "data/worker/internal.h"
#include "net/stream.h"

#include <errno.h>
#include <stdlib.h>

enum {
	BATCH_MAX = 64,
	/* Time without a pause before the worker reports that accepting has resumed. */
	QUIET_MS = 1000,
};

struct listen_socket {
	struct list all; /* in listeners.all */
	struct watch watch;
	struct worker *worker;
	struct listener listener;
	uint32_t number; /* identifies the address: runtime/sockets/sockets.h */
	unsigned batch;	 /* accepts to try per wake-up */
};

/* Accepts one connection. Returns false if the caller should stop accepting for now. */
static bool accept_one(struct listen_socket *l)
{
	struct worker *w = l->worker;
	struct addr client;
	int fd;

	if (!load_enter(w->loop.load, w->loop.config->limits.connections)) {
		listeners_pause(w, 0);
		return false;
	}
	fd = stream_accept(l->watch.fd, &client);
	if (fd < 0) {
		load_leave(w->loop.load);
		if (errno_is_shortage(-fd))
			listeners_pause(w, -fd);
		return fd == -ECONNABORTED; /* more clients may be queued */
	}
	counter_add(&l->listener.counters->accepted, 1);
	if ((unsigned)fd >= w->loop.fd_ceiling)
		listeners_pause(w, EMFILE);
	if (l->listener.conf->mode == MODE_HTTP)
		frontend_accept(w->http, &l->listener, fd, &client);
	else
		conn_accept(&w->streams, &l->listener, fd, &client);
	return !w->listeners.paused;
}

/* Returns when to stop accepting. A TLS listener runs most of a handshake with each accept. It gets
 * as much time as the iteration has used so far, so that a burst of handshakes and the established
 * connections cannot starve each other. */
static struct mono accept_deadline(struct listen_socket *l)
{
	struct mono began = loop_now(&l->worker->loop), now = mono_now();

	return (struct mono){now.us + mono_diff_us(began, now)};
}

/* Accepts a batch of connections. The socket is level-triggered and the batch size follows recent
 * wake-ups, so at a steady rate no accept() is wasted on EAGAIN. */
static void on_connections(struct watch *watch, unsigned edges)
{
	struct listen_socket *l = container_of(watch, struct listen_socket, watch);
	bool is_timed = l->listener.conf->tls && l->batch > 1;
	struct mono deadline = is_timed ? accept_deadline(l) : MONO_NEVER;
	unsigned n = 0;

	(void)edges;
	while (n < l->batch && !(is_timed && n > 0 && mono_reached(mono_now(), deadline)) &&
		accept_one(l))
		n++;
	if (n == l->batch && n < BATCH_MAX)
		l->batch *= 2;
	else if (n < l->batch)
		l->batch = n > 0 ? n : 1;
}

static struct listen_socket *listener_of(struct list *node)
{
	return container_of(node, struct listen_socket, all);
}

static void accept_waiting(struct listen_socket *l)
{
	while (!l->worker->listeners.paused && accept_one(l))
		;
}

void listeners_accept_waiting(struct worker *w)
{
	list_for_each (it, &w->listeners.all)
		accept_waiting(listener_of(it));
}

bool listeners_have_waiting(const struct worker *w)
{
	list_for_each (it, &w->listeners.all)
		if (stream_can_accept(listener_of(it)->watch.fd))
			return true;
	return false;
}

static void unwatch_all(struct worker *w)
{
	list_for_each (it, &w->listeners.all)
		poller_remove_priority(w->loop.poller, &listener_of(it)->watch);
}

void listeners_pause(struct worker *w, int error)
{
	struct listeners *ls = &w->listeners;
	struct worker_event *r;

	if (ls->paused || w->loop.draining)
		return;
	ls->paused = true;
	ls->short_of = error != 0;
	ls->last_pause = loop_now(&w->loop);
	unwatch_all(w);
	if (error != 0) {
		pipes_trim(&w->streams.pipes);
		connector_trim(&w->connector);
	}
	counter_add(&w->loop.counters->accept_pauses, 1);
	loop_want_tick(&w->loop);
	if (ls->reported)
		return;
	ls->reported = true;
	r = worker_event_new(WORKER_EVENT_PAUSED, w->loop.index);
	if (r)
		r->error = error;
	loop_send_event(&w->loop, r);
}

static bool watch_socket(struct listen_socket *l)
{
	return poller_is_watched(&l->watch) ||
	       poller_add_priority(l->worker->loop.poller, &l->watch);
}

/* Watches all listening sockets, or none if one fails. */
static bool watch_all(struct worker *w)
{
	list_for_each (it, &w->listeners.all)
		if (!watch_socket(listener_of(it))) {
			unwatch_all(w);
			return false;
		}
	return true;
}

/* Tests whether accepting may resume, without trying: each trial accept() would use up a reserved
 * descriptor. */
static bool has_room(struct worker *w)
{
	const struct listeners *ls = &w->listeners;
	uint32_t open = atomic_load_explicit(&w->loop.load->connections, memory_order_relaxed);

	return open < w->loop.config->limits.connections &&
	       (!ls->short_of || list_is_empty(&ls->all) ||
		       stream_next_number(listener_of(ls->all.next)->watch.fd) <
			       w->loop.fd_ceiling);
}

void listeners_resume(struct worker *w)
{
	struct listeners *ls = &w->listeners;

	if (w->loop.draining)
		return;
	if (ls->paused && has_room(w))
		ls->paused = !watch_all(w);
	if (ls->paused || !ls->reported)
		return;
	if (mono_diff_us(ls->last_pause, loop_now(&w->loop)) < QUIET_MS * 1000)
		return;
	ls->reported = false;
	loop_send_event(&w->loop, worker_event_new(WORKER_EVENT_RESUMED, w->loop.index));
}

static struct listen_socket *find(const struct listeners *ls, uint32_t number)
{
	list_for_each (it, &ls->all)
		if (listener_of(it)->number == number)
			return listener_of(it);
	return NULL;
}

static void listener_free(struct listen_socket *l)
{
	poller_remove_priority(l->worker->loop.poller, &l->watch);
	pins_drop(&l->worker->loop.pins, l->listener.pin);
	list_del(&l->all);
	free(l);
}

/* Adds a listening socket. Returns NULL if out of memory. */
static struct listen_socket *add(struct worker *w, const struct generation_socket *socket)
{
	struct listeners *ls = &w->listeners;
	struct listen_socket *l = malloc(sizeof(*l));

	if (!l)
		return NULL;
	*l = (struct listen_socket){
		.worker = w,
		.watch = {.cb = on_connections, .fd = socket->fds[w->loop.index]},
		.number = socket->number,
		.batch = 1,
		.listener = {.loop = &w->loop, .pin = pins_add(&w->loop.pins, w->loop.pins.newest)},
	};
	list_add_tail(&ls->all, &l->all);
	if (ls->paused || watch_socket(l))
		return l;
	listener_free(l);
	return NULL;
}

static bool update_socket(struct worker *w, const struct generation_socket *socket)
{
	struct listen_socket *l = find(&w->listeners, socket->number);

	if (!l)
		l = add(w, socket);
	if (!l)
		return false;
	l->listener.slot = socket->listener;
	l->listener.conf = loop_newest(&w->loop)->listeners[l->listener.slot];
	l->listener.counters = &w->loop.counters->listeners[l->listener.slot];
	pins_renew(&w->loop.pins, &l->listener.pin);
	return true;
}

bool listeners_update(struct worker *w)
{
	const struct generation *g = loop_newest(&w->loop);
	bool ok = true;

	if (w->loop.draining)
		return true; /* the sockets may be closed already */
	for (size_t i = 0; i < g->n_sockets; i++)
		ok &= g->sockets[i].quic ? quic_endpoint_follow(&w->quic, &g->sockets[i])
					 : update_socket(w, &g->sockets[i]);
	return ok;
}

static bool has_socket(const struct generation *g, uint32_t number)
{
	for (size_t i = 0; i < g->n_sockets; i++)
		if (g->sockets[i].number == number)
			return true;
	return false;
}

void listeners_remove(struct worker *w, uint32_t number)
{
	struct listen_socket *l = find(&w->listeners, number);
	bool handed_over = has_socket(loop_newest(&w->loop), number);

	quic_endpoint_remove(&w->quic, number, handed_over);
	if (handed_over)
		w->listeners_stale = false; /* a new process takes over all sockets */
	if (!l)
		return;
	accept_waiting(l);
	listener_free(l);
}

bool listeners_init(struct worker *w)
{
	list_init(&w->listeners.all);
	return listeners_update(w);
}

void listeners_stop(struct worker *w)
{
	unwatch_all(w);
	w->listeners.paused = w->listeners.reported = false;
	w->listeners_stale = false;
}

void listeners_release(struct worker *w)
{
	if (w->listeners.all.next)
		list_for_each_safe (it, &w->listeners.all)
			listener_free(listener_of(it));
}
