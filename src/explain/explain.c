#include "explain/explain.h"

#include "config/access/status_routes.h"
#include "config/middleware/type.h"
#include "config/reader/units.h"
#include "config/routing/nodes.h"
#include "explain/added_rules.h"
#include "explain/forwarding.h"
#include "explain/sample_request.h"
#include "idna/idna.h"
#include "runtime/hsts.h"
#include "runtime/local_hosts.h"
#include "runtime/maintenance.h"
#include "runtime/snapshot.h"
#include "tls/certs.h"
#include "tls/client.h"
#include "url/url.h"

#include <string.h>

struct query {
	struct sample_request sample;
	char sent[IDNA_SIZE];	    /* the name as a client would send it */
	char normal[HOSTNAME_SIZE]; /* "" if it is not a host name */
};

const char *explain_name_in(const char *url)
{
	struct url_parts u = url_split(url);

	return u.is_http || u.is_https ? u.after_scheme : url;
}

bool explain_host_in(const char *url, char *ret)
{
	const char *why, *word = explain_name_in(url);
	char ascii[IDNA_SIZE];

	return idna_to_ascii(span_of(word, strcspn(word, "/")), ascii, &why) == IDNA_OK &&
	       hostname_normalize(span_str(ascii), ret) > 0;
}

static void normalize_name(struct query *q)
{
	struct span name = q->sample.name;
	const char *why;

	if (idna_to_ascii(name, q->sent, &why) != IDNA_OK)
		snprintf(q->sent, sizeof(q->sent), "%.*s",
			name.n < IDNA_SIZE ? (int)name.n : IDNA_SIZE - 1, (const char *)name.p);
	if (hostname_normalize(span_str(q->sent), q->normal) < 0)
		q->normal[0] = '\0';
}

/* Tests whether a wildcard pattern such as "*.example.com" matches the name. */
static bool is_under(const char *pattern, const char *name)
{
	size_t suffix = strlen(pattern) - 1, n = strlen(name);

	return pattern[0] == '*' && n > suffix && strcmp(name + n - suffix, pattern + 1) == 0;
}

/* Returns the route's host pattern that matches `name` best: an exact name, or else the longest
 * wildcard. */
static const char *pattern_of(const struct config_route *route, const char *name)
{
	const char *best = "any name";
	size_t longest = 0;

	for (size_t i = 0; i < route->n_names; i++) {
		const char *pattern = route->names[i];

		if (strcmp(pattern, name) == 0)
			return pattern;
		if (is_under(pattern, name) && strlen(pattern) > longest) {
			best = pattern;
			longest = strlen(pattern);
		}
	}
	return best;
}

static const char *const proxy_names[] = {
	[PROXY_OFF] = "off", [PROXY_V1] = "v1", [PROXY_V2] = "v2"};

static void explain_server(const struct config_server *s, FILE *out)
{
	char addr[ADDR_TEXT_MAX];

	fprintf(out, "  server   %s %s", s->name,
		s->host.lookup ? s->host.lookup : addr_format(&s->addr, addr));
	if (s->host.lookup && s->addr.port != 0)
		fprintf(out, ":%u", s->addr.port);
	if (s->weight != 1)
		fprintf(out, ", weight %u%s", s->weight,
			s->weight == 0 ? " (gets no new connections)" : "");
	if (s->backup)
		fprintf(out, ", backup");
	fputc('\n', out);
}

static void explain_server_tls(const struct tls_client *tls, FILE *out)
{
	const char *origin = tls->follows_host ? "from the Host header" : "from the address";

	fprintf(out, "  tls      to servers, name %s, ",
		tls->server_name ? tls->server_name : origin);
	if (tls->verify)
		fprintf(out, "verified by %s", tls->ca ? tls->ca : "the system's CAs");
	else
		fprintf(out, "not verified");
	fprintf(out, "%s\n", tls->certificate ? ", with a client certificate" : "");
}

/* Prints a backend and its servers. `route` is NULL for default_backend. */
static void explain_backend(
	const struct config_backend *b, const struct config_route *route, FILE *out)
{
	const struct config_template *key = config_hash_key(route, b);

	fprintf(out, "  backend  %s (balance %s, proxy_protocol %s)\n", b->name,
		config_balance_name(config_route_balance(route, b->balance)),
		proxy_names[b->proxy_protocol]);
	if (key)
		fprintf(out, "  hash_key %s\n", key->text);
	if (b->tls)
		explain_server_tls(b->tls, out);
	if (b->sticky.cookie)
		fprintf(out, "  sticky   cookie %s\n", b->sticky.cookie);
	if (b->members)
		fprintf(out, "  members  every cluster member with the listener %s\n", b->members);
	for (size_t i = 0; i < b->n_servers; i++)
		explain_server(&b->servers[i], out);
}

static void explain_access(const struct addr_prefix *allow, size_t n_allow,
	const struct addr_prefix *deny, size_t n_deny, FILE *out)
{
	const struct config_explanation to = {.file = out};

	config_explain_networks(&to, "allow", allow, n_allow);
	config_explain_networks(&to, "deny", deny, n_deny);
}

static void explain_listener(const struct config_listener *l, const char *mode, FILE *out)
{
	fprintf(out, "listener %s (%s)", l->name, mode);
	for (size_t i = 0; i < l->n_binds; i++)
		fprintf(out, "%s %s", i ? "," : "", l->binds[i].text);
	fputc('\n', out);
	explain_access(l->allow, l->n_allow, l->deny, l->n_deny, out);
}

static void explain_client_cert(const struct config_listener *l, const char *name, FILE *out)
{
	const struct mtls_policy *p =
		l->tls ? mtls_policy_for(certs_policies(l->tls->certs), span_str(name)) : NULL;

	if (p)
		fprintf(out, "  client   certificate %s, CA %s\n",
			p->mode == CLIENT_AUTH_REQUIRED ? "required" : "optional", p->ca);
}

static void explain_pattern(
	const struct config_listener *l, const struct query *q, int route, FILE *out)
{
	const struct config_route *r = &l->routes[route];

	fprintf(out, "  pattern  %s%s%s (", pattern_of(r, q->normal), r->path ? r->path : "",
		r->path ? route_ending(r) : "");
	if (route_is_discovered(l, route))
		fprintf(out, "from containers: see `aegisctl show discovery`)\n");
	else
		fprintf(out, "routes[%d], line %d%s)\n", route, r->line,
			r->of_file ? r->of_file : "");
	if (r->match)
		fprintf(out, "  match    %s\n", r->match_text);
	if (r->priority != 0)
		fprintf(out, "  priority %d\n", r->priority);
}

static void explain_stream(const struct config *c, const struct snapshot *v,
	const struct config_listener *l, const struct query *q, FILE *out)
{
	int route, backend = local_hosts_route(v, l, span_str(q->normal), span_str(""), &route);

	explain_listener(l, l->mode == MODE_TCP ? "tcp" : "passthrough", out);
	if (l->non_tls_backend >= 0)
		fprintf(out, "  not TLS  backend %s\n", c->backends[l->non_tls_backend].name);
	if (l->preserve_port)
		fprintf(out, "  port     the one that the client connected to\n");
	if (l->tls)
		fprintf(out, "  tls      terminated here\n");
	explain_client_cert(l, q->normal, out);
	for (const struct config_alpn_routes *a = l->by_alpn; a; a = a->next) {
		int i = hostmatch_find(a->match, span_str(q->normal));

		if (i >= 0)
			fprintf(out, "  alpn     %s goes to backend %s (routes[%d], line %d)\n",
				a->protocol, c->backends[l->routes[i].backend].name, i,
				l->routes[i].line);
	}
	if (backend == ROUTE_NONE) {
		fprintf(out, "  no route: the client gets the TLS alert unrecognized_name (112)\n");
		return;
	}
	if (route == ROUTE_NONE && local_hosts_take(v, l, route, span_str(q->normal))) {
		fprintf(out, "  pattern  default_backend: the listener %s has this host\n",
			l->inner->name);
	} else if (route == ROUTE_NONE) {
		fprintf(out, "  pattern  default_backend: %s\n",
			l->mode == MODE_TCP && l->n_routes == 0 ? "every connection"
								: "no route matches the name");
	} else {
		const struct config_route *r = &l->routes[route];

		explain_pattern(l, q, route, out);
		explain_access(r->allow, r->n_allow, r->deny, r->n_deny, out);
	}
	explain_backend(&c->backends[backend], route == ROUTE_NONE ? NULL : &l->routes[route], out);
}

/* --- mode = "http" --- */

void explain_middleware(const struct config *c, const struct config_listener *l,
	const struct config_route *route, FILE *out)
{
	const struct config_explanation to = {c, out};
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	size_t n = config_middleware_chain(l, route, groups);

	for (size_t i = 0; i < n; i++) {
		if (groups[i]->name)
			config_explain(&to, "uses     middleware %s", groups[i]->name);
		for (size_t k = 0; k < config_n_types; k++)
			if (config_middleware_has(groups[i], k))
				config_middleware_types[k]->explain(groups[i], &to);
	}
	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; k < config_n_types; k++)
			if (config_middleware_waits_for(k, groups, i, n) < n)
				config_explain(&to, "limit    runs after auth, which sets %s",
					config_middleware_types[k]->counted_header(groups[i]));
}

static void explain_redirect(const struct config_redirect *r, FILE *out)
{
	fprintf(out, "  redirect %u to %s://%s%s\n", r->status, r->scheme ? r->scheme : "SCHEME",
		r->host ? r->host : "HOST", r->path ? r->path : "/PATH");
}

static void explain_health(const struct config *c, const struct config_respond *r, FILE *out)
{
	fprintf(out, "  respond  200 if each of these backends has a server up:");
	for (size_t i = 0; i < r->n_healthy_if; i++)
		fprintf(out, "%s %s", i ? "," : "", c->backends[r->healthy_if[i]].name);
	fprintf(out, "; otherwise 503\n");
}

static void explain_nodes(const struct config *c, const struct config_route *r, FILE *out)
{
	for (size_t i = 0; i < r->n_nodes; i++)
		fprintf(out, "%s%s", i ? ", " : "  nodes    ", r->nodes[i]);
	if (config_route_leaves_out(r, c->node))
		fprintf(out, ", and not this node (%s): the request goes there, or gets 503",
			c->node);
	if (r->n_nodes > 0)
		fputc('\n', out);
	if (r->spread)
		fprintf(out, "  spread   %s\n",
			c->cluster.name ? "the copies of several nodes may share the requests"
					: "has no effect until this node is in a cluster");
}

static void explain_restart_wait(const struct config_backend *b, FILE *out)
{
	char wait[32];

	if (b->restart_wait_ms > 0)
		fprintf(out, "  restart  requests wait up to %s for a server of %s\n",
			config_duration_text(b->restart_wait_ms, wait), b->name);
}

static void explain_backends(const struct config *c, const struct config_route *r, FILE *out)
{
	uint32_t total = 0;

	explain_nodes(c, r, out);
	for (size_t i = 0; r->split && i < r->split->n_shares; i++)
		total += r->split->shares[i].weight;
	for (size_t i = 0; i < config_route_n_backends(r); i++) {
		if (r->split)
			fprintf(out, "  split    weight %u of %u\n", r->split->shares[i].weight,
				total);
		explain_backend(&c->backends[config_route_backend(r, i)], r, out);
		explain_restart_wait(&c->backends[config_route_backend(r, i)], out);
	}
}

static void explain_files(const struct config *c, const struct config_route *r, FILE *out)
{
	const struct config_files *files = r->files;
	struct span mount = config_route_mount(r);
	char age[32];

	explain_nodes(c, r, out);
	fprintf(out, "  files    %.*s/ is the folder %s (backend %s)\n", (int)mount.n, mount.p,
		files->root, c->backends[r->backend].name);
	if (files->fallback)
		fprintf(out, "  fallback %s for missing pages\n", files->fallback);
	if (files->listing)
		fprintf(out, "  listing  of directories without index.html\n");
	if (files->max_age_ms > 0)
		fprintf(out, "  max_age  %s\n", config_duration_text(files->max_age_ms, age));
}

static void explain_action(const struct config *c, const struct config_route *r, FILE *out)
{
	switch (r->action) {
	case ACTION_BACKEND:
		explain_backends(c, r, out);
		break;
	case ACTION_FILES:
		explain_files(c, r, out);
		break;
	case ACTION_REDIRECT:
		explain_redirect(&r->redirect, out);
		break;
	case ACTION_RESPOND:
		if (r->awaited_backend > 0)
			explain_restart_wait(&c->backends[r->awaited_backend - 1], out);
		if (config_route_lacks_container(r) && r->container)
			fprintf(out, "  respond  503 for container %s: %s\n", r->container,
				r->closed);
		else
			fprintf(out, "  respond  %u, %s, %zu bytes\n", r->respond.status,
				r->respond.type, r->respond.body_len);
		break;
	case ACTION_STATUS:
		fprintf(out, "  respond  the status of this node\n");
		break;
	case ACTION_HEALTH:
		explain_health(c, &r->respond, out);
		break;
	}
}

static void explain_hsts(const struct config_listener *l, int route, struct span host, FILE *out)
{
	const char *value = l->tls ? hsts_of_site(l, route, host) : NULL;

	if (value)
		fprintf(out, "  hsts     %s\n", value[0] ? value : "off");
}

static void explain_http(const struct config *c, const struct snapshot *v,
	const struct config_listener *l, const struct query *q, FILE *out)
{
	struct match_input in = sample_request_input(&q->sample, span_str(q->normal));
	bool skipped[INT16_MAX] = {0};
	size_t slashes;
	int route;

	in.skipped = skipped;
	route = route_find(l, &in, &slashes);
	explain_listener(l, "http", out);
	explain_client_cert(l, q->normal, out);
	for (size_t i = 0; i < l->n_routes; i++)
		if (skipped[i] && (int)i != route)
			fprintf(out, "  skipped  routes[%zu], line %d, which needs: %s\n", i,
				l->routes[i].line, l->routes[i].match_text);
	if (route == ROUTE_MATCH_LIMIT) {
		fprintf(out,
			"  a regular expression exceeds the match limit: the client gets 400\n");
		return;
	}
	if (route == ROUTE_BAD_PATH) {
		fprintf(out, "  the path is invalid or ambiguous: the client gets 400\n");
		return;
	}
	if (v && v->maintenance && maintenance_set_has(v->maintenance, in.host) &&
		(route == ROUTE_NONE || maintenance_replaces(&l->routes[route]))) {
		fprintf(out,
			"  the host is in maintenance: the client gets 503 after the middleware\n");
		if (route == ROUTE_NONE)
			return;
	} else if (explain_forwarding(v, l, route, &in, out).is_foreign) {
		return;
	} else if (in.closed_by && route >= 0) {
		explain_middleware(c, l, &l->routes[route], out);
		if (explain_added_rules(c, &l->routes[route], &in, out))
			fprintf(out, "  the site and a container's router lack each other's access "
				     "rules: "
				     "the client gets 503\n");
		return;
	}
	if (route == ROUTE_NONE) {
		explain_middleware(c, l, NULL, out);
		fprintf(out, "  no route: the client gets 404\n");
		return;
	}
	explain_pattern(l, q, route, out);
	explain_hsts(l, route, in.host, out);
	explain_middleware(c, l, &l->routes[route], out);
	if (status_routes_needs_address(l, &l->routes[route], in.host))
		fprintf(out, "  status   certain addresses: without an access rule or public = "
			     "true, only private ones get more than /health and /ready\n");
	if (explain_added_rules(c, &l->routes[route], &in, out))
		explain_action(c, &l->routes[route], out);
}

const char *explain_name(const struct config *c, const char *name, FILE *out)
{
	return explain_name_in_cluster(c, NULL, name, out);
}

const char *explain_name_in_cluster(
	const struct config *c, const struct snapshot *v, const char *name, FILE *out)
{
	struct query q;
	const char *error = sample_request_parse(explain_name_in(name), &q.sample);

	if (error)
		return error;
	normalize_name(&q);
	fprintf(out, "name     %s\n", q.sent[0] ? q.sent : "none (a ClientHello without SNI)");
	if (q.sample.target.n > 0)
		fprintf(out, "path     %.*s%s\n", (int)q.sample.target.n,
			(const char *)q.sample.target.p,
			config_has_listener(c, MODE_HTTP) ? "" : " (ignored in passthrough mode)");
	for (size_t i = 0; i < c->n_listeners; i++) {
		const struct config_listener *l = &c->listeners[i];

		if (l->mode == MODE_HTTP)
			explain_http(c, v, l, &q, out);
		else
			explain_stream(c, v, l, &q, out);
	}
	if (c->n_listeners == 0)
		fprintf(out, "no route: there is no listener\n");
	return NULL;
}
