#include "control/lifecycle/shared_config/host_tests.h"

#include "base/hostname.h"
#include "config/discovered/discovery.h"
#include "config/routing/addr_set.h"
#include "config/routing/nodes.h"
#include "control/backends/servers/servers.h"
#include "control/lifecycle/shared_config/shared_config.h"
#include "control/monitoring/failures/advice.h"
#include "control/monitoring/site_test/site_test.h"
#include "control/security/certs/certificates.h"
#include "runtime/forwarding/reach.h"
#include "runtime/route.h"
#include "tls/certs.h"
#include "tls/client.h"

#include <errno.h>
#include <stdio.h>

enum { TIMEOUT_MS = 3000, FOLLOW_MS = 4000 };

static const struct certs *certs_of(
	const struct shared_config_deps *deps, const struct host_target *t)
{
	return certificates_of(
		deps->certificates, (size_t)(t->listener - deps->process->config->listeners));
}

static const struct backend *backend_of(
	const struct shared_config_deps *deps, const struct host_target *t)
{
	return t->backend ? servers_backend(deps->servers,
				    (size_t)(t->backend - deps->process->config->backends))
			  : NULL;
}

static bool takes_clients(const struct server *s)
{
	return s->admin == SERVER_READY && s->weight > 0 && !s->leaving;
}

enum { TEST_HOST_SIZE = HOSTNAME_SIZE + 16 };

/* Returns a name that the target's host or wildcard matches. */
static const char *test_host(const struct host_target *t, char buf[TEST_HOST_SIZE])
{
	snprintf(buf, TEST_HOST_SIZE, "%s%s",
		t->host[0] == '*' || !t->host[0] ? "aegislb-test" : "",
		t->host + (t->host[0] == '*'));
	return buf;
}

static const char *test_path(const struct host_target *t)
{
	return t->route && t->route->path && t->route->path[0] ? t->route->path : "/";
}

/* --- tests without a connection --- */

/* Returns the route that gets the target's requests. A route with a higher precedence can hide its own. */
static const struct config_route *effective_route(const struct host_target *t)
{
	const struct http_request request = {
		.method_text = span_str("GET"), .path = span_str(test_path(t))};
	char host[TEST_HOST_SIZE];
	struct match_input in = {.host = span_str(test_host(t, host)), .request = &request};
	size_t skip;
	int found;

	if (t->listener->mode != MODE_HTTP || t->route->match || t->route->closed)
		return t->route;
	found = route_find(t->listener, &in, &skip);
	return found >= 0 ? &t->listener->routes[found] : t->route;
}

/* The listed nodes test the servers. They may activate the revision after this node, so only what does not
 * depend on their revision is tested here. */
static enum host_result test_nodes(const struct shared_config_deps *deps,
	const struct host_target *t, char cause[HOST_CAUSE_SIZE])
{
	const struct forwarding *f = forwarding_of(servers_snapshot(deps->servers));
	const char *why = config_why_not_forwarded(deps->process->config, t->listener, t->route);

	for (size_t i = 0; !why && f && i < f->n_nodes; i++)
		if (f->nodes[i].is_live && f->nodes[i].key &&
			!config_route_leaves_out(t->route, f->nodes[i].name))
			return HOST_PASSED;
	snprintf(cause, HOST_CAUSE_SIZE, "this node cannot forward it, because %s",
		why ? why : "none of its nodes is up and accepts forwarded requests");
	return HOST_FAILED;
}

static bool is_elsewhere(const struct host_target *t)
{
	return t->route && t->backend && t->backend->elsewhere;
}

/* A closed route responds with a fixed status, which the listener test would accept. */
static enum host_result test_route(const struct host_target *t, char cause[HOST_CAUSE_SIZE])
{
	const struct config_route *r = t->route ? effective_route(t) : NULL;

	if (!r || !r->closed)
		return HOST_PASSED;
	if (r->state != CONTAINER_SERVING)
		return HOST_UNTESTED;
	snprintf(cause, HOST_CAUSE_SIZE, "its route is closed: %.220s", r->closed);
	return HOST_FAILED;
}

/* Clients reject an expired certificate, and the placeholder that ACME serves before its first order. */
static enum host_result test_certificate(
	const struct certs *certs, const char *host, char cause[HOST_CAUSE_SIZE])
{
	if (!certs || !host[0])
		return HOST_UNTESTED;
	for (enum cert_kind kind = 0; certs_cover(certs, span_str(host)) && kind < CERT_KINDS;
		kind++) {
		const struct cert *c = certs_for(certs, span_str(host), kind);

		if (c && c->origin != CERT_PLACEHOLDER && c->not_after > time(NULL))
			return HOST_PASSED;
	}
	snprintf(cause, HOST_CAUSE_SIZE, "no certificate covers it");
	return HOST_FAILED;
}

static enum host_result test_server_health(const struct server *s, struct mono since)
{
	if (s->unresolved)
		return HOST_FAILED;
	if (!s->check || since.us == 0)
		return server_is_up(s) ? HOST_PASSED : HOST_FAILED;
	if (s->last_check.status == CHECK_INI || !mono_reached(s->last_check_at, since))
		return HOST_PENDING;
	return check_statuses[s->last_check.status].ok ? HOST_PASSED : HOST_FAILED;
}

static enum host_result test_health(
	const struct backend *b, struct mono since, char cause[HOST_CAUSE_SIZE])
{
	char addr[ADDR_TEXT_MAX], text[CHECK_CAUSE_MAX];
	const struct server *failed = NULL;
	bool is_pending = false;

	if (!b || b->conf->elsewhere)
		return HOST_UNTESTED;
	for (size_t i = 0; i < b->n_servers; i++) {
		enum host_result result = takes_clients(b->servers[i])
						  ? test_server_health(b->servers[i], since)
						  : HOST_UNTESTED;

		if (result == HOST_PASSED)
			return HOST_PASSED;
		is_pending |= result == HOST_PENDING;
		failed = result == HOST_FAILED ? b->servers[i] : failed;
	}
	if (is_pending)
		return HOST_PENDING;
	if (!failed)
		snprintf(cause, HOST_CAUSE_SIZE, "no server takes clients");
	else
		snprintf(cause, HOST_CAUSE_SIZE, "server %.80s fails its health check: %.140s",
			failed->unresolved ? failed->name : addr_format(&failed->addr, addr),
			check_cause(&failed->last_check, text));
	return HOST_FAILED;
}

/* A listener requires a PROXY header from the sources that may send one. A balancer may connect from any
 * of its addresses. */
static bool agree_on_proxy(
	const struct config_listener *l, const struct forwarding_node *balancer, bool sends)
{
	bool accepts = l->accept_cluster ||
		       addr_in_any(&balancer->addr, l->accept_proxy, l->n_accept_proxy);

	for (size_t i = 0; sends && i < balancer->addresses.n; i++)
		accepts |= addr_in_any(
			&balancer->addresses.all[i], l->accept_proxy, l->n_accept_proxy);
	return accepts == sends;
}

static bool has_server(const struct forwarding_pool *pool, const struct forwarding_listener *l)
{
	for (size_t i = 0; l && i < pool->n; i++)
		if (pool->servers[i].listener == l)
			return true;
	return false;
}

/* This node's own requests do not take the balancers' way, so it compares their announcements. */
static enum host_result test_balancers(const struct shared_config_deps *deps,
	const struct config_listener *l, struct mono since, char cause[HOST_CAUSE_SIZE])
{
	const struct forwarding *f = forwarding_of(servers_snapshot(deps->servers));
	const struct forwarding_listener *own = f ? forwarding_own_listener(f, l->name) : NULL;
	bool is_used = false;

	if (!f || !f->fronts || l->mode != MODE_HTTP)
		return HOST_UNTESTED;
	for (const struct forwarding_front *front = f->fronts; front; front = front->next) {
		for (const struct forwarding_pool *p = front->pools;
			p < front->pools + front->n_pools; p++) {
			if (!has_server(p, own))
				continue;
			if (agree_on_proxy(l, front->node, p->sends_proxy)) {
				is_used = true;
				continue;
			}
			snprintf(cause, HOST_CAUSE_SIZE,
				"balancer %.64s sends %s PROXY header, which does not match "
				"accept_proxy "
				"of listener %.64s",
				front->node->name, p->sends_proxy ? "a" : "no", l->name);
			if (front->node->is_live)
				return HOST_FAILED;
		}
	}
	if (is_used)
		return HOST_PASSED;
	snprintf(cause, HOST_CAUSE_SIZE, "no balancer passes clients to listener %.64s", l->name);
	return since.us == 0 || mono_reached(mono_now(), mono_add_ms(since, FOLLOW_MS))
		       ? HOST_FAILED
		       : HOST_PENDING;
}

enum host_result host_test_now(const struct shared_config_deps *deps, enum host_test test,
	const struct host_target *t, struct mono since, char cause[HOST_CAUSE_SIZE])
{
	if (test == HOST_TEST_ROUTE)
		return is_elsewhere(t) ? test_nodes(deps, t, cause) : test_route(t, cause);
	if (test == HOST_TEST_BALANCERS)
		return test_balancers(deps, t->listener, since, cause);
	return test == HOST_TEST_CERTIFICATE ? test_certificate(certs_of(deps, t), t->host, cause)
					     : test_health(backend_of(deps, t), since, cause);
}

/* --- tests with a connection --- */

/* Takes turns among the servers that are up, or else among all that take clients. */
static const struct server *pick_server(const struct backend *b, unsigned turn)
{
	for (unsigned any = 0; b && any <= 1; any++) {
		const struct server *found = NULL;
		size_t n = 0;

		for (size_t i = 0; i < b->n_servers; i++) {
			const struct server *s = b->servers[i];

			if (takes_clients(s) && !s->unresolved && (any || server_is_up(s)) &&
				n++ <= turn)
				found = s;
		}
		if (found)
			return found;
	}
	return NULL;
}

/* The health checks test the servers of a TCP listener, which a silent connection can harm. A server that
 * expects a PROXY header is only connected to, because the test has no client to name in it. */
static bool plan_server_test(const struct shared_config_deps *deps, const struct host_target *t,
	unsigned turn, struct test_request_setup *setup)
{
	const struct server *s = pick_server(backend_of(deps, t), turn);
	const struct config_backend *b = t->backend;

	if (!s || b->members || b->files || t->listener->preserve_port ||
		(t->listener->mode == MODE_TCP && b->health.steps != 0))
		return false;
	setup->target = test_target_of_server(s, t->listener->mode == MODE_PASSTHROUGH);
	if (t->listener->mode == MODE_TCP || b->proxy_protocol != PROXY_OFF)
		setup->kind = TEST_CONNECT;
	return true;
}

/* A TLS server that expects a client certificate, or its own name with rewritten requests, may refuse the
 * test request and still serve clients. Only a failed handshake counts against it. */
static bool may_refuse_test(const struct host_target *t)
{
	const struct tls_client *tls = t->backend ? t->backend->tls : NULL;

	return tls && (tls->certificate || (tls->server_name && test_request_is_rerouted(
									t->listener, t->route)));
}

static bool admits(
	const struct addr *client, const struct addr_set *allow, const struct addr_set *deny)
{
	return (!allow || addr_set_has(allow, client)) && !addr_set_has(deny, client);
}

/* Skips a target that refuses this node's own connections on purpose, or that they would not reach. */
static bool plan_listener_test(const struct shared_config_deps *deps, const struct host_target *t,
	struct test_request_setup *setup)
{
	struct test_target *to = &setup->target;
	const struct config_listener *l = t->listener;
	const struct config_route *r = t->route;
	const struct certs *certs = certs_of(deps, t);
	const struct mtls_policy *mtls =
		certs ? mtls_policy_for(certs_policies(certs), span_str(setup->host)) : NULL;

	if (l->mode == MODE_TCP || !test_request_listener_address(l, &to->addr) ||
		(mtls && mtls->mode == CLIENT_AUTH_REQUIRED) ||
		!admits(&to->addr, l->allow_set, l->deny_set))
		return false;
	return !r || (!r->closed && !r->match && r->n_alpn == 0 &&
			     admits(&to->addr, r->allow_set, r->deny_set));
}

/* Tests whether the server would get an SNI that no client causes, and that it may refuse. */
static bool sends_unknown_sni(enum host_test test, const struct host_target *t)
{
	if (!t->backend || !t->backend->tls || !t->backend->tls->follows_host)
		return false;
	return t->host[0] == '*' || !t->host[0] ||
	       (test == HOST_TEST_SERVER && test_request_is_rerouted(t->listener, t->route));
}

/* Such a route responds with 503 while the listed nodes still have another list or other access rules. */
static bool reports_on_other_nodes(const struct config *c, const struct config_route *r)
{
	for (size_t i = 0; r && config_route_is_health_endpoint(r) && i < r->respond.n_healthy_if;
		i++)
		if (c->backends[r->respond.healthy_if[i]].elsewhere)
			return true;
	return false;
}

bool host_probe_start(const struct shared_config_deps *deps, struct host_probe *p,
	enum host_test test, const struct host_target *t, unsigned turn, void (*done)(void *arg),
	void *arg)
{
	struct failure earlier = p->_trap.caught.count > 0 ? p->_trap.caught : p->_earlier;
	char host[TEST_HOST_SIZE];
	struct test_request_setup setup = {.base = deps->base,
		.servers = deps->servers,
		.host = test_host(t, host),
		.path = span_str(t->route && t->route->private_path ? "/" : test_path(t)),
		.timeout_ms = TIMEOUT_MS,
		.done = done,
		.arg = arg};

	if (turn == 0)
		earlier.count = 0;
	host_probe_release(deps, p);
	if (is_elsewhere(t) || reports_on_other_nodes(deps->process->config, t->route) ||
		sends_unknown_sni(test, t))
		return false;
	if (test == HOST_TEST_SERVER ? !plan_server_test(deps, t, turn, &setup)
				     : !plan_listener_test(deps, t, &setup))
		return false;
	*p = (struct host_probe){._earlier = earlier,
		._to = setup.target.addr,
		._test = test,
		._is_fixed = t->route && t->listener->mode == MODE_HTTP &&
			     config_route_is_fixed(t->route),
		._is_passthrough = t->listener->mode == MODE_PASSTHROUGH,
		._may_refuse_test = test == HOST_TEST_SERVER && may_refuse_test(t),
		._only_connects = setup.kind == TEST_CONNECT};
	p->_request = test == HOST_TEST_SERVER ? test_request_new(&setup)
					       : site_test_request(&setup, t->listener, false,
							 deps->failures, &p->_trap);
	return p->_request != NULL;
}

/* A passthrough server that refuses the handshake may want a certificate that only its clients have. A
 * server that expects TLS often answers plain HTTP with 400. */
static bool server_has_passed(const struct host_probe *p, const struct probe_record *r)
{
	if (p->_only_connects)
		return r->stage != STAGE_CONNECT;
	if (p->_is_passthrough && (r->got_alert || r->stage > STAGE_HANDSHAKE))
		return true;
	return r->is_http2 || (r->status != 0 && r->status != 400);
}

static void describe_result(
	const struct host_probe *p, const struct probe_record *r, struct textbuf *out)
{
	if (r->status != 0)
		textbuf_fmt(out, "HTTP status %u", r->status);
	else if (r->check.status == CHECK_L6CERTIFICATE ||
		 (r->got_alert && p->_test == HOST_TEST_SERVER))
		textbuf_fmt(out, "the TLS handshake failed: %s", r->check.detail);
	else if (r->stage == STAGE_HANDSHAKE && r->error != ETIMEDOUT)
		textbuf_str(out, "the TLS handshake failed");
	else
		textbuf_str(out, r->error ? strerror(r->error) : "no HTTP response");
}

enum host_result host_probe_result(const struct host_probe *p, char cause[HOST_CAUSE_SIZE])
{
	const struct probe_record *r = p->_request ? test_request_result(p->_request) : NULL;
	const struct failure *f = p->_trap.caught.count > 0 ? &p->_trap.caught : &p->_earlier;
	struct textbuf text = {0};
	char addr[ADDR_TEXT_MAX];

	if (!r)
		return p->_request ? HOST_PENDING : HOST_UNTESTED;
	if (p->_test == HOST_TEST_SERVER
			? server_has_passed(p, r)
			: r->stage == STAGE_NOT_HTTP ||
				  (r->status != 0 && (r->status < 500 || p->_is_fixed)))
		return HOST_PASSED;
	if (p->_may_refuse_test && r->stage > STAGE_HANDSHAKE && !r->got_alert)
		return HOST_UNTESTED;
	if (f->count > 0 && failure_blame(f) == BLAME_CLIENT) /* a limit has refused the test */
		return HOST_UNTESTED;
	if (p->_test == HOST_TEST_SERVER)
		textbuf_fmt(&text, "server %s: ", addr_format(&p->_to, addr));
	describe_result(p, r, &text);
	if (f->count > 0) {
		textbuf_str(&text, ": ");
		failure_describe(f, &text);
	}
	snprintf(cause, HOST_CAUSE_SIZE, "%.*s", (int)text.len, text.buf ? text.buf : "");
	textbuf_release(&text);
	return HOST_FAILED;
}

void host_probe_release(const struct shared_config_deps *deps, struct host_probe *p)
{
	failures_clear_trap(deps->failures, &p->_trap);
	test_request_free(p->_request);
	memset(p, 0, sizeof(*p));
}
