#include "control/admin/admin.h"

#include "base/list.h"
#include "control/admin/client_internal.h"
#include "control/admin/socket_internal.h"
#include "control/core/process.h"
#include "control/core/timer.h"
#include "log/log.h"
#include "paths/paths.h"

#include <event2/event.h>
#include <event2/listener.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { CLIENTS_MAX = 64, ACCEPT_RETRY_S = 1, EVICT_POLL_MS = 100, EVICT_IDLE_MS = 250 };

struct admin {
	const struct subsystems *deps;
	struct admin_socket socket;
	struct evconnlistener *listener; /* NULL if there is no socket */
	struct event *retry;		 /* accepts again after descriptors ran out */
	struct event *evict;		 /* frees a slot for waiting clients */
	struct list clients;
	unsigned n_clients;
};

/* --- client connections --- */

static void on_gone(void *arg)
{
	struct admin *a = arg;

	a->n_clients--;
	if (a->listener)
		evconnlistener_enable(a->listener);
}

static bool has_backlog(const struct admin *a)
{
	struct pollfd waiting = {.fd = a->socket.fd, .events = POLLIN};

	return poll(&waiting, 1, 0) > 0;
}

static void schedule_eviction(struct admin *a)
{
	timer_add_ms(a->evict, EVICT_POLL_MS);
}

/* Evicts the longest idle client, so that idle clients cannot lock others out. */
static void on_evict(evutil_socket_t fd, short what, void *arg)
{
	struct admin *a = arg;
	struct admin_client *silent;

	(void)fd;
	(void)what;
	if (a->n_clients < CLIENTS_MAX)
		return;
	silent = has_backlog(a) ? admin_client_longest_idle(&a->clients, EVICT_IDLE_MS) : NULL;
	if (silent)
		admin_client_free(silent);
	else
		schedule_eviction(a);
}

/* Clients beyond CLIENTS_MAX wait in the listen backlog until a slot is free. */
static void on_accept(struct evconnlistener *listener, evutil_socket_t fd, struct sockaddr *addr,
	int n, void *arg)
{
	struct admin *a = arg;

	(void)addr;
	(void)n;
	if (!admin_client_new(a->deps, fd, &a->clients, on_gone, a))
		return;
	if (++a->n_clients < CLIENTS_MAX)
		return;
	evconnlistener_disable(listener);
	schedule_eviction(a);
}

static void on_retry(evutil_socket_t fd, short what, void *arg)
{
	struct admin *a = arg;

	(void)fd;
	(void)what;
	if (a->n_clients < CLIENTS_MAX)
		evconnlistener_enable(a->listener);
}

static void on_accept_error(struct evconnlistener *listener, void *arg)
{
	struct admin *a = arg;

	evconnlistener_disable(listener);
	timer_add_ms(a->retry, ACCEPT_RETRY_S * 1000);
}

/* --- life --- */

static bool listen_on_socket(struct admin *a)
{
	struct event_base *base = a->deps->base;

	a->retry = evtimer_new(base, on_retry, a);
	a->evict = evtimer_new(base, on_evict, a);
	a->listener =
		evconnlistener_new(base, on_accept, a, LEV_OPT_CLOSE_ON_EXEC, 0, a->socket.fd);
	if (!a->retry || !a->evict || !a->listener)
		return false;
	evconnlistener_set_error_cb(a->listener, on_accept_error);
	return true;
}

static const char *name_of(const char *path, char buf[INHERIT_NAME_MAX])
{
	snprintf(buf, INHERIT_NAME_MAX, "status-socket %s", path);
	return buf;
}

static int open_or_adopt(
	struct admin *a, const struct config_status *conf, char *why, size_t why_size)
{
	char name[INHERIT_NAME_MAX];
	int fd;

	if (inherit_take(a->deps->sockets->inherit, name_of(conf->socket, name), &fd, 1))
		return admin_socket_adopt(&a->socket, conf->socket, fd, why, why_size);
	return admin_socket_open(&a->socket, conf->socket, conf->socket_mode, why, why_size);
}

static bool open_socket(struct admin *a, char *why, size_t why_size)
{
	const struct config_status *conf = &a->deps->process->config->status;

	switch (open_or_adopt(a, conf, why, why_size)) {
	case ADMIN_SOCKET_OK:
		return listen_on_socket(a);
	case ADMIN_SOCKET_NO_DIRECTORY:
		log_warning("admin",
			"%s: serving without a status socket; create its directory or set "
			"status.socket",
			why);
		return true;
	default:
		/* An ordinary user may run several instances with the default settings. */
		if (!paths_is_user_default(conf->socket))
			return false;
		log_warning("admin",
			"serving without a status socket; give each instance its own status.socket "
			"and state_dir (%s)",
			why);
		return true;
	}
}

struct admin *admin_new(const struct subsystems *deps, char *why, size_t why_size)
{
	struct admin *a = calloc(1, sizeof(*a));

	if (!a)
		return NULL;
	a->deps = deps;
	a->socket.fd = -1;
	list_init(&a->clients);
	if (!open_socket(a, why, why_size)) {
		admin_free(a);
		return NULL;
	}
	return a;
}

int admin_each_socket(struct admin *a, sockets_give *give, void *arg)
{
	char name[INHERIT_NAME_MAX];

	if (a->socket.fd < 0)
		return 0;
	return give(arg, name_of(a->socket.path, name), &a->socket.fd, 1);
}

void admin_hand_over(struct admin *a, sockets_is_taken *is_taken, const void *taken)
{
	char name[INHERIT_NAME_MAX];

	if (!a->listener || !is_taken(taken, name_of(a->socket.path, name)))
		return;
	evconnlistener_free(a->listener);
	a->listener = NULL;
	evtimer_del(a->evict);
	evtimer_del(a->retry);
	close(a->socket.fd);
	a->socket.fd = -1;
}

void admin_free(struct admin *a)
{
	struct admin_client *client;

	if (!a)
		return;
	while ((client = admin_client_first(&a->clients))) {
		admin_client_flush(client);
		admin_client_free(client);
	}
	if (a->listener)
		evconnlistener_free(a->listener);
	event_free_if(a->retry);
	event_free_if(a->evict);
	admin_socket_close(&a->socket);
	free(a);
}
