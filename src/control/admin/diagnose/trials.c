/* The test requests of `diagnose`. They go to this node's listeners, so they take the clients' way. If
 * they or the clients fail, the servers are tested directly. */
#include "control/admin/diagnose/internal.h"

#include "control/backends/servers/servers.h"
#include "control/cluster/cluster.h"
#include "control/core/process.h"
#include "control/core/workers/query.h"
#include "control/failover/vip/vip.h"
#include "control/monitoring/failures/advice.h"
#include "control/monitoring/stats/status.h"
#include "explain/forwarding.h"
#include "net/local_addr.h"
#include "runtime/forwarding/reach.h"
#include "runtime/local_hosts.h"

#include <stdlib.h>

#define COPY(to, text) snprintf(to, sizeof(to), "%.*s", (int)sizeof(to) - 1, text)

bool diagnose_covers(const struct diagnosis *d, const struct failure *f)
{
	size_t n = strlen(f->path);

	return !d->has_path || (n <= d->path_size && memcmp(f->path, d->path, n) == 0);
}

bool trial_has_passed(const struct trial *t)
{
	const struct probe_record *r = test_request_result(t->request);

	return t->trap.caught.count == 0 &&
	       (r->stage == STAGE_NOT_HTTP || (r->status != 0 && r->status < 500));
}

/* --- the servers --- */

void diagnose_finish_one(void *arg)
{
	struct command *cmd = arg;
	struct diagnosis *d = cmd->state;

	if (--d->n_running == 0)
		command_resume(cmd);
}

const struct backend *diagnose_find_backend(struct command *cmd, const char *name)
{
	for (size_t i = 0; name[0] && i < servers_backends(cmd->deps->servers); i++) {
		const struct backend *b = servers_backend(cmd->deps->servers, i);

		if (strncmp(b->conf->name, name, sizeof(((struct failure *)0)->backend) - 1) == 0)
			return b;
	}
	return NULL;
}

static const struct config_listener *find_listener(struct command *cmd, const char *name)
{
	const struct config *c = cmd->deps->process->config;

	for (size_t i = 0; i < c->n_listeners; i++)
		if (strncmp(c->listeners[i].name, name,
			    sizeof(((struct failure *)0)->listener) - 1) == 0)
			return &c->listeners[i];
	return NULL;
}

/* A member is not tested directly, because it knows its own failures. */
static bool is_member(struct cluster *cluster, const struct backend *b, const struct server *s)
{
	for (size_t i = 0; b->conf->proxy_protocol != PROXY_OFF && i < cluster_members(cluster);
		i++)
		if (addr_ip_eq(&cluster_member_at(cluster, i)->addr, &s->addr))
			return true;
	return b->conf->members != NULL;
}

/* Gives a direct request the Host and the other headers that the workers send on that route. */
static void add_route_headers(
	struct server_test *t, const struct failure *f, struct test_request_setup *setup)
{
	struct span path = setup->path;
	struct page p;
	struct url url;

	if (!url_of_request(
		    false, span_str(setup->host), span_str(f->path[0] ? f->path : "/"), &url))
		return;
	page_find(setup->servers, &url, f->listener, &p);
	if (!p.route)
		return;
	p.url.is_https = p.listener->tls != NULL;
	p.url.port = p.url.is_https ? 443 : 80;
	direct_request_init(&t->request, &p, &setup->target, false, OMIT_NOTHING);
	direct_request_describe(&t->request, setup);
	setup->path = path;
}

static void test_page(
	struct command *cmd, struct diagnosis *d, const struct failure *f, struct span page)
{
	const struct config_listener *l = find_listener(cmd, f->listener);
	const struct backend *b = diagnose_find_backend(cmd, f->backend);
	const struct server *s = b ? test_request_server(b, f->server) : NULL;
	struct server_test *t = &d->tests[d->n_tests];
	struct test_request_setup setup;

	if (!l || !s || b->conf->files || l->mode == MODE_TCP || l->preserve_port ||
		d->n_tests == DETECTIONS_MAX || text_eq(b->conf->health.type, "postgres") ||
		is_member(cmd->deps->cluster, b, s))
		return;
	for (unsigned i = 0; i < d->n_tests; i++)
		if (strcmp(d->tests[i].backend, f->backend) == 0 &&
			addr_eq(&d->tests[i].server, &s->addr))
			return;
	COPY(t->backend, f->backend);
	t->server = s->addr;
	setup = (struct test_request_setup){.base = cmd->deps->base,
		.servers = cmd->deps->servers,
		.target = test_target_of_server(s, l->mode == MODE_PASSTHROUGH),
		.host = d->normal,
		.path = page,
		.timeout_ms = DETECTION_MS,
		.done = diagnose_finish_one,
		.arg = cmd};
	add_route_headers(t, f, &setup);
	t->detection = detection_start(&setup);
	d->n_tests += t->detection != NULL;
	d->n_running += t->detection != NULL;
}

static void test_server(struct command *cmd, struct diagnosis *d, const struct failure *f)
{
	test_page(cmd, d, f, span_of(NULL, 0));
}

/* A worker drops the bytes beyond Content-Length, so only a direct request shows them. */
static void test_lengths(struct command *cmd, struct diagnosis *d)
{
	for (const struct trial *t = d->trials; t < d->trials + d->n_trials; t++) {
		const struct probe_record *a = test_request_result(t->request);

		if (a->status == 200 && trial_has_passed(t) &&
			probe_record_header(a, "content-length").n > 0 && !t->owner[0] &&
			!t->is_passthrough && !t->may_reach_member && !t->is_rerouted)
			test_page(cmd, d, &t->route, t->path);
	}
}

static void test_failed_servers(struct command *cmd, struct diagnosis *d)
{
	size_t n;
	struct failure_item *items = failures_list(cmd->deps->failures, d->normal, false, &n);

	for (size_t i = 0; i < n; i++) {
		const struct failure *f = &items[i].row.failure;

		if (items[i].is_local && items[i].row.recent > 0 && diagnose_covers(d, f) &&
			failure_blame(f) == BLAME_SERVER && failure_reason(f) != END_ANSWERED)
			test_server(cmd, d, f);
	}
	free(items);
}

static void on_flushed(void *arg)
{
	struct command *cmd = arg;
	struct diagnosis *d = cmd->state;
	bool may_be_remote = false;

	d->n_running = 1;
	for (struct trial *t = d->trials; t < d->trials + d->n_trials; t++) {
		unsigned status = test_request_result(t->request)->status;

		may_be_remote |= t->trap.caught.count == 0 &&
				 (!trial_has_passed(t) ||
					 (status >= 400 && (t->owner[0] || t->is_passthrough)));
		if (!t->owner[0] && (!trial_has_passed(t) || status == 400))
			test_server(
				cmd, d, t->trap.caught.backend[0] ? &t->trap.caught : &t->route);
	}
	test_failed_servers(cmd, d);
	for (unsigned i = 0; i < d->n_untried; i++)
		test_server(cmd, d, &d->untried[i]);
	if (d->has_path && !d->check)
		test_lengths(cmd, d);
	if (!d->check)
		diagnose_followups_start(cmd, d);
	d->waiter.done = diagnose_finish_one;
	if (may_be_remote) /* the member that got the request knows the cause */
		failures_collect(cmd->deps->failures, &d->waiter);
	else
		diagnose_finish_one(cmd);
}

/* --- the listeners --- */

static void on_trial_done(void *arg)
{
	struct command *cmd = arg;
	struct diagnosis *d = cmd->state;

	if (--d->n_running > 0)
		return;
	/* A worker sends its pending failures before it replies. */
	d->flush = worker_query_start(cmd->deps->worker_queries,
		(struct worker_command){.kind = WORKER_LIST_ERRORS, .max = 1}, on_flushed, cmd);
	if (!d->flush)
		on_flushed(cmd);
}

/* Fills in the route of t->path. Returns false if the listener would not serve it. */
static bool find_route(
	struct command *cmd, struct diagnosis *d, const struct config_listener *l, struct trial *t)
{
	struct forwarding_outlook outlook = {0};
	const struct config *c = cmd->deps->process->config;
	const struct http_request get = {.method_text = span_str("GET"), .path = t->path};
	struct match_input in = {.host = span_str(d->normal), .request = &get};
	int route = ROUTE_NONE, backend = -1;

	COPY(t->route.listener, l->name);
	if (l->mode == MODE_HTTP)
		route = route_find(l, &in, &(size_t){0});
	else
		backend = local_hosts_route(servers_snapshot(cmd->deps->servers), l,
			span_str(d->normal), span_str(""), &route);
	if (l->mode == MODE_HTTP && route >= 0) {
		COPY(t->route.path, l->routes[route].private_path ? "" : l->routes[route].path);
		t->is_rerouted = test_request_is_rerouted(l, &l->routes[route]);
		t->is_fixed = config_route_is_fixed(&l->routes[route]);
		t->has_no_servers = !config_route_has_backends(&l->routes[route]);
		backend = config_route_has_backends(&l->routes[route]) ? l->routes[route].backend
								       : -1;
	}
	if (backend >= 0)
		COPY(t->route.backend, c->backends[backend].name);
	/* default_backend takes any word, even one that is not meant as a host. */
	if (l->mode != MODE_HTTP && route < 0 && !strchr(d->normal, '.'))
		return false;
	if (l->mode != MODE_HTTP)
		return backend >= 0 && !text_eq(c->backends[backend].health.type, "postgres");
	if (route >= ROUTE_NONE)
		outlook = explain_forwarding(
			servers_snapshot(cmd->deps->servers), l, route, &in, NULL);
	t->is_forwarded = outlook.node != NULL;
	/* A request to this node's own address would reach a less specific route, which clients do not. */
	return t->is_forwarded || (route >= 0 && !outlook.is_foreign);
}

static void start_trial(struct command *cmd, struct diagnosis *d, const struct config_listener *l,
	const struct trial *plan)
{
	struct trial *t = &d->trials[d->n_trials];
	struct test_request_setup setup = {.base = cmd->deps->base,
		.servers = cmd->deps->servers,
		.kind = TEST_PAGE,
		.target = {.addr = plan->to},
		.host = d->normal,
		.port = plan->to.port == (plan->is_tls ? 443 : 80) ? 0 : plan->to.port,
		.path = plan->path,
		.timeout_ms = TRIAL_MS,
		.done = on_trial_done,
		.arg = cmd};

	if (d->n_trials == TRIALS_MAX)
		return;
	*t = *plan;
	t->request = site_test_request(&setup, l, t->owner[0] != '\0', d->failures, &t->trap);
	d->n_trials += t->request != NULL;
	d->n_running += t->request != NULL;
}

/* Finds one of the listener's VIPs whose clients fare differently from local ones: another node
 * holds it, or they are forwarded. */
static bool find_vip(struct vip *vip, const struct config_listener *l, struct trial *t)
{
	for (size_t i = 0; i < vip_count(vip); i++) {
		struct vip_status v;

		vip_status(vip, i, &v);
		for (size_t k = 0; v.owner && (!v.mine || t->is_forwarded) && k < l->n_binds; k++) {
			const struct addr *bound = &l->binds[k].addr;

			if (bound->family == AF_UNIX ||
				!(addr_is_any(bound) || addr_ip_eq(bound, &v.conf->addr)))
				continue;
			t->to = v.conf->addr;
			t->to.port = bound->port;
			COPY(t->owner, v.mine ? "" : v.owner);
			return true;
		}
	}
	return false;
}

/* Finds the local address at which the visitors of a public address arrive, if they are forwarded. */
static bool find_public(struct command *cmd, const struct config_listener *l, struct trial *t)
{
	const struct forwarding *f = forwarding_of(servers_snapshot(cmd->deps->servers));
	const struct forwarding_listener *own = f ? forwarding_own_listener(f, l->name) : NULL;

	if (!t->is_forwarded || !own || own->public_binds.n == 0)
		return false;
	t->to = own->public_binds.all[0];
	return addr_is_local(&t->to);
}

static bool is_listening(const struct generation *g, const struct config_listener *l)
{
	for (size_t i = 0; i < g->n_sockets; i++)
		if (generation_listener(g, g->sockets[i].listener) == l)
			return true;
	return false;
}

static bool has_other_member(struct cluster *cluster, const struct backend *b)
{
	for (size_t i = 1; i < cluster_members(cluster); i++)
		for (size_t k = 0; k < b->n_servers; k++)
			if (addr_ip_eq(&cluster_member_at(cluster, i)->addr, &b->servers[k]->addr))
				return true;
	return b->conf->members != NULL;
}

/* A TCP listener is not tried, because a connection that sends nothing can harm its server. */
static void try_listener(
	struct command *cmd, struct diagnosis *d, const struct config_listener *l, struct span path)
{
	struct trial t = {.path = path,
		.is_tls = l->tls || l->mode == MODE_PASSTHROUGH,
		.is_passthrough = l->mode == MODE_PASSTHROUGH};
	const struct backend *b;

	if (l->mode == MODE_TCP || !is_listening(cmd->deps->process->generation, l) ||
		diagnose_bypassed_by(cmd, d, l) || !find_route(cmd, d, l, &t))
		return;
	b = diagnose_find_backend(cmd, t.route.backend);
	t.may_reach_member = t.is_forwarded || (b && has_other_member(cmd->deps->cluster, b));
	/* Without a usable server, a request would only repeat what the health checks report. */
	if (!d->sends_requests ||
		(b && !t.is_forwarded && backend_usable(b, false) + backend_usable(b, true) == 0)) {
		if (d->n_untried < DETECTIONS_MAX)
			d->untried[d->n_untried++] = t.route;
		return;
	}
	if (!t.is_forwarded && test_request_listener_address(l, &t.to))
		start_trial(cmd, d, l, &t);
	if (find_vip(cmd->deps->vip, l, &t) || find_public(cmd, l, &t))
		start_trial(cmd, d, l, &t);
}

/* Monitoring runs --check all the time, so its requests would distort the statistics. It sends them only
 * to confirm a suspected fault, or the repair of a known one. */
static bool needs_confirmation(struct command *cmd, struct diagnosis *d)
{
	size_t n;
	struct failure_item *items = failures_list(d->failures, d->normal, false, &n);
	bool found = false;

	for (size_t i = 0; i < n; i++)
		found |= items[i].row.is_fault ? diagnose_may_be_over(&items[i].row)
					       : diagnose_is_suspect(cmd, &items[i]);
	free(items);
	return found;
}

static bool names_tcp_listener(const struct config *c, const char *name)
{
	for (size_t i = 0; i < c->n_listeners; i++)
		if (c->listeners[i].mode == MODE_TCP && strcasecmp(c->listeners[i].name, name) == 0)
			return true;
	return false;
}

static void on_collected(void *arg)
{
	struct command *cmd = arg;
	struct diagnosis *d = cmd->state;
	const struct config *c = cmd->deps->process->config;

	if (!d->normal[0] || names_tcp_listener(c, d->sent))
		return on_flushed(cmd);
	d->sends_requests = !d->check || needs_confirmation(cmd, d);
	for (size_t i = 0; i < c->n_listeners; i++)
		try_listener(cmd, d, &c->listeners[i], span_of(d->path, d->path_size));
	if (d->n_trials == 0)
		on_flushed(cmd);
}

void diagnose_trials_start(void *arg)
{
	struct command *cmd = arg;
	struct diagnosis *d = cmd->state;

	d->waiter.done = on_collected;
	d->waiter.arg = cmd;
	failures_collect(cmd->deps->failures, &d->waiter);
}

void diagnose_trials_release(struct diagnosis *d)
{
	list_del(&d->waiter.link);
	worker_query_free(d->flush);
	for (unsigned i = 0; i < d->n_followups; i++)
		site_test_free(d->followups[i].test);
	for (unsigned i = 0; i < d->n_trials; i++) {
		failures_clear_trap(d->failures, &d->trials[i].trap);
		test_request_free(d->trials[i].request);
	}
	for (unsigned i = 0; i < d->n_tests; i++)
		detection_free(d->tests[i].detection);
}
