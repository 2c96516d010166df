/* Turns entry points into listeners. An entry point speaks any protocol and a listener only one, so
 * the routers decide the mode. If they need several, a passthrough listener takes the port and
 * forwards to listeners on loopback addresses. */
#include "ctl/import/ports.h"
#include "ctl/import/traefik/internal.h"
#include "net/addr.h"

#include <stdlib.h>
#include <sys/param.h>

enum { DAY_MS = 86400000, DISCOVERED_MAX = 32 };

struct plan {
	struct traefik *t;
	const struct entrypoint *e;
	struct ports *taken;	/* by anything in the output */
	struct ports *loopback; /* by entry points that cover 127.0.0.1 */
	unsigned inner_port;	/* 0: not chosen yet */
	bool has[KINDS];
	bool is_shared; /* a passthrough listener has the port */
};

/* --- modes --- */

static bool is_called(const struct entrypoint *e, const char *word)
{
	for (const char *p = e->name; *p; p++)
		if (strncasecmp(p, word, strlen(word)) == 0)
			return true;
	return false;
}

static bool looks_like_https(const struct entrypoint *e)
{
	return e->port == 443 || e->port == 8443 || is_called(e, "secure") || is_called(e, "https");
}

static bool looks_like_web(const struct entrypoint *e)
{
	return looks_like_https(e) || e->port == 80 || e->port == 8080 || is_called(e, "web") ||
	       is_called(e, "http") || strcmp(e->name, "traefik") == 0;
}

/* `named` counts the routers that name the entry point, and `implied` those that name none. */
static bool speaks_https(const struct entrypoint *e, const size_t *named, const size_t *implied)
{
	if (e->tls.on || e->redirects)
		return e->tls.on;
	if (looks_like_https(e))
		return named[KIND_HTTPS] || !named[KIND_HTTP];
	if (looks_like_web(e) || named[KIND_HTTP])
		return false;
	return named[KIND_HTTPS] || (implied[KIND_HTTPS] && !implied[KIND_HTTP]);
}

/* Returns false if the entry point needs no listener. */
static bool choose_modes(struct plan *p)
{
	size_t named[KINDS] = {0}, implied[KINDS] = {0}, n_http, n_tcp;
	const struct entrypoint *e = p->e;
	struct traefik *t = p->t;
	bool is_https, has_http;
	enum kind kind;

	for (size_t i = 0; i < t->n_routers; i++)
		if (router_uses(&t->routers[i], e, &kind) && t->routers[i].is.rule.n > 0)
			(t->routers[i].is.entrypoints.n > 0 ? named : implied)[kind]++;
	n_http = named[KIND_HTTP] + named[KIND_HTTPS];
	n_tcp = named[KIND_TCP] + named[KIND_TLS] + named[KIND_PASSTHROUGH];
	is_https = speaks_https(e, named, implied);
	if (n_http + n_tcp == 0 && strcasecmp(e->name, t->metrics_entrypoint) == 0 &&
		e->port != 80 && e->port != 443)
		return false;
	has_http = n_http > 0 || e->tls.on;
	if (n_tcp > 0 || (implied[KIND_PASSTHROUGH] && looks_like_https(e) && !t->docker))
		has_http |= looks_like_https(e) &&
			    (implied[KIND_HTTPS] || (t->docker && e->port == 443));
	else
		has_http |= looks_like_web(e) || e->middlewares.n > 0 ||
			    (!t->docker && !implied[KIND_TLS] && !implied[KIND_PASSTHROUGH]);
	p->has[KIND_TCP] = named[KIND_TCP] || implied[KIND_TCP];
	p->has[KIND_HTTPS] = has_http && is_https;
	p->has[KIND_HTTP] = has_http && !is_https && !p->has[KIND_TCP];
	for (kind = KIND_TLS; kind <= KIND_PASSTHROUGH; kind++)
		p->has[kind] = named[kind] || (implied[kind] && !p->has[KIND_HTTP]);
	p->is_shared =
		p->has[KIND_PASSTHROUGH] ||
		p->has[KIND_HTTP] + p->has[KIND_HTTPS] + p->has[KIND_TCP] + p->has[KIND_TLS] > 1;
	return true;
}

/* --- listeners --- */

static void add_to_discovery(struct plan *p, const char *name)
{
	struct traefik *t = p->t;
	size_t n = 0;

	if (!t->docker)
		return;
	for (const struct conf *c = conf_list(t->docker, "entrypoint")->first; c; c = c->next)
		n++;
	if (n == DISCOVERED_MAX) {
		import_report(t->im, IMPORT_DIFFERS, p->e->at,
			"entry point %s: containers can use at most 32 listeners", p->e->name);
		return;
	}
	conf_append(t->docker, "entrypoint", name);
	if (p->e->is_default)
		conf_append(t->docker, "default_entrypoint", name);
}

/* Returns where "[IP:]HOST:CONTAINER" publishes `port`, or NULL. Both ports may be ranges. */
static const char *published_at(struct arena *a, const char *mapping, unsigned port)
{
	const char *colon = strrchr(mapping, ':'), *host = colon, *ip, *bind;
	unsigned long first, last;
	struct addr addr;
	char *end;

	if (!colon)
		return NULL;
	while (host > mapping && host[-1] != ':')
		host--;
	first = strtoul(colon + 1, &end, 10);
	last = *end == '-' ? strtoul(end + 1, NULL, 10) : first;
	ip = arena_printf(a, "%.*s", (int)(host > mapping ? host - mapping - 1 : 0), mapping);
	bind = arena_printf(a, strchr(ip, ':') && *ip != '[' ? "[%s]:%lu" : "%s:%lu",
		*ip ? ip : "*", strtoul(host, NULL, 10) + port - first);
	return port >= first && port <= last && host < colon && addr_parse(bind, true, &addr)
		       ? bind
		       : NULL;
}

bool listeners_is_published(const struct traefik *t, unsigned port)
{
	const struct node *ports = node_child(t->root, "published ports");

	for (const struct node *n = ports ? ports->first : NULL; n; n = n->next)
		if (published_at(t->arena, n->text, port))
			return true;
	return !ports;
}

/* Reserves an entry point's ports, so that the listeners written before it avoid them too. */
static void reserve_ports(struct plan *p, const struct entrypoint *e)
{
	const struct node *ports = node_child(p->t->root, "published ports");
	struct addr addr;

	ports_reserve(p->taken, e->bind);
	for (const struct node *n = ports ? ports->first : NULL; n; n = n->next) {
		const char *bind = published_at(p->t->arena, n->text, e->port);

		if (!bind || !addr_parse(bind, true, &addr))
			continue;
		ports_reserve(p->taken, bind);
		if (bind[0] == '*' || addr_is_any(&addr) || addr_is_loopback(&addr))
			ports_reserve(p->loopback, bind);
	}
}

/* A local server with the entry point's port does not move it, because that server is the entry point. */
static const char *unpublished_bind(struct plan *p)
{
	unsigned port = p->e->port;

	if (ports_has(p->loopback, port)) {
		port = ports_take(p->taken, port);
		import_report(p->t->im, IMPORT_DIFFERS, p->e->at,
			"entry point %s: moved to port %u, because another one has port %u on the "
			"host",
			p->e->name, port, p->e->port);
	}
	ports_reserve(p->loopback, p->e->bind);
	return arena_printf(p->t->arena, "127.0.0.1:%u", port);
}

/* Binds what the Compose file publishes, so that no more clients reach the port than before. */
static void add_binds(struct plan *p, struct conf *listener)
{
	const struct node *ports = node_child(p->t->root, "published ports");

	for (const struct node *n = ports ? ports->first : NULL; n; n = n->next) {
		const char *bind = published_at(p->t->arena, n->text, p->e->port);

		if (bind)
			conf_append(listener, "bind", bind);
	}
	if (conf_find(listener, "bind"))
		return;
	conf_append(listener, "bind", ports ? unpublished_bind(p) : p->e->bind);
	if (ports)
		import_report(p->t->im,
			node_child(p->t->root, "other containers") ? IMPORT_DIFFERS : IMPORT_NOTE,
			p->e->at,
			"entry point %s: no fixed port is published, so it binds loopback, which "
			"containers cannot reach",
			p->e->name);
}

/* `loopback` is the last byte of an inner listener's address, or 0 for the entry point's own. */
static struct conf *add_listener(struct plan *p, const char *suffix, const char *mode, int loopback)
{
	const struct entrypoint *e = p->e;
	struct traefik *t = p->t;
	struct conf *all = conf_list(t->im->conf, "listeners");
	const char *name =
		section_unique_name(t->im, all, arena_printf(t->arena, "%s%s", e->name, suffix));
	struct conf *listener = conf_group(all, NULL);

	conf_string(listener, "name", name);
	conf_string(listener, "mode", mode);
	if (loopback) {
		if (!p->inner_port)
			p->inner_port = ports_take(
				p->taken, e->port < 20000 ? e->port + 10000 : e->port - 10000);
		conf_append(listener, "bind",
			arena_printf(t->arena, "127.0.0.%d:%u", loopback, p->inner_port));
		conf_append(listener, "accept_proxy", "127.0.0.0/8");
	} else {
		add_binds(p, listener);
	}
	for (size_t i = 0; !loopback && i < e->accept_proxy.n; i++)
		conf_append(listener, "accept_proxy", e->accept_proxy.items[i]);
	add_to_discovery(p, name);
	return listener;
}

static void set_timeout(struct conf *listener, const char *key, int64_t ms)
{
	conf_duration(conf_group(listener, "timeouts"), key, ms > DAY_MS ? 0 : (uint64_t)ms);
}

static void close_http(struct plan *p, struct conf *listener, const char *why)
{
	struct conf *route = conf_group(conf_list(listener, "routes"), NULL);

	import_report(p->t->im, IMPORT_DIFFERS, p->e->at,
		"entry point %s: %s, so all its routes are closed", p->e->name, why);
	conf_comment(route, "CLOSED: %s. Delete this route to serve the others without that.", why);
	conf_string(conf_group(route, "match"), "path_prefix", "/");
	conf_int(route, "priority", 1000000);
	conf_int(conf_group(route, "respond"), "status", 503);
}

static void write_http3(struct plan *p, struct conf *listener)
{
	const char *port = strrchr(conf_find(listener, "bind")->first->text, ':') + 1;

	if (!p->e->has_http3 || !p->has[KIND_HTTPS])
		return;
	if (p->is_shared ||
		(p->e->advertised_port && p->e->advertised_port != strtol(port, NULL, 10)))
		import_report(p->t->im, IMPORT_DIFFERS, p->e->at,
			"entry point %s: HTTP/3 is left off, because it needs a port without TCP "
			"routers, and "
			"advertises that port",
			p->e->name);
	else
		conf_bool(listener, "quic", true);
}

static struct conf *write_http(struct plan *p)
{
	enum kind kind = p->has[KIND_HTTPS] ? KIND_HTTPS : KIND_HTTP;
	struct conf *listener = add_listener(p, "", "http", p->is_shared ? 2 : 0);
	const struct transport *x = &p->t->transport[0];
	const struct entrypoint *e = p->e;
	const char *missing;
	bool has_options;

	section_merge(listener, e->keys);
	set_timeout(listener, "connect", x->dial_ms);
	set_timeout(listener, "request", e->read_ms);
	set_timeout(listener, "response", x->response_ms ? x->response_ms : e->write_ms);
	set_timeout(listener, "idle", e->idle_ms ? e->idle_ms : e->read_ms);
	/* One timeout covers both directions, so neither may end earlier than before. Turning it off would
	 * also let the stalled uploads that readTimeout ends keep other clients waiting. */
	set_timeout(listener, "silence",
		e->read_ms ? MAX(e->read_ms, e->write_ms ? e->write_ms : DAY_MS) : 0);
	set_timeout(listener, "tunnel", 0);
	has_options = kind == KIND_HTTP || tls_write(p->t, e, kind, listener);
	write_http3(p, listener);
	forwarded_write(p->t, e, kind, listener);
	missing = middleware_apply(p->t, e->middlewares, false, e->name, listener);
	if (middleware_addresses(p->t, e->middlewares) & NEEDS_FORWARDED)
		close_http(
			p, listener, "an allow list with ipStrategy.depth works only on a router");
	else if (missing)
		close_http(p, listener, middleware_why_refused(p->t, missing, false));
	else if (!has_options)
		close_http(p, listener, "the TLS options are unusable or not in these files");
	routes_write_http(p->t, e, kind, listener);
	return listener;
}

static struct conf *add_stream_listener(
	struct plan *p, const char *suffix, const char *mode, int loopback)
{
	struct conf *listener = add_listener(p, suffix, mode, loopback);

	set_timeout(listener, "connect", p->t->transport[1].dial_ms);
	set_timeout(listener, "idle", 0);
	return listener;
}

static struct conf *write_tls(struct plan *p)
{
	struct conf *listener =
		add_stream_listener(p, p->is_shared ? ".tcp" : "", "tcp", p->is_shared ? 3 : 0);

	tls_write(p->t, p->e, KIND_TLS,
		listener); /* routers with unusable options are closed one by one */
	routes_write_sni(p->t, p->e, NULL, listener);
	if (!conf_find(conf_find(listener, "tls"),
		    "alpn")) /* Traefik's default, which gRPC clients need */
		section_add_keys(conf_find(listener, "tls"), "alpn = [\"h2\", \"http/1.1\"];");
	return listener;
}

/* Returns the plain TCP router that gets all clients, or NULL. */
static struct router *plain_router(struct plan *p)
{
	struct router *first = NULL;
	enum kind kind;

	for (struct router *r = p->t->routers; r < p->t->routers + p->t->n_routers; r++)
		if (router_uses(r, p->e, &kind) && kind == KIND_TCP && r->is.rule.n > 0) {
			r->is_served = true;
			first = first ? first : r;
		}
	return first;
}

static void write_tcp(struct plan *p)
{
	struct conf *listener = add_stream_listener(p, "", "tcp", 0);
	const struct router *r = plain_router(p);

	if (!r) {
		import_report(p->t->im, IMPORT_DIFFERS, p->e->at,
			"entry point %s: no file has a router for it, so it is assumed to be for "
			"plain TCP; check its mode",
			p->e->name);
	} else if (!r->action) {
		conf_comment(listener, "CLOSED: %s: %s", r->name, r->why);
		routes_close_stream(p->t, listener, "default_backend");
	} else {
		conf_copy(listener, "default_backend", conf_find(r->action, "backend"));
		if (conf_find(r->action, "allow"))
			conf_copy(listener, "allow", conf_find(r->action, "allow"));
	}
}

/* Returns the name of a new backend that leads to an inner listener. */
static const char *backend_for(struct plan *p, const struct conf *listener)
{
	struct conf *backend = service_add_backend(p->t,
		arena_printf(p->t->arena, "listener:%s", conf_find(listener, "name")->text),
		conf_find(listener, "bind")->first->text);

	conf_string(backend, "proxy_protocol", "v2");
	import_report(p->t->im, IMPORT_NOTE, p->e->at,
		"entry point %s: has several protocols, so it forwards to listeners on loopback, "
		"which trust the PROXY header of any local process",
		p->e->name);
	return conf_find(backend, "name")->text;
}

static void write_shared(struct plan *p)
{
	bool has_http = p->has[KIND_HTTP] || p->has[KIND_HTTPS];
	struct conf *listener = add_stream_listener(
		p, has_http || p->has[KIND_TLS] ? ".sni" : "", "passthrough", 0);
	const char *http = has_http ? backend_for(p, write_http(p)) : NULL;
	const struct inner inner = {p->has[KIND_HTTPS] ? http : NULL,
		p->has[KIND_TLS] ? backend_for(p, write_tls(p)) : NULL};
	const struct router *plain = plain_router(p);

	routes_write_sni(p->t, p->e, &inner, listener);
	if (plain && conf_find(listener, "routes"))
		import_report(p->t->im, IMPORT_DIFFERS, plain->at,
			"router %s: also gets PostgreSQL clients, unless they use "
			"sslnegotiation=direct",
			plain->name);
	if (p->has[KIND_HTTP])
		conf_string(listener, "non_tls_backend", http);
	else if (plain && plain->action && !conf_find(plain->action, "allow"))
		conf_copy(listener, "non_tls_backend", conf_find(plain->action, "backend"));
	else if (plain && plain->action)
		import_report(p->t->im, IMPORT_DIFFERS, plain->at,
			"router %s: closed, because an allow list cannot apply only to clients "
			"without TLS",
			plain->name);
}

/* --- the whole --- */

static void report_unserved(struct traefik *t)
{
	for (const struct router *r = t->routers; r < t->routers + t->n_routers; r++) {
		for (size_t i = 0; i < r->is.entrypoints.n; i++)
			if (!entrypoint_find(t, r->is.entrypoints.items[i]))
				import_report(t->im, IMPORT_DIFFERS, r->at,
					"router %s: the entry point %s was not imported", r->name,
					r->is.entrypoints.items[i]);
		if (!r->is_served && r->is.rule.n > 0)
			import_report(t->im, IMPORT_DIFFERS, r->at,
				"router %s: not served, because none of its entry points became a "
				"listener for %s",
				r->name,
				r->is.is_tcp   ? "this kind of TCP"
				: r->is.tls.on ? "HTTPS"
					       : "plain HTTP");
	}
}

/* No client sends TLS to port 80, or plain HTTP to port 443. On other ports, the mode is a guess. */
static void report_skipped(const struct plan *p)
{
	const struct entrypoint *e = p->e;
	bool is_usual = e->port == (p->has[KIND_HTTPS] ? 443 : 80) || e->tls.on || e->redirects;
	enum kind kind;

	for (const struct router *r = p->t->routers; r < p->t->routers + p->t->n_routers; r++) {
		bool is_named = r->is.entrypoints.n > 0;

		if (!router_uses(r, e, &kind) || p->has[kind] || (!is_named && looks_like_web(e)))
			continue;
		import_report(p->t->im, is_usual && !r->is.is_tcp ? IMPORT_NOTE : IMPORT_DIFFERS,
			r->at,
			"entry point %s: becomes a listener for another protocol, so it does not "
			"serve %s",
			e->name, r->name);
	}
}

static void finish_discovery(struct traefik *t, size_t n_https, size_t n_tls_by_default)
{
	if (!conf_find(t->docker, "entrypoint"))
		return;
	if (conf_equal(
		    conf_find(t->docker, "entrypoint"), conf_find(t->docker, "default_entrypoint")))
		conf_remove(t->docker, "default_entrypoint");
	conf_bool(t->docker, "entrypoint_tls", n_https > 0 && n_tls_by_default == n_https);
	if (n_tls_by_default > 0 && n_tls_by_default < n_https)
		import_report(t->im, IMPORT_DIFFERS, t->root->at,
			"only some HTTPS entry points have http.tls, so containers need a tls "
			"label on all");
	if (node_find(t->root, "http.routers"))
		import_report(t->im, IMPORT_NOTE, node_find(t->root, "http.routers")->at,
			"http.routers: between these and containers, the more specific host or "
			"longer path wins, unless a route has a priority");
}

void listeners_write(struct traefik *t)
{
	size_t n_https = 0, n_tls_by_default = 0;
	struct plan common = {
		.t = t, .taken = ports_of(t->im->conf), .loopback = ports_of(conf_new(t->arena))};

	for (size_t i = 0; i < t->n_entrypoints; i++)
		reserve_ports(&common, &t->entrypoints[i]);
	for (const struct entrypoint *e = t->entrypoints; e < t->entrypoints + t->n_entrypoints;
		e++) {
		struct plan p = common;

		p.e = e;
		if (!choose_modes(&p)) {
			import_report(t->im, IMPORT_NOTE, e->at,
				"entry point %s: left out, because status.http replaces it",
				e->name);
			continue;
		}
		if (p.is_shared)
			write_shared(&p);
		else if (p.has[KIND_HTTP] || p.has[KIND_HTTPS])
			write_http(&p);
		else if (p.has[KIND_TLS])
			write_tls(&p);
		else
			write_tcp(&p);
		report_skipped(&p);
		n_https += p.has[KIND_HTTPS];
		n_tls_by_default += e->tls.on;
	}
	report_unserved(t);
	finish_discovery(t, n_https, n_tls_by_default);
	if (conf_is_empty(conf_find(t->im->conf, "listeners")))
		import_report(t->im, IMPORT_ERROR, t->root->at,
			"found no entry point that can become a listener; expected a TCP address "
			"such as \":80\"");
}
