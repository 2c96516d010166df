#include "control/backends/health/readiness.h"

#include "config/discovered/discovery.h"
#include "control/backends/health/checks.h"
#include "control/backends/health/port_probe.h"
#include "control/backends/probe/probe.h"
#include "control/backends/servers/localhost.h"
#include "control/backends/servers/resolved.h"
#include "control/backends/servers/restart.h"
#include "control/core/timer.h"

#include <stdlib.h>

enum {
	TICK_MS = 100,	/* between tests while requests wait */
	IDLE_MS = 1000, /* between tests otherwise */
	QUICK_CONNECT_MS = 250,
	PATIENT_CONNECT_MS = 5000,
};

struct readiness {
	struct readiness_deps deps;
	struct event *timer;
};

struct readiness_test {
	struct readiness *all;
	struct server *server;
	/* The kernel repeats a lost SYN only after a second, so `quick` gives up early. `patient`
	 * then connects beside it, for a server with a longer round-trip time. */
	struct probe *quick, *patient, *check;
	struct probe_plan connect_plan;
	struct port_probe port;
	struct mono started;
	bool is_for_doubt;     /* the last test began while the server was in doubt */
	bool has_failed_check; /* in the last test, after a successful connect */
};

/* --- one test --- */

static void start_connect(struct readiness_test *t, struct probe *probe, uint64_t timeout_ms)
{
	static const struct config_health connect_only = {
		.type = "tcp", .timeout_ms = PATIENT_CONNECT_MS};

	t->connect_plan.health = &connect_only;
	t->connect_plan.source = t->server->backend->conf->source;
	probe_start(probe, &t->connect_plan, &t->server->addr, timeout_ms);
}

/* Any response settles the doubt. Whether it is a good one is left to the regular checks. */
static void end_doubt(struct readiness_test *t, const struct check_result *r)
{
	enum server_presence found = PRESENCE_HERE;

	if (check_was_closed(r) || r->status == CHECK_L4RESET)
		found = PRESENCE_CLOSING;
	else if (r->status == CHECK_L4REFUSED && !r->is_backlog_full)
		found = PRESENCE_GONE;
	if (t->server->presence == PRESENCE_IN_DOUBT)
		servers_set_presence(t->all->deps.servers, t->server, found, mono_now());
}

static void on_checked(void *arg, const struct check_result *r)
{
	struct readiness_test *t = arg;
	struct server *s = t->server;

	if (t->is_for_doubt)
		return end_doubt(t, r);
	if (check_statuses[r->status].ok || (!server_has_restarted(s) && check_was_slow(r))) {
		servers_set_ready(t->all->deps.servers, s, r);
		return;
	}
	if (check_was_closed(r) &&
		(s->presence == PRESENCE_GONE || s->presence == PRESENCE_CLOSING))
		return servers_set_presence(t->all->deps.servers, s, PRESENCE_CLOSING, mono_now());
	t->has_failed_check = !check_failed_to_connect(r->status);
	server_set_unready(s, r);
}

static void start_check(struct readiness_test *t)
{
	if (t->server->check)
		checks_start_probe(t->server, t->check);
	else
		on_checked(t, &(struct check_result){.status = CHECK_L4OK});
}

static void on_port_probed(void *arg, enum server_presence found)
{
	struct readiness_test *t = arg;
	struct server *s = t->server;

	/* A reload or a failed connect may have overtaken the probe. */
	if (t->is_for_doubt ? s->presence != PRESENCE_IN_DOUBT : !server_is_awaited(s))
		return;
	if (found == PRESENCE_HERE && !t->is_for_doubt)
		start_check(t);
	else
		servers_set_presence(t->all->deps.servers, s, found, mono_now());
}

/* Discovery uses a published port only for a rootless container. */
static bool is_container_address(const struct server *s)
{
	return text_starts(s->backend->conf->name, CONFIG_DISCOVERED_PREFIX) &&
	       !addr_is_loopback(&s->addr);
}

/* The probe is an HTTP request. A server that may be busy has not restarted, and needs no extra load. */
static bool needs_port_probe(const struct server *s)
{
	if (!s->backend->http_routes || server_has_http_check(s) ||
		s->presence == PRESENCE_MAY_BE_BUSY)
		return false;
	return s->presence != PRESENCE_GONE || !is_container_address(s);
}

static void on_connected(void *arg, const struct check_result *r)
{
	struct readiness_test *t = arg;
	struct server *s = t->server;

	if (!server_is_awaited(s)) /* a regular check has passed, or restart_wait is gone */
		return;
	if (check_statuses[r->status].ok || r->is_backlog_full) {
		probe_stop(t->quick);
		probe_stop(t->patient);
		if (needs_port_probe(s))
			port_probe_start(&t->port);
		else
			start_check(t);
		return;
	}
	server_set_unready(s, r);
	if (r->status == CHECK_L4TIMEOUT && !probe_is_running(t->patient))
		start_connect(t, t->patient, PATIENT_CONNECT_MS);
	else if (r->status == CHECK_L4REFUSED)
		servers_follow_localhost(t->all->deps.servers, s);
}

static void start_test(struct readiness_test *t, struct mono now)
{
	t->started = now;
	t->has_failed_check = false;
	t->is_for_doubt = t->server->presence == PRESENCE_IN_DOUBT;
	if (!t->is_for_doubt)
		start_connect(t, t->quick, QUICK_CONNECT_MS);
	else if (needs_port_probe(t->server))
		port_probe_start(&t->port);
	else
		start_check(t);
}

static bool is_running(const struct readiness_test *t)
{
	return probe_is_running(t->quick) || port_probe_is_running(&t->port) ||
	       probe_is_running(t->check);
}

void readiness_cancel(struct server *s)
{
	struct readiness_test *t = s->readiness;

	if (!t)
		return;
	probe_stop(t->quick);
	probe_stop(t->patient);
	port_probe_stop(&t->port);
	probe_stop(t->check);
	t->started = (struct mono){0};
}

void readiness_server_removed(struct server *s)
{
	struct readiness_test *t = s->readiness;

	if (!t)
		return;
	s->readiness = NULL;
	probe_free(t->quick);
	probe_free(t->patient);
	port_probe_stop(&t->port);
	probe_free(t->check);
	free(t);
}

/* Returns NULL if out of memory. */
static struct readiness_test *test_of(struct readiness *all, struct server *s)
{
	struct readiness_test *t;

	if (s->readiness)
		return s->readiness;
	t = s->readiness = calloc(1, sizeof(*t));
	if (!t)
		return NULL;
	t->all = all;
	t->server = s;
	t->quick = probe_new(all->deps.base, on_connected, t);
	t->patient = probe_new(all->deps.base, on_connected, t);
	t->port = (struct port_probe){.base = all->deps.base,
		.servers = all->deps.servers,
		.server = s,
		.done = on_port_probed,
		.arg = t};
	t->check = probe_new(all->deps.base, on_checked, t);
	if (!t->quick || !t->patient || !t->check)
		readiness_server_removed(s);
	return s->readiness;
}

/* --- scheduling --- */

/* Beside a ready sibling, a server that is down returns by `rise`. Without checks, only an operator
 * can have set it down. */
static bool needs_test(const struct server *s)
{
	if (s->presence == PRESENCE_IN_DOUBT)
		return true;
	if (!server_is_awaited(s) || s->unresolved || s->admin == SERVER_MAINT)
		return false;
	return server_is_up(s) || (s->checks_enabled && s->backend->restart.state != RESTART_NONE);
}

static bool has_waiters(const struct readiness *all, const struct backend *b)
{
	return b->restart.state == RESTART_WAITING &&
	       atomic_load(&all->deps.load->queued[b->slot]) > 0;
}

/* Returns the time from the start of one test to the next. */
static uint64_t interval_ms(const struct readiness_test *t)
{
	const struct backend *b = t->server->backend;

	if (t->server->presence == PRESENCE_IN_DOUBT)
		return TICK_MS;
	if (b->restart.state != RESTART_WAITING)
		return t->has_failed_check ? b->conf->health.interval_ms : IDLE_MS;
	return t->has_failed_check && !has_waiters(t->all, b) ? IDLE_MS : TICK_MS;
}

/* Returns whether the server needs further tests. */
static bool visit(struct readiness *all, struct server *s, struct mono now)
{
	struct readiness_test *t;

	if (server_uses_dns(s) && has_waiters(all, s->backend))
		all->deps.look_up(all->deps.resolver, s->initial.host.lookup);
	/* A server at its connection limit also closes, and our idle connections may be the cause. */
	if (s->presence == PRESENCE_CLOSING)
		servers_close(all->deps.servers, s, CLOSE_IDLE);
	if (!needs_test(s)) {
		if (server_is_awaited(s)) /* a passed check may still linger */
			readiness_cancel(s);
		else if (s->readiness)
			port_probe_stop(&s->readiness->port); /* frees its records */
		return false;
	}
	t = test_of(all, s);
	if (t && t->is_for_doubt && server_is_awaited(s)) {
		port_probe_stop(&t->port);
		probe_stop(t->check);
	}
	/* Rounds to the nearest tick, because the timer may fire slightly early. */
	if (t && !is_running(t) &&
		mono_reached(
			mono_add_ms(now, TICK_MS / 2), mono_add_ms(t->started, interval_ms(t))))
		start_test(t, now);
	return true;
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
	struct readiness *all = arg;
	struct servers *servers = all->deps.servers;
	struct mono now = mono_now();
	bool is_active = false;

	(void)fd;
	(void)what;
	for (size_t i = 0; i < servers_backends(servers); i++) {
		struct backend *b = servers_backend(servers, i);

		is_active |= servers_advance_restart(servers, b, now);
		for (size_t k = 0; backend_has_restart_wait(b) && k < b->n_servers; k++)
			is_active |= visit(all, b->servers[k], now);
	}
	if (is_active)
		timer_add_ms(all->timer, TICK_MS);
}

void readiness_refresh(struct readiness *all)
{
	timer_add_ms(all->timer, 0);
}

struct readiness *readiness_new(const struct readiness_deps *deps)
{
	struct readiness *all = calloc(1, sizeof(*all));

	if (!all)
		return NULL;
	all->deps = *deps;
	all->timer = evtimer_new(deps->base, on_tick, all);
	if (!all->timer) {
		free(all);
		return NULL;
	}
	readiness_refresh(all);
	return all;
}

void readiness_free(struct readiness *all)
{
	if (!all)
		return;
	for (size_t i = 0; i < servers_backends(all->deps.servers); i++) {
		const struct backend *b = servers_backend(all->deps.servers, i);

		for (size_t k = 0; k < b->n_servers; k++)
			readiness_server_removed(b->servers[k]);
	}
	event_free(all->timer);
	free(all);
}
