#include "control/web/server.h"

#include "control/core/subsystems.h"
#include "control/web/connection.h"
#include "control/web/pages.h"
#include "log/log.h"
#include "net/listener_fd.h"

#include <event2/listener.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { WEB_CONNECTIONS_MAX = 128 };

#define DASHBOARD_OFF                                                                              \
	"the dashboard and /metrics are off: to turn them on, set status = { http = { bind = "     \
	"[\"127.0.0.1:8081\"]; }; };"

struct web_bind {
	struct addr addr;
	struct evconnlistener *listener;
	bool stays; /* in both the current and the next configuration */
};

struct web_server {
	const struct subsystems *deps;
	struct web_connections connections;
	struct web_bind *binds;
	size_t n_binds;
	bool paused; /* out of descriptors; resumes in a second */
};

/* --- access control --- */

static bool is_allowed(const struct subsystems *deps, const struct addr *from)
{
	const struct config_status *s = &deps->process->config->status;
	struct addr_prefix loopback[2];

	if (s->n_http_allow > 0)
		return addr_in_any(from, s->http_allow, s->n_http_allow);
	addr_parse_prefix("127.0.0.0/8", &loopback[0]);
	addr_parse_prefix("::1/128", &loopback[1]);
	return addr_in_any(from, loopback, 2);
}

/* --- accepting --- */

static void on_accept(
	struct evconnlistener *listener, evutil_socket_t fd, struct sockaddr *sa, int n, void *arg)
{
	struct web_server *h = arg;
	struct addr client = addr_from_sockaddr(sa);
	bool allowed = is_allowed(h->deps, &client);

	(void)listener;
	(void)n;
	if (h->connections.n >= WEB_CONNECTIONS_MAX &&
		(!allowed || !web_connections_make_room(&h->connections))) {
		close(fd);
		return;
	}
	web_connection_begin(&h->connections, fd, &client, !allowed);
}

static void set_accepting(struct web_server *h, bool on)
{
	h->paused = !on;
	for (size_t i = 0; i < h->n_binds; i++) {
		if (on)
			evconnlistener_enable(h->binds[i].listener);
		else
			evconnlistener_disable(h->binds[i].listener);
	}
}

static void on_accept_error(struct evconnlistener *listener, void *arg)
{
	(void)listener;
	set_accepting(arg, false);
}

void web_server_tick(struct web_server *h)
{
	if (h && h->paused)
		set_accepting(h, true);
}

/* NULL: `why` names the address. */
static struct evconnlistener *listen_on(
	struct web_server *h, const struct addr *addr, char *why, size_t why_size)
{
	struct listener_fd_error error;
	struct evconnlistener *listener;
	char text[ADDR_TEXT_MAX], name[INHERIT_NAME_MAX], holder[PORT_HOLDER_MAX];
	int fd;

	inherit_name("status-http", addr, name);
	if (!inherit_take(h->deps->sockets->inherit, name, &fd, 1) &&
		!listener_fd_open(addr, &fd, 1, &error)) {
		snprintf(why, why_size, "status.http cannot listen on %s: %s: %s%s",
			addr_format(addr, text), error.what, strerror(error.number),
			listener_fd_advice(addr, false, error.number, holder));
		return NULL;
	}
	listener = evconnlistener_new(
		h->deps->base, on_accept, h, LEV_OPT_CLOSE_ON_FREE | LEV_OPT_CLOSE_ON_EXEC, 0, fd);
	if (!listener) {
		close(fd);
		snprintf(why, why_size, "out of memory");
		return NULL;
	}
	evconnlistener_set_error_cb(listener, on_accept_error);
	return listener;
}

/* --- upgrade handoff --- */

int web_server_each_socket(struct web_server *h, sockets_give *give, void *arg)
{
	char name[INHERIT_NAME_MAX];
	int result = 0;

	for (size_t i = 0; i < h->n_binds && result == 0; i++) {
		int fd = evconnlistener_get_fd(h->binds[i].listener);

		result = give(arg, inherit_name("status-http", &h->binds[i].addr, name), &fd, 1);
	}
	return result;
}

/* Also closes the sockets that the new configuration does not use. */
void web_server_hand_over(struct web_server *h)
{
	for (size_t i = 0; i < h->n_binds; i++)
		evconnlistener_free(h->binds[i].listener);
	h->n_binds = 0;
}

/* --- a reload --- */

struct web_server_next {
	struct web_bind *binds;
	size_t n_binds;
};

static struct web_bind *find_bind(const struct web_server *h, const struct addr *addr)
{
	for (size_t i = 0; i < h->n_binds; i++)
		if (addr_eq(&h->binds[i].addr, addr))
			return &h->binds[i];
	return NULL;
}

void web_server_roll_back(struct web_server_next *next)
{
	if (!next)
		return;
	for (size_t i = 0; i < next->n_binds; i++)
		if (!next->binds[i].stays)
			evconnlistener_free(next->binds[i].listener);
	free(next->binds);
	free(next);
}

struct web_server_next *web_server_prepare(
	struct web_server *h, const struct config *conf, char *why, size_t why_size)
{
	struct web_server_next *next = calloc(1, sizeof(*next));

	snprintf(why, why_size, "out of memory");
	if (!next)
		return NULL;
	next->binds = calloc(conf->status.n_http_binds + 1, sizeof(*next->binds));
	for (size_t i = 0; next->binds && i < conf->status.n_http_binds; i++) {
		struct web_bind b = {.addr = conf->status.http_binds[i]};
		const struct web_bind *now = find_bind(h, &b.addr);

		b.stays = now != NULL;
		b.listener = now ? now->listener : listen_on(h, &b.addr, why, why_size);
		if (!b.listener) {
			web_server_roll_back(next);
			return NULL;
		}
		next->binds[next->n_binds++] = b;
	}
	if (next->binds)
		return next;
	free(next);
	return NULL;
}

void web_server_commit(struct web_server *h, struct web_server_next *next)
{
	if (h->n_binds > 0 && next->n_binds == 0)
		log_warning("status", DASHBOARD_OFF);
	for (size_t i = 0; i < next->n_binds; i++) {
		struct web_bind *now = find_bind(h, &next->binds[i].addr);

		if (now)
			now->stays = true;
	}
	for (size_t i = 0; h->binds && i < h->n_binds; i++)
		if (!h->binds[i].stays)
			evconnlistener_free(h->binds[i].listener);
	free(h->binds);
	h->binds = next->binds;
	h->n_binds = next->n_binds;
	free(next);
	for (size_t i = 0; i < h->n_binds; i++)
		h->binds[i].stays = false;
}

/* --- life --- */

struct web_server *web_server_new(struct subsystems *deps, char *why, size_t why_size)
{
	struct web_server *h = calloc(1, sizeof(*h));
	struct web_server_next *first;

	snprintf(why, why_size, "out of memory");
	if (!h)
		return NULL;
	h->deps = deps;
	h->connections =
		(struct web_connections){.base = deps->base, .respond = pages_respond, .arg = deps};
	first = web_connections_init(&h->connections)
			? web_server_prepare(h, deps->process->config, why, why_size)
			: NULL;
	if (first) {
		web_server_commit(h, first);
		/* The package's file has both, and a shorter file may have replaced it. */
		if (h->n_binds == 0 && deps->process->config->user)
			log_notice("status", DASHBOARD_OFF);
		return h;
	}
	web_server_free(h);
	return NULL;
}

void web_server_free(struct web_server *h)
{
	if (!h)
		return;
	for (size_t i = 0; i < h->n_binds; i++)
		evconnlistener_free(h->binds[i].listener);
	web_connections_release(&h->connections);
	free(h->binds);
	free(h);
}
