#include "control/backends/health/checks.h"

#include "config/discovered/discovery.h"
#include "config/handshake.h"
#include "control/backends/health/readiness.h"
#include "control/backends/probe/probe.h"
#include "control/backends/servers/localhost.h"
#include "control/core/timer.h"
#include "log/log.h"

#include <event2/event_struct.h>
#include <stdlib.h>
#include <string.h>

enum {
	FIRST_STEP_US = 2000,
	FIRST_WINDOW_MS = 1000,
	WARNING_INTERVAL_MS = 60000,
	BOOT_INTERVAL_MS = 1000,
	BOOT_WINDOW_MS = 120000,
	BURST_MS = 200,
	BURST_TIMEOUT_MS = 190,
	SKIPPED_INTERVAL_MS = 200,
	SKIPPED_WINDOW_MS = 120000
};

/* One server's checks. In maintenance it has no timer and no probe runs. */
struct check {
	struct checks *checks;
	struct server *server;
	struct probe *probe;
	struct event timer;
	struct mono created, due;
	struct addr addr; /* the server's address when the timer was set */
	struct event burst_timer;
	unsigned burst_left; /* checks of a burst still to be started */
	bool in_burst;	     /* the running check is part of a burst */
	uint64_t good_us;    /* duration of the last successful check */
};

struct checks {
	struct event_base *base;
	struct servers *servers;
	struct child_excuse excuse;
	struct probe_plan **plans; /* by backend slot; NULL: none */
	size_t n_plans;
	struct mono last_warning; /* last warning about a local failure; 0: never */
};

/* --- scheduling --- */

uint64_t checks_first_delay_us(size_t i, size_t n, uint64_t interval_ms)
{
	uint64_t window = (interval_ms < FIRST_WINDOW_MS ? interval_ms : FIRST_WINDOW_MS) * 1000;
	uint64_t step = FIRST_STEP_US;

	if (n > 0 && window / n < step)
		return i * window / n;
	return i * step;
}

struct mono checks_next(struct mono last, uint64_t interval_ms, struct mono now)
{
	uint64_t interval = interval_ms * 1000;
	uint64_t passed = mono_diff_us(last, now) / interval;

	return (struct mono){last.us + (passed + 1) * interval};
}

const struct probe_plan *checks_plan(const struct checks *checks, const struct server *s)
{
	return checks->plans[s->backend->slot];
}

static const struct probe_plan *plan_of(const struct check *c)
{
	return checks_plan(c->checks, c->server);
}

static void wait_until_due(struct check *c, struct mono now)
{
	timer_add_us(&c->timer, mono_diff_us(now, c->due));
}

/* Tests whether this is the default check of an HTTP server whose clients wait during a pause. */
static bool may_pause(const struct check *c)
{
	const struct snapshot *v = servers_snapshot(c->checks->servers);
	const struct backend *b = c->server->backend;
	unsigned route_algos = v && b->slot < v->n_backends ? v->backends[b->slot].route_algos : 0;

	if (!b->http_routes || strcmp(plan_of(c)->health->type, "tcp") != 0)
		return false;
	return config_keeps_clients(b->conf, route_algos) ||
	       backend_usable(b, false) + backend_usable(b, true) <= 1;
}

/* A server that is up and has been quick gets no extra time, so that a hang is noticed as soon, unless
 * that would end sessions there. */
static bool allows_slow_handshake(const struct check *c, uint64_t timeout_ms)
{
	const struct probe_plan *plan = plan_of(c);
	bool is_quick = c->good_us > 0 && c->good_us / 1000 < plan->health->timeout_ms / 2;

	return plan->backend_tls && !(plan->health->steps & HEALTH_OWN_TIMEOUT) &&
	       timeout_ms >= plan->health->timeout_ms &&
	       (!is_quick || !server_is_up(c->server) || may_pause(c));
}

static void start_probe(const struct check *c, struct probe *probe, uint64_t timeout_ms)
{
	const struct server *s = c->server;
	struct addr addr = probe_plan_addr(plan_of(c), &s->addr, s->health_port);
	const struct snapshot *v = servers_snapshot(c->checks->servers);

	probe_set_target(probe, s->initial.host.name, addr.port != s->addr.port);
	probe_set_mark(probe, plan_of(c), v ? v->proxy_trust : NULL, &addr);
	probe_set_server(probe, s->name);
	probe_allow_slow_handshake(probe, allows_slow_handshake(c, timeout_ms));
	probe_start(probe, plan_of(c), &addr, timeout_ms);
}

void checks_start_probe(const struct server *s, struct probe *probe)
{
	const struct check *c = s->check;

	probe_inherit(probe, c->probe);
	start_probe(c, probe, plan_of(c)->health->timeout_ms);
}

/* Skips this interval if the previous check is still running. */
static void on_due(evutil_socket_t fd, short what, void *arg)
{
	struct check *c = arg;
	const struct probe_plan *plan = plan_of(c);
	struct mono now = mono_now();

	(void)fd;
	(void)what;
	if (!probe_is_running(c->probe)) {
		c->in_burst = false;
		start_probe(c, c->probe, plan->health->timeout_ms);
	}
	c->due = checks_next(c->due, plan->health->interval_ms, now);
	wait_until_due(c, now);
}

/* --- bursts --- */

uint64_t checks_burst_timeout_ms(uint64_t good_us)
{
	uint64_t twice_ms = good_us * 2 / 1000;

	return twice_ms > BURST_TIMEOUT_MS ? twice_ms : BURST_TIMEOUT_MS;
}

/* Restarts a running ordinary check, whose timeout is too long for a burst. */
static void on_burst(evutil_socket_t fd, short what, void *arg)
{
	struct check *c = arg;

	(void)fd;
	(void)what;
	if (!c->in_burst || !probe_is_running(c->probe)) {
		probe_stop(c->probe);
		c->burst_left--;
		c->in_burst = true;
		start_probe(c, c->probe, checks_burst_timeout_ms(c->good_us));
	}
	if (c->burst_left > 0)
		timer_add_ms(&c->burst_timer, BURST_MS);
}

void checks_burst(struct server *s)
{
	struct check *c = s->check;

	if (!c || s->admin == SERVER_MAINT || c->burst_left > 0)
		return;
	c->burst_left = (unsigned)(server_is_up(s) ? s->health.fall : s->health.rise);
	timer_add_ms(&c->burst_timer, 0);
}

static void end_burst(struct check *c)
{
	evtimer_del(&c->burst_timer);
	c->burst_left = 0;
	c->in_burst = false;
}

static void begin(struct check *c, uint64_t delay_us)
{
	struct mono now = mono_now();

	c->due = (struct mono){now.us + delay_us};
	c->addr = c->server->addr;
	wait_until_due(c, now);
}

static bool is_scheduled(const struct check *c)
{
	return evtimer_pending(&c->timer, NULL);
}

static void end(struct check *c)
{
	evtimer_del(&c->timer);
	end_burst(c);
	probe_stop(c->probe);
}

/* --- skipped servers --- */

void checks_hasten_skipped(const struct server *s)
{
	const struct backend *b = s->backend;
	struct mono now = mono_now();
	bool is_failing = server_is_up(s) && !check_statuses[s->last_check.status].ok;
	bool is_in_outage = b->down_since.us != 0 &&
			    !mono_reached(now, mono_add_ms(b->down_since, SKIPPED_WINDOW_MS));

	if (!b->has_tcp_listener || (!is_failing && !is_in_outage))
		return;
	for (size_t i = 0; i < b->n_servers; i++) {
		const struct server *other = b->servers[i];
		struct check *c = other->check;
		struct mono due = mono_add_ms(other->last_check_at, SKIPPED_INTERVAL_MS);

		if (c && other->is_skipped && is_scheduled(c) && due.us < c->due.us)
			begin(c, mono_diff_us(now, due));
	}
}

/* --- results --- */

static void log_failure(struct checks *checks, const struct check_result *r, struct mono now)
{
	if (checks->last_warning.us &&
		!mono_reached(now, mono_add_ms(checks->last_warning, WARNING_INTERVAL_MS)))
		return;
	checks->last_warning = now;
	log_warning("health",
		"cannot run health checks: %s; servers keep their current state; check "
		"LimitNOFILE=, memory, local ports and outgoing firewall rules",
		r->detail);
}

/* Follows a localhost server to its other address, where a new check starts. */
static bool has_moved(struct check *c)
{
	const struct addr before = c->server->addr;

	return servers_follow_localhost(c->checks->servers, c->server) &&
	       !addr_eq(&before, &c->server->addr);
}

/* A container is added before its application listens. With `healthcheck` labels, its clients would
 * then be refused for a whole interval, which is 30 s by default. */
static bool needs_early_check(const struct check *c, struct mono now)
{
	const struct config_backend *b = c->server->backend->conf;

	return c->server->checks_passed == 0 && b->on_all_down == ALL_DOWN_REFUSE &&
	       text_starts(b->name, CONFIG_DISCOVERED_PREFIX) &&
	       b->health.interval_ms > BOOT_INTERVAL_MS &&
	       !mono_reached(now, mono_add_ms(c->created, BOOT_WINDOW_MS));
}

static void on_result(void *arg, const struct check_result *r)
{
	struct check *c = arg;
	struct server *s = c->server;
	struct mono now = mono_now();
	char cause[CHECK_CAUSE_MAX];

	if (log_enabled(LOG_LEVEL_DEBUG))
		log_debug("health", "%s/%s: %s after %llu us", s->backend->conf->name, s->name,
			check_cause(r, cause), (unsigned long long)r->duration_us);
	if (r->status == CHECK_L4REFUSED && has_moved(c))
		return;
	if (r->status == CHECK_SOCKET)
		log_failure(c->checks, r, now);
	if (check_statuses[r->status].ok)
		c->good_us = r->duration_us;
	else if (needs_early_check(c, now))
		begin(c, BOOT_INTERVAL_MS * UINT64_C(1000));
	if (check_statuses[r->status].ok == server_is_up(s))
		end_burst(c); /* the result contradicts the reported state change */
	servers_check(c->checks->servers, s, r, now);
}

/* --- one server --- */

static bool add(struct checks *checks, struct server *s)
{
	struct check *c;

	if (!s->checks_enabled || s->unresolved)
		return true;
	c = calloc(1, sizeof(*c));
	if (!c)
		return false;
	c->probe = probe_new(checks->base, on_result, c);
	if (!c->probe) {
		free(c);
		return false;
	}
	probe_sign_headers(c->probe, checks->servers);
	probe_set_excuse(c->probe, checks->excuse);
	c->checks = checks;
	c->server = s;
	c->created = mono_now();
	evtimer_assign(&c->timer, checks->base, on_due, c);
	evtimer_assign(&c->burst_timer, checks->base, on_burst, c);
	s->check = c;
	return true;
}

void checks_server_added(struct checks *checks, struct server *s)
{
	struct check *c;

	if (!add(checks, s))
		log_error("health", "%s/%s: out of memory: it is not checked",
			s->backend->conf->name, s->name);
	c = s->check;
	if (c && s->admin != SERVER_MAINT)
		begin(c, 0);
}

void checks_server_removed(struct server *s)
{
	struct check *c = s->check;

	if (!c)
		return;
	s->check = NULL;
	end(c);
	probe_free(c->probe);
	free(c);
}

void checks_server_changed(struct server *s)
{
	struct check *c = s->check;

	if (!c)
		return;
	if (s->admin == SERVER_MAINT) {
		end(c);
	} else if (!is_scheduled(c) || !addr_eq(&c->addr, &s->addr)) {
		end(c);
		begin(c, 0);
	}
}

/* --- all servers --- */

static void plan_free(struct probe_plan *plan)
{
	if (!plan)
		return;
	probe_plan_close(plan);
	free(plan);
}

static void plans_free(struct probe_plan **plans, size_t n)
{
	for (size_t i = 0; plans && i < n; i++)
		plan_free(plans[i]);
	free(plans);
}

/* Returns plans indexed by slot, or NULL with the reason in `why`. */
static struct probe_plan **open_plans(const struct generation *g, char *why, size_t why_size)
{
	struct probe_plan **plans = calloc(g->n_backends + 1, sizeof(struct probe_plan *));

	for (size_t i = 0; plans && i < g->n_backends; i++) {
		if (!g->backends[i])
			continue;
		plans[i] = malloc(sizeof(*plans[i]));
		if (!plans[i] || !probe_plan_open(plans[i], g->backends[i], why, why_size)) {
			plans_free(plans, g->n_backends);
			return NULL;
		}
	}
	return plans;
}

static size_t count(const struct servers *servers)
{
	size_t n = 0;

	for (size_t i = 0; i < servers_backends(servers); i++)
		n += servers_backend(servers, i)->n_servers;
	return n;
}

/* Restarts a backend's checks with staggered delays. Its servers begin at position `at` of all `n`. */
static void restart_checks(const struct backend *b, size_t at, size_t n)
{
	for (size_t k = 0; k < b->n_servers; k++) {
		struct server *s = b->servers[k];

		if (!s->check || s->admin == SERVER_MAINT)
			continue;
		end(s->check);
		readiness_cancel(s);
		begin(s->check, checks_first_delay_us(at + k, n, b->conf->health.interval_ms));
	}
}

/* Creates and starts the checks of every backend. Returns false if out of memory. */
static bool start_checks(struct checks *checks)
{
	size_t n = count(checks->servers), at = 0;

	for (size_t i = 0; i < servers_backends(checks->servers); i++) {
		const struct backend *b = servers_backend(checks->servers, i);

		for (size_t k = 0; k < b->n_servers; k++)
			if (!add(checks, b->servers[k]))
				return false;
		restart_checks(b, at, n);
		at += b->n_servers;
	}
	return true;
}

struct checks *checks_new(struct event_base *base, struct servers *servers,
	struct child_excuse excuse, const struct generation *g, char *why, size_t why_size)
{
	struct checks *checks = calloc(1, sizeof(*checks));

	snprintf(why, why_size, "out of memory");
	if (!checks)
		return NULL;
	checks->base = base;
	checks->servers = servers;
	checks->excuse = excuse;
	checks->plans = open_plans(g, why, why_size);
	checks->n_plans = g->n_backends;
	if (!checks->plans || !start_checks(checks)) {
		checks_free(checks);
		return NULL;
	}
	return checks;
}

void checks_free(struct checks *checks)
{
	if (!checks)
		return;
	for (size_t i = 0; i < servers_backends(checks->servers); i++) {
		const struct backend *b = servers_backend(checks->servers, i);

		for (size_t k = 0; k < b->n_servers; k++)
			checks_server_removed(b->servers[k]);
	}
	plans_free(checks->plans, checks->n_plans);
	free(checks);
}

/* --- reload --- */

struct checks_next {
	struct probe_plan **plans;
	size_t n_plans;
};

struct checks_next *checks_prepare(const struct generation *g, char *why, size_t why_size)
{
	struct checks_next *next = malloc(sizeof(*next));

	snprintf(why, why_size, "out of memory");
	if (!next)
		return NULL;
	*next = (struct checks_next){open_plans(g, why, why_size), g->n_backends};
	if (next->plans)
		return next;
	free(next);
	return NULL;
}

void checks_roll_back(struct checks_next *next)
{
	if (!next)
		return;
	plans_free(next->plans, next->n_plans);
	free(next);
}

/* Keeps a plan's address, because a running check points to it. Returns whether its settings have changed. */
static bool keep_plan(struct checks *checks, struct checks_next *next, size_t slot)
{
	struct probe_plan *plan = slot < checks->n_plans ? checks->plans[slot] : NULL;
	bool has_changed;

	if (!plan)
		return false;
	has_changed = !probe_plan_eq(plan, next->plans[slot]);
	probe_plan_close(plan);
	*plan = *next->plans[slot];
	free(next->plans[slot]);
	next->plans[slot] = plan;
	checks->plans[slot] = NULL;
	return has_changed;
}

void checks_commit(struct checks *checks, struct checks_next *next)
{
	size_t n = count(checks->servers), at = 0;

	for (size_t i = 0; i < servers_backends(checks->servers); i++) {
		const struct backend *b = servers_backend(checks->servers, i);

		if (keep_plan(checks, next, b->slot))
			restart_checks(b, at, n);
		at += b->n_servers;
	}
	plans_free(checks->plans, checks->n_plans);
	checks->plans = next->plans;
	checks->n_plans = next->n_plans;
	free(next);
}
