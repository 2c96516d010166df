#include "control/backends/outliers/outliers.h"

#include "base/list.h"
#include "control/backends/outliers/internal.h"
#include "control/backends/probe/test_request.h"
#include "control/core/timer.h"
#include "control/core/workers/workers.h"
#include "log/log.h"

#include <stdlib.h>

/* A worker sends no second alert for a moment, so the steps continue for longer than that. */
enum { AFTER_ALERT_MS = 100 };

static struct watched_server *watched(struct outlier_server *s)
{
	return container_of(s, struct watched_server, state);
}

static const struct outliers_deps *deps_of(struct outlier_group *g)
{
	return &container_of(g, struct watched_backend, group)->all->deps;
}

/* --- the hooks of lib/outlier --- */

static enum outlier_result result_of(const struct check_result *r)
{
	if (r->code > 0)
		return outlier_is_failure((unsigned)r->code) ? OUTLIER_TEST_FAILED
							     : OUTLIER_TEST_PASSED;
	if (r->status == CHECK_L4TIMEOUT || r->status == CHECK_L6TIMEOUT ||
		r->status == CHECK_L7TIMEOUT)
		return OUTLIER_TEST_TIMED_OUT;
	return r->status == CHECK_L7RESET || r->status == CHECK_L7MALFORMED ? OUTLIER_TEST_FAILED
									    : OUTLIER_UNTESTED;
}

static void on_tested(void *arg)
{
	struct watched_server *s = arg;
	const struct check_result *r = &test_request_result(s->test)->check;
	const struct outlier_test test = {result_of(r), .status = (unsigned)r->code,
		.is_maintenance = r->code == 503 && r->has_retry_after};

	outlier_tested(&s->backend->group, &s->state, test, mono_now());
	outliers_step_soon(s->backend);
}

static struct test_request *send_test(const struct watched_server *s,
	const struct outlier_page *page, void (*done)(void *), void *arg)
{
	/* Without it, many applications only redirect to HTTPS, which works without their database. */
	static const struct config_health_header https = {"X-Forwarded-Proto", "https"};
	const struct outliers_deps *deps = &s->backend->all->deps;
	const struct test_request_setup setup = {.base = deps->base,
		.servers = deps->servers,
		.kind = TEST_OUTLIER,
		.target = test_target_of_server(s->server, false),
		.host = page->host,
		.path = span_str(page->path),
		.headers = &https,
		.n_headers = page->is_secure,
		.timeout_ms = OUTLIER_TEST_TIMEOUT_MS,
		.done = done,
		.arg = arg};

	return test_request_new(&setup);
}

static void test(struct outlier_group *g, struct outlier_server *state)
{
	struct watched_server *s = watched(state);

	test_request_free(s->test);
	s->test = send_test(s, &g->page, on_tested, s);
	if (!s->test)
		outlier_tested(g, state, (struct outlier_test){OUTLIER_UNTESTED}, mono_now());
}

static void on_host_tested(void *arg)
{
	struct host_test *t = arg;

	outlier_host_tested(&t->server->state, (size_t)(t - t->server->host_tests),
		result_of(&test_request_result(t->request)->check));
}

static void test_host(struct outlier_group *g, struct outlier_server *state, size_t i)
{
	struct host_test *t = &watched(state)->host_tests[i];

	test_request_free(t->request);
	t->server = watched(state);
	t->request = send_test(t->server, &g->hosts[i].page, on_host_tested, t);
	if (!t->request)
		outlier_host_tested(state, i, OUTLIER_UNTESTED);
}

static void cancel_tests(struct watched_server *s)
{
	test_request_free(s->test);
	s->test = NULL;
	for (size_t i = 0; i < OUTLIER_HOSTS; i++) {
		test_request_free(s->host_tests[i].request);
		s->host_tests[i].request = NULL;
	}
}

static void changed(struct outlier_group *g, struct outlier_server *state, const char *event)
{
	struct server *s = watched(state)->server;
	const char *backend = s->backend->conf->name;

	servers_set_outlier(deps_of(g)->servers, s, &state->status);
	if (!event)
		return;
	log_notice("health", "%s/%s %s", backend, s->name, event);
	event_log_add(deps_of(g)->events, "%s/%s %s", backend, s->name, event);
}

static void shift(struct outlier_group *g)
{
	uint16_t slot = container_of(g, struct watched_backend, group)->slot;

	atomic_fetch_add_explicit(&deps_of(g)->load->tickets[slot].next, 1, memory_order_relaxed);
}

static const struct outlier_hooks hooks = {test, changed, shift, outliers_ask_partner, test_host};

/* --- the members of a group --- */

static void read_counts(const struct outliers *all, uint32_t id, uint64_t ret[OUTLIER_COUNTS])
{
	const struct workers *workers = all->deps.workers;

	memset(ret, 0, OUTLIER_COUNTS * sizeof(*ret));
	for (size_t i = 0; i < workers->count; i++) {
		const struct counters *c = workers->handles[i].counters;

		for (size_t k = 0; k < OUTLIER_COUNTS; k++)
			ret[k] += counter_get(&c->outcomes[id].counts[k]);
		ret[OUTLIER_BYTES] += counter_get(&c->servers[id].bytes_out);
	}
}

/* Forgets a server's record. `event` is logged if that ends an ejection; NULL: the server is gone. */
static void leave_group(struct watched_server *s, const char *event)
{
	struct outlier_group *g = &s->backend->group;
	bool was_ejected = s->state.status.state != OUTLIER_IN_SERVICE;

	cancel_tests(s);
	outlier_forget(g, &s->state);
	if (event && (was_ejected || s->server->outlier.is_hung))
		changed(g, &s->state, was_ejected ? event : NULL);
	s->server->outlier.is_degraded = false;
	s->server = NULL;
}

/* A new record starts from the workers' totals, which describe the server's healthy past. One that was
 * in a group before skips the requests that it has missed. */
static bool join_group(struct watched_backend *w, struct server *server)
{
	struct watched_server **at = &w->all->servers[server->id];
	bool is_back = *at && !(*at)->server;
	struct watched_server *s = *at ? *at : calloc(1, sizeof(*s));

	if (!s)
		return false;
	*at = s;
	read_counts(w->all, server->id, s->state.counts);
	if (is_back)
		outlier_forget(&w->group, &s->state);
	if (!s->server)
		s->state.status = server->outlier;
	s->server = server;
	s->backend = w;
	s->addr = server->addr;
	w->group.servers[w->group.n++] = &s->state;
	return true;
}

/* Lists the servers that get new clients. Backups that wait for a failure are nobody's siblings. */
static bool list_members(struct watched_backend *w)
{
	const struct backend *b = w->backend;
	bool uses_backups = backend_usable(b, false) == 0;
	struct outlier_group *g = &w->group;

	if (w->room < b->n_servers) {
		void *larger =
			reallocarray(g->servers, b->n_servers, sizeof(struct outlier_server *));

		if (!larger)
			return false;
		g->servers = larger;
		w->room = b->n_servers;
	}
	g->n = 0;
	for (size_t i = 0; i < b->n_servers; i++) {
		struct server *server = b->servers[i];
		struct watched_server *s = w->all->servers[server->id];
		bool is_member = server_is_usable(server) && server->backup == uses_backups &&
				 !(uses_backups && b->conf->backups == BACKUPS_FIRST && g->n > 0);

		if (s && s->server && !addr_eq(&s->addr, &server->addr))
			leave_group(s, "is back in service: it has a new address");
		else if (s && s->server && !is_member)
			leave_group(s,
				"is no longer ejected: it is down, disabled or an unused backup");
		if (is_member && !join_group(w, server))
			return false;
	}
	return true;
}

/* --- steps --- */

static void step_at(struct watched_backend *w, struct mono due)
{
	if (due.us >= w->due.us)
		return;
	w->due = due;
	timer_add_us(w->timer, mono_diff_us(mono_now(), due));
}

void outliers_step_soon(struct watched_backend *w)
{
	step_at(w, mono_add_ms(w->stepped_at, OUTLIER_STEP_MS));
}

static const struct backend *backend_at(const struct outliers *all, uint16_t slot)
{
	const struct snapshot *v = servers_snapshot(all->deps.servers);
	const struct config_backend *conf = slot < v->n_backends ? v->backends[slot].conf : NULL;

	return conf ? servers_find_backend(all->deps.servers, conf->name) : NULL;
}

static bool binds_clients(const struct snapshot_backend *b)
{
	unsigned algos = b->route_algos | 1u << b->conf->balance;

	return b->conf->sticky.cookie || algos & (1u << BALANCE_SOURCE | 1u << BALANCE_HASH);
}

static bool has_one_host(const struct backend *b)
{
	const char *name = NULL;

	for (const struct backend_route *at = b->http_routes; at; at = at->next) {
		const struct config_route *r = &at->listener->routes[at->index];

		if (r->n_names != 1 || r->names[0][0] == '*' ||
			(name && !text_eq(name, r->names[0])))
			return false;
		name = r->names[0];
	}
	return name != NULL;
}

bool outliers_step(struct watched_backend *w)
{
	const struct outliers_deps *deps = &w->all->deps;
	struct outlier_group *g = &w->group;

	w->stepped_at = mono_now();
	w->backend = backend_at(w->all, w->slot);
	if (!w->backend)
		return false;
	if (!list_members(w)) {
		outliers_step_soon(w);
		return false;
	}
	g->may_test = w->backend->conf->outlier_detection;
	g->may_eject = g->may_test && w->backend->conf->balance != BALANCE_FIRST;
	g->has_one_host = has_one_host(w->backend);
	g->queue_drops = 0;
	for (size_t i = 0; i < deps->workers->count; i++) {
		const struct counters_backend *c =
			&deps->workers->handles[i].counters->backends[w->slot];

		g->queue_drops += counter_get(&c->full) + counter_get(&c->queue_full);
	}
	outliers_find_partner(w);
	g->binds =
		w->is_pinned || binds_clients(&servers_snapshot(deps->servers)->backends[w->slot]);
	step_at(w, outlier_step(g, w->stepped_at));
	if (!mono_reached(w->stepped_at, mono_add_ms(w->alerted_at, AFTER_ALERT_MS)))
		outliers_step_soon(w);
	/* The reports change without the `changed` hook, because workers do not need them. */
	for (size_t i = 0; i < g->n; i++)
		watched(g->servers[i])->server->outlier = g->servers[i]->status;
	return true;
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct watched_backend *w = arg;

	(void)fd;
	(void)what;
	w->due = MONO_NEVER;
	outliers_step(w);
}

struct watched_backend *outliers_watch(struct outliers *all, const struct backend *b)
{
	struct watched_backend *w = all->backends[b->slot];

	if (w)
		return w;
	w = calloc(1, sizeof(*w));
	if (w)
		w->timer = evtimer_new(all->deps.base, on_timer, w);
	if (!w || !w->timer) {
		free(w);
		return NULL;
	}
	w->group.hooks = &hooks;
	w->all = all;
	w->slot = b->slot;
	w->due = MONO_NEVER;
	return all->backends[b->slot] = w;
}

static struct outlier_server *member_of(const struct outliers *all, uint32_t id)
{
	return all->servers[id] && all->servers[id]->server ? &all->servers[id]->state : NULL;
}

void outliers_on_symptom(
	struct outliers *all, uint32_t server, const struct outlier_sighting *sighting)
{
	const struct server *s = servers_by_id(all->deps.servers, server);
	struct watched_backend *w = s ? outliers_watch(all, s->backend) : NULL;
	bool is_bad = sighting->kind != OUTLIER_SAW_SUCCESS;

	if (!w)
		return;
	w->backend = s->backend;
	if (is_bad && !member_of(all, server) && server_is_usable(s))
		list_members(w);
	outlier_saw(&w->group, member_of(all, server), sighting, mono_now());
	if (!is_bad)
		return;
	w->alerted_at = mono_now();
	outliers_step_soon(w);
}

/* --- lifecycle --- */

void outliers_server_deleted(struct outliers *all, const struct server *server)
{
	struct watched_server *s = all->servers[server->id];

	if (s && s->server)
		leave_group(s, NULL);
}

static void unwatch(struct outliers *all, size_t slot)
{
	struct watched_backend *w = all->backends[slot];

	if (!w)
		return;
	event_free(w->timer);
	free(w->group.servers);
	free(w);
	all->backends[slot] = NULL;
}

void outliers_reloaded(struct outliers *all)
{
	for (uint16_t slot = 0; slot < all->deps.load->n_backends; slot++)
		if (all->backends[slot] && !backend_at(all, slot))
			unwatch(all, slot);
}

struct outliers *outliers_new(const struct outliers_deps *deps)
{
	struct outliers *all = calloc(1, sizeof(*all));

	if (!all)
		return NULL;
	all->deps = *deps;
	all->servers = calloc(deps->load->max_servers + 1, sizeof(struct watched_server *));
	all->backends = calloc(deps->load->n_backends + 1, sizeof(struct watched_backend *));
	if (!all->servers || !all->backends) {
		outliers_free(all);
		return NULL;
	}
	outliers_subscribe(all);
	return all;
}

void outliers_free(struct outliers *all)
{
	if (!all)
		return;
	for (size_t id = 0; all->servers && id < all->deps.load->max_servers; id++) {
		if (all->servers[id])
			cancel_tests(all->servers[id]);
		free(all->servers[id]);
	}
	for (size_t slot = 0; all->backends && slot < all->deps.load->n_backends; slot++)
		unwatch(all, slot);
	free(all->servers);
	free(all->backends);
	free(all);
}
