#include "control/web/server.h"

#include "control/core/subsystems.h"
#include "control/web/connection.h"
#include "control/web/pages.h"
#include "log/log.h"
#include "net/listener_fd.h"
#include "net/overlap.h"
#include "net/stream.h"

#include <errno.h>
#include <event2/listener.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
	WEB_CONNECTIONS_MAX = 128,
	RETIRE_MS = 1500, /* how long a replaced address waits for handshakes in progress */
};

#define DASHBOARD_OFF                                                                              \
	"the dashboard and /metrics are off: to turn them on, set status = { http = { bind = "     \
	"[\"127.0.0.1:8081\"]; }; };"

struct web_bind {
	struct addr addr;
	struct addr bound; /* differs for a wildcard on a machine without IPv6 */
	struct evconnlistener *listener;
	bool stays;	/* in both the current and the next configuration */
	bool is_beside; /* it overlaps an older address, and does not listen before the commit */
};

/* An address that an overlapping one has replaced. */
struct web_retired {
	struct web_bind bind;
	struct mono until;
	struct web_retired *next;
};

struct web_server {
	const struct subsystems *deps;
	struct web_connections connections;
	struct web_bind *binds;
	size_t n_binds;
	struct web_retired *retired;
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
	evconnlistener_disable(listener); /* it may be a retired one */
	set_accepting(arg, false);
}

/* Closes the retired addresses whose time is up, or with `all` every one. */
static void close_retired(struct web_server *h, bool all)
{
	for (struct web_retired **at = &h->retired, *r; (r = *at) != NULL;) {
		if (!all && !mono_reached(mono_now(), r->until)) {
			at = &r->next;
			continue;
		}
		*at = r->next;
		evconnlistener_free(r->bind.listener);
		free(r);
	}
}

void web_server_tick(struct web_server *h)
{
	if (!h)
		return;
	if (h->paused)
		set_accepting(h, true);
	close_retired(h, false);
}

/* --- opening an address --- */

/* Tests whether `matches` holds for the address of one of the server's sockets. */
static bool has_socket(const struct web_server *h,
	bool (*matches)(const struct addr *, const struct addr *), const struct addr *addr)
{
	for (size_t i = 0; i < h->n_binds; i++)
		if (matches(&h->binds[i].bound, addr))
			return true;
	for (const struct web_retired *r = h->retired; r; r = r->next)
		if (matches(&r->bind.bound, addr))
			return true;
	return false;
}

static bool is_own(const void *server, const struct addr *bound)
{
	return has_socket(server, addr_eq, bound);
}

static bool bind_socket(
	struct web_server *h, struct web_bind *b, int *fd, struct listener_fd_error *ret_error)
{
	b->is_beside = has_socket(h, overlap_exists, &b->addr);
	if (!b->is_beside)
		return listener_fd_open(&b->addr, fd, 1, ret_error);
	*ret_error = (struct listener_fd_error){"bind", EADDRINUSE};
	return !overlap_has_foreign(&b->addr, false, is_own, h) &&
	       listener_fd_open_beside(&b->addr, fd, 1, ret_error);
}

/* NULL: `why` names the address. */
static struct evconnlistener *listen_on(
	struct web_server *h, struct web_bind *b, char *why, size_t why_size)
{
	const struct addr *addr = &b->addr;
	struct listener_fd_error error;
	struct evconnlistener *listener;
	char text[ADDR_TEXT_MAX], name[INHERIT_NAME_MAX], holder[PORT_HOLDER_MAX];
	int fd;

	inherit_name("status-http", addr, name);
	if (!inherit_take(h->deps->sockets->inherit, name, &fd, 1) &&
		!bind_socket(h, b, &fd, &error)) {
		snprintf(why, why_size, "status.http cannot listen on %s: %s: %s%s",
			addr_format(addr, text), error.what, strerror(error.number),
			error.number == EADDRINUSE
				? port_holder_except(addr, false, is_own, h, holder)
				: listener_fd_advice(addr, false, error.number, holder));
		h->deps->sockets->is_port_taken = error.number == EADDRINUSE;
		return NULL;
	}
	stream_local(fd, &b->bound);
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
	close_retired(h, true);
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
		if (now)
			b.bound = now->bound;
		b.listener = now ? now->listener : listen_on(h, &b, why, why_size);
		if (!b.listener &&
			port_gaps_leave_out(&h->deps->sockets->gaps, &b.addr, PORT_STATUS, why))
			continue;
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

static void start_listening(const struct web_bind *b)
{
	char text[ADDR_TEXT_MAX];

	addr_format(&b->addr, text);
	if (!listener_fd_listen(evconnlistener_get_fd(b->listener)))
		log_error("status", "status.http cannot listen on %s: %s", text, strerror(errno));
}

/* Closes a removed address. One that `next` overlaps stays open for a moment, because closing it would reset
 * the clients that are connecting. */
static void remove_bind(
	struct web_server *h, const struct web_bind *b, const struct web_server_next *next)
{
	struct web_retired *r = NULL;

	for (size_t i = 0; !r && i < next->n_binds; i++)
		if (overlap_exists(&next->binds[i].addr, &b->addr))
			r = malloc(sizeof(*r));
	if (!r)
		return evconnlistener_free(b->listener);
	listener_fd_give_way(evconnlistener_get_fd(b->listener));
	*r = (struct web_retired){*b, mono_add_ms(mono_now(), RETIRE_MS), h->retired};
	h->retired = r;
}

void web_server_commit(struct web_server *h, struct web_server_next *next)
{
	if (h->n_binds > 0 && next->n_binds == 0)
		log_warning("status", DASHBOARD_OFF);
	for (size_t i = 0; i < next->n_binds; i++) {
		struct web_bind *now = find_bind(h, &next->binds[i].addr);

		if (now)
			now->stays = true;
		else if (next->binds[i].is_beside)
			start_listening(&next->binds[i]);
	}
	for (size_t i = 0; h->binds && i < h->n_binds; i++)
		if (!h->binds[i].stays)
			remove_bind(h, &h->binds[i], next);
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
		if (deps->process->config->status.n_http_binds == 0 && deps->process->config->user)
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
	close_retired(h, true);
	web_connections_release(&h->connections);
	free(h->binds);
	free(h);
}
