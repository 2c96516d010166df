#include "config-build.h"

#include "control/cluster/liveness_internal.h"

#include "base/list.h"
#include "control/core/timer.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
	CONNECT_MS = 3000,
	REOPEN_MS = 100, /* the longest that reopening delays the report of a close */
	RETRY_MIN_MS = 100,
	RETRY_MAX_MS = 5000,
	ACCEPTS_PER_ITERATION = 16,
	/* A rebooted host resets the first keepalive probe, after 15 s. An unreachable host
	 * times out 100 s later. A shorter timeout would fire several times an hour at 20%
	 * packet loss, and the resulting reset looks like a crash to the peer. */
	KEEPALIVE_IDLE_S = 15,
	KEEPALIVE_INTERVAL_S = 5,
	KEEPALIVE_PROBES = 20,
};

enum line_state {
	LINE_WAITING,
	LINE_CONNECTING,
	LINE_OPEN,
	LINE_REOPENING, /* connecting after a close that has not been reported */
};

/* An outgoing liveness connection. */
struct line {
	struct list node;
	struct liveness *all;
	uint64_t id;
	struct addr to;
	enum line_state state;
	int fd; /* -1: waiting for the next try */
	struct event *event;
	unsigned retry_ms;
	struct mono opened;
	struct mono closed; /* when it last stopped being open */
};

/* An incoming liveness connection. */
struct held {
	struct list node;
	struct liveness *all;
	struct addr from;
	struct mono since;
	int fd;
	struct event *event;
};

struct liveness {
	struct event_base *base;
	struct addr self;
	struct liveness_hooks hooks;
	struct list lines;
	struct list held; /* oldest first */
	size_t n_held;
	int listener;
	struct event *accept;
	struct event *resume; /* accepts again after descriptors ran out */
};

static void set_keepalive(int fd)
{
	static const struct {
		int level, name, value;
	} options[] = {
		{SOL_SOCKET, SO_KEEPALIVE, 1},
		{IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_IDLE_S},
		{IPPROTO_TCP, TCP_KEEPINTVL, KEEPALIVE_INTERVAL_S},
		{IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_PROBES},
	};

	for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++)
		setsockopt(fd, options[i].level, options[i].name, &options[i].value,
			sizeof(options[i].value));
}

enum line_end {
	END_NONE,
	END_BY_PEER,   /* the peer closed or reset it */
	END_BY_NETWORK /* network failure: the peer may still be running */
};

/* A liveness connection carries no data, so readability means that it has ended. */
static enum line_end end_of(int fd)
{
	char byte;

	if (recv(fd, &byte, 1, MSG_DONTWAIT) >= 0)
		return END_BY_PEER;
	switch (errno) {
	case EAGAIN:
	case EINTR:
		return END_NONE;
	case ETIMEDOUT:
	case EHOSTUNREACH:
	case EHOSTDOWN:
	case ENETUNREACH:
	case ENETDOWN:
		return END_BY_NETWORK;
	default:
		return END_BY_PEER;
	}
}

/* --- outgoing connections --- */

static void connect_line(struct line *l);

static void drop_event(struct event **e)
{
	event_free_if(*e);
	*e = NULL;
}

/* The callback may free the connection, so do not use it afterwards. */
static void notify(struct line *l, bool open)
{
	l->all->hooks.changed(l->all->hooks.arg, l->id, open);
}

/* Returns true if it was last reported as open; the caller then reports the close. */
static bool close_line(struct line *l)
{
	bool was_open = l->state == LINE_OPEN || l->state == LINE_REOPENING;

	if (was_open)
		l->closed = mono_now();
	drop_event(&l->event);
	if (l->fd >= 0)
		close(l->fd);
	l->fd = -1;
	l->state = LINE_WAITING;
	return was_open;
}

static void on_retry(evutil_socket_t fd, short what, void *arg)
{
	struct line *l = arg;

	(void)fd;
	(void)what;
	drop_event(&l->event);
	connect_line(l);
}

static void retry_later(struct line *l)
{
	bool was_open = close_line(l);

	l->event = evtimer_new(l->all->base, on_retry, l);
	if (l->event)
		timer_add_ms(l->event, l->retry_ms);
	l->retry_ms = l->retry_ms * 2 < RETRY_MAX_MS ? l->retry_ms * 2 : RETRY_MAX_MS;
	if (was_open)
		notify(l, false);
}

/* After a hot upgrade, the old process closes its connections, but the new one has the listener.
 * So the close is reported only if a new connection fails too. Otherwise one late heartbeat of the
 * new process would look like a crash, and move the VIP. */
static void on_closed_by_peer(struct line *l)
{
	/* A peer that closes every connection must not cause a busy loop. */
	if (!mono_reached(mono_now(), mono_add_ms(l->opened, RETRY_MIN_MS))) {
		retry_later(l);
		return;
	}
	close_line(l);
	l->state = LINE_REOPENING;
	connect_line(l);
}

static void on_readable(evutil_socket_t fd, short what, void *arg)
{
	struct line *l = arg;

	(void)what;
	switch (end_of(fd)) {
	case END_NONE:
		break;
	case END_BY_NETWORK:
		close_line(l);
		retry_later(l);
		break;
	case END_BY_PEER:
		on_closed_by_peer(l);
		break;
	}
}

static void on_connected(evutil_socket_t fd, short what, void *arg)
{
	struct line *l = arg;
	int error = 0;
	socklen_t n = sizeof(error);

	if (!(what & EV_WRITE) || getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &n) < 0 || error) {
		retry_later(l);
		return;
	}
	drop_event(&l->event);
	l->event = event_new(l->all->base, fd, EV_READ | EV_PERSIST, on_readable, l);
	if (!l->event || event_add(l->event, NULL) < 0) {
		retry_later(l);
		return;
	}
	set_keepalive(fd);
	l->retry_ms = RETRY_MIN_MS;
	l->opened = mono_now();
	l->state = LINE_OPEN;
	notify(l, true);
}

/* Binds to this node's cluster address, because peers accept only known addresses. */
static int open_from(const struct addr *self)
{
	struct addr from = *self;
	struct sockaddr_storage sa;
	socklen_t len;
	int fd = socket(from.family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0), on = 1;

	if (fd < 0)
		return -1;
	from.port = 0;
	len = addr_to_sockaddr(&from, &sa);
	setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on, sizeof(on));
	if (bind(fd, (struct sockaddr *)&sa, len) == 0)
		return fd;
	close(fd);
	return -1;
}

static void connect_line(struct line *l)
{
	struct sockaddr_storage sa;
	socklen_t len = addr_to_sockaddr(&l->to, &sa);
	bool is_reopening = l->state == LINE_REOPENING;

	l->fd = open_from(&l->all->self);
	if (l->fd < 0 ||
		(connect(l->fd, (struct sockaddr *)&sa, len) < 0 && errno != EINPROGRESS)) {
		retry_later(l);
		return;
	}
	if (!is_reopening)
		l->state = LINE_CONNECTING;
	l->event = event_new(l->all->base, l->fd, EV_WRITE, on_connected, l);
	if (!l->event || timer_add_ms(l->event, is_reopening ? REOPEN_MS : CONNECT_MS) < 0)
		retry_later(l);
}

static struct line *find_line(const struct liveness *all, uint64_t id)
{
	list_for_each (it, &all->lines) {
		struct line *l = container_of(it, struct line, node);

		if (l->id == id)
			return l;
	}
	return NULL;
}

void liveness_watch(struct liveness *all, uint64_t id, const struct addr *to)
{
	struct line *l = find_line(all, id);
	bool was_open = false;

	if (l && addr_eq(&l->to, to))
		return;
	if (l) {
		was_open = close_line(l);
	} else {
		l = calloc(1, sizeof(*l));
		if (!l)
			return; /* heartbeats still detect its failure */
		l->all = all;
		l->id = id;
		l->fd = -1;
		l->closed = mono_now();
		list_add_tail(&all->lines, &l->node);
	}
	l->to = *to;
	l->retry_ms = RETRY_MIN_MS;
	connect_line(l);
	if (was_open)
		notify(l, false);
}

static void drop_line(struct line *l)
{
	list_del(&l->node);
	close_line(l);
	free(l);
}

void liveness_unwatch(struct liveness *all, uint64_t id)
{
	struct line *l = find_line(all, id);

	if (l)
		drop_line(l);
}

static bool is_missing(const struct line *l, struct mono now, uint64_t ms)
{
	return l->state != LINE_OPEN && mono_reached(now, mono_add_ms(l->closed, ms));
}

bool liveness_is_missing(const struct liveness *all, uint64_t id, struct mono now, uint64_t ms)
{
	const struct line *l = find_line(all, id);

	return l && is_missing(l, now, ms);
}

size_t liveness_open(const struct liveness *all)
{
	size_t n = 0;

	list_for_each (it, &all->lines)
		n += container_of(it, struct line, node)->state == LINE_OPEN;
	return n;
}

size_t liveness_missing(const struct liveness *all, struct mono now, uint64_t ms)
{
	size_t n = 0;

	list_for_each (it, &all->lines)
		n += is_missing(container_of(it, struct line, node), now, ms);
	return n;
}

/* --- incoming connections --- */

static void release(struct held *h)
{
	h->all->n_held--;
	list_del(&h->node);
	drop_event(&h->event);
	if (h->fd >= 0)
		close(h->fd);
	free(h);
}

static void on_held(evutil_socket_t fd, short what, void *arg)
{
	struct held *h = arg;
	const struct liveness_hooks *hooks = &h->all->hooks;
	char byte;
	ssize_t got = recv(fd, &byte, 1, MSG_DONTWAIT | MSG_PEEK);

	(void)what;
	if (hooks->has_data && got > 0) {
		drop_event(&h->event);
		h->fd = -1;
		hooks->has_data(hooks->arg, fd, &h->from);
		release(h);
	} else if (got >= 0 || (errno != EAGAIN && errno != EINTR)) {
		release(h);
	}
}

/* Connections are unauthenticated, so one address must not evict another's. */
static void make_room(struct liveness *all, const struct addr *from)
{
	struct held *oldest = NULL;
	struct mono now = mono_now();
	unsigned n = 0, n_new = 0;

	list_for_each (it, &all->held) {
		struct held *h = container_of(it, struct held, node);

		if (h->from.family != from->family ||
			memcmp(h->from.ip, from->ip, sizeof(from->ip)) != 0)
			continue;
		oldest = oldest ? oldest : h;
		n++;
		n_new += all->hooks.has_data &&
			 !mono_reached(now, mono_add_ms(h->since, LIVENESS_NEW_MS));
	}
	if (n - n_new >= LIVENESS_INCOMING_MAX || n >= LIVENESS_INCOMING_MAX + LIVENESS_NEW_MAX)
		release(oldest);
}

static void hold(struct liveness *all, int fd, const struct addr *from)
{
	struct held *h = calloc(1, sizeof(*h));

	if (!h) {
		close(fd);
		return;
	}
	make_room(all, from);
	h->all = all;
	h->fd = fd;
	h->from = *from;
	h->since = mono_now();
	list_add_tail(&all->held, &h->node);
	all->n_held++;
	set_keepalive(fd);
	h->event = event_new(all->base, fd, EV_READ | EV_PERSIST, on_held, h);
	if (!h->event || event_add(h->event, NULL) < 0)
		release(h);
}

static void on_resume(evutil_socket_t fd, short what, void *arg)
{
	struct liveness *all = arg;

	(void)fd;
	(void)what;
	event_add(all->accept, NULL);
}

static void pause_accepting(struct liveness *all)
{
	event_del(all->accept);
	timer_add_ms(all->resume, 1000);
}

static void on_accept(evutil_socket_t listener, short what, void *arg)
{
	struct liveness *all = arg;

	(void)what;
	for (unsigned i = 0; i < ACCEPTS_PER_ITERATION; i++) {
		struct sockaddr_storage sa;
		socklen_t len = sizeof(sa);
		struct addr from;
		int fd = accept4(
			listener, (struct sockaddr *)&sa, &len, SOCK_NONBLOCK | SOCK_CLOEXEC);

		if (fd < 0) {
			if (errno != EAGAIN && errno != EINTR && errno != ECONNABORTED)
				pause_accepting(all);
			return;
		}
		from = addr_from_sockaddr((struct sockaddr *)&sa);
		if (all->hooks.is_member(all->hooks.arg, &from))
			hold(all, fd, &from);
		else
			close(fd);
	}
}

size_t liveness_incoming(const struct liveness *all)
{
	return all->n_held;
}

/* --- lifecycle --- */

struct liveness *liveness_new(struct event_base *base, int listener, const struct addr *self,
	const struct liveness_hooks *hooks)
{
	struct liveness *all = calloc(1, sizeof(*all));

	if (!all)
		return NULL;
	all->base = base;
	all->self = *self;
	all->hooks = *hooks;
	list_init(&all->lines);
	list_init(&all->held);
	all->accept = event_new(base, listener, EV_READ | EV_PERSIST, on_accept, all);
	all->resume = evtimer_new(base, on_resume, all);
	if (!all->accept || !all->resume || event_add(all->accept, NULL) < 0) {
		drop_event(&all->accept);
		drop_event(&all->resume);
		free(all);
		return NULL;
	}
	all->listener = listener;
	return all;
}

void liveness_accept(struct liveness *all, bool on)
{
	if (on) {
		event_add(all->accept, NULL);
	} else {
		event_del(all->accept);
		event_del(all->resume);
	}
}

void liveness_free(struct liveness *all)
{
	if (!all)
		return;
	list_for_each_safe (it, &all->lines)
		drop_line(container_of(it, struct line, node));
	list_for_each_safe (it, &all->held)
		release(container_of(it, struct held, node));
	drop_event(&all->accept);
	drop_event(&all->resume);
	close(all->listener);
	free(all);
}
