#include "control/monitoring/site_test/page.h"

#include "explain/added_rules.h"
#include "explain/forwarding.h"
#include "runtime/route.h"

#include <strings.h>

enum { URL_SHOWN = 160 };

static bool listener_has_port(const struct config_listener *l, uint16_t port)
{
	for (const struct config_bind *b = l->binds; b < l->binds + l->n_binds; b++)
		if (port >= b->addr.port && port - b->addr.port <= b->extra_ports)
			return true;
	return false;
}

bool page_host_is_named(const struct config *c, const char *host)
{
	for (const struct config_listener *l = c->listeners; l < c->listeners + c->n_listeners; l++)
		if (l->mode == MODE_HTTP && route_names_host(l, span_str(host)))
			return true;
	return false;
}

static void read_middleware(struct page *p)
{
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	size_t n = config_middleware_chain(p->listener, p->route, groups);

	for (size_t i = 0; i < n; i++) {
		const struct config_middleware *m = groups[i];

		if (m->rewrite.host)
			p->rewritten_host = m->rewrite.host;
		p->is_guarded |= config_middleware_protects(m);
		p->strips_prefix |= m->rewrite.strip_prefixes.n > 0;
		p->edits_headers |= m->headers.n_request_set + m->headers.n_request_remove > 0;
		p->takes_authorization |= m->auth.users != NULL;
		for (size_t k = 0; k < m->headers.n_request_remove; k++)
			p->takes_authorization |=
				strcasecmp(m->headers.request_remove[k].name, "Authorization") == 0;
		p->rewrites_path |= config_rewrites_path(&m->rewrite);
		p->cleans_path |= config_rewrites_path(&m->rewrite) && !m->rewrite.verbatim;
		p->has_redirect |= m->redirect.substitution.pattern || m->n_error_pages > 0;
		p->has_forward_auth |= m->forward_auth.url != NULL;
	}
}

static struct http_request request_of(const struct page *p)
{
	return (struct http_request){.method_text = span_str("GET"),
		.path = url_path(&p->url),
		.query = span_str(p->url.target + url_path(&p->url).n)};
}

/* The rules of other routes protect the page from direct requests too. */
static void read_added_rules(struct page *p)
{
	const struct snapshot *v = servers_snapshot(p->servers);
	const struct http_request get = request_of(p);
	struct added_rules added;

	explain_find_added_rules(&added, p->route,
		&(struct match_input){.host = span_str(p->url.host),
			.request = &get,
			.listener = p->listener,
			.snapshot = v});
	for (const struct added_rule *a = added.all; a < added.all + added.n; a++) {
		p->is_guarded |= a->rule.rule_class != ACCESS_LIMIT;
		p->takes_authorization |= a->rule.kind == ANNOUNCED_RULE_AUTH;
		p->has_forward_auth |= a->rule.kind == ANNOUNCED_RULE_FORWARD_AUTH;
		p->is_blocked |= a->rule.kind == ANNOUNCED_RULE_REFUSAL;
	}
}

static void set_route(struct page *p, int route)
{
	const struct config_listener *l = p->listener;

	p->route = &l->routes[route];
	p->is_served = true;
	p->is_named = p->route->n_names > 0;
	p->is_guarded = l->n_allow + l->n_deny > 0;
	if (!p->route->exact && !p->route->private_path)
		p->prefix = p->route->path;
	if (config_route_has_application(p->route) && p->route->backend >= 0)
		p->backend = servers_backend(p->servers, (size_t)p->route->backend);
	read_middleware(p);
	read_added_rules(p);
}

static void find_route(struct page *p, const struct config_listener *l)
{
	const struct http_request get = request_of(p);
	struct match_input in = {.host = span_str(p->url.host), .request = &get};
	struct forwarding_outlook outlook = {0};
	int route;

	p->listener = l;
	if (l->mode == MODE_PASSTHROUGH) {
		p->is_served = route_backend(l, in.host, &route) >= 0;
		p->is_named = route >= 0 && l->routes[route].n_names > 0;
		return;
	}
	route = route_find(l, &in, &(size_t){0});
	if (route >= ROUTE_NONE)
		outlook = explain_forwarding(servers_snapshot(p->servers), l, route, &in, NULL);
	p->is_named = p->is_served = p->is_forwarded = outlook.node != NULL;
	if (route < 0 || p->is_forwarded || outlook.is_foreign)
		return;
	set_route(p, route);
}

static bool has_scheme(const struct config_listener *l, const struct url *url)
{
	return l->mode != MODE_TCP && url->is_https == (l->tls || l->mode == MODE_PASSTHROUGH);
}

void page_find(const struct servers *servers, const struct url *url, const char *listener,
	struct page *ret)
{
	const struct config *c = servers_snapshot(servers)->config;
	const struct config_listener *l, *end = c->listeners + c->n_listeners;

	*ret = (struct page){.url = *url, .servers = servers, .prefix = ""};
	for (l = c->listeners; l < end && !ret->is_served; l++)
		if (listener ? l->mode != MODE_TCP &&
					strncmp(l->name, listener,
						sizeof(((struct sample *)0)->listener) - 1) == 0
			     : has_scheme(l, url) && listener_has_port(l, url->port))
			find_route(ret, l);
	if (ret->listener || listener || url->port != (url->is_https ? 443 : 80))
		return;
	/* A router or a container engine often forwards ports 80 and 443 to others. */
	for (l = c->listeners; l < end && !ret->is_served; l++)
		if (has_scheme(l, url))
			find_route(ret, l);
}

bool page_of_sample(const struct servers *servers, const struct sample *s, struct page *ret)
{
	const struct config_listener *l;
	struct url url;

	if (!url_of_request(s->is_https, span_str(s->host),
		    span_str(s->route_path[0] ? s->route_path : "/"), &url))
		return false;
	page_find(servers, &url, s->listener, ret);
	l = ret->listener;
	if (!l)
		return false;
	/* The path alone does not find a route with conditions, but its index lasts only until a reload. */
	if (s->generation == servers_snapshot(servers)->generation->number &&
		s->route < (int)l->n_routes) {
		*ret = (struct page){.url = url, .servers = servers, .listener = l, .prefix = ""};
		if (s->route >= 0)
			set_route(ret, s->route);
	}
	if (ret->route && ret->route->split && servers_find_backend(servers, s->backend))
		ret->backend = servers_find_backend(servers, s->backend);
	if (s->port != 0 && listener_has_port(l, s->port))
		ret->url.port = s->port;
	ret->url.target[1] = '\0';
	return true;
}

bool page_has_admitted(const struct page *p, unsigned status)
{
	if (p->is_blocked || (p->rewrites_path && (status == 403 || p->has_redirect)))
		return false; /* another route may protect the rewritten path */
	/* forward_auth and error pages can refuse with any status. */
	return !p->is_guarded || (!p->has_forward_auth && !p->has_redirect && status != 0 &&
					 status != 401 && status != 403);
}

void page_write_public_url(const struct page *p, struct textbuf *out)
{
	char origin[URL_ORIGIN_SIZE];

	textbuf_fmt(out, "%s%s", url_origin(&p->url, origin), p->prefix);
}

const struct redact_secrets *page_secrets(const struct page *p)
{
	return &servers_snapshot(p->servers)->config->secrets;
}

const char *page_quote_url(const struct page *p, const struct url *url, char *buf, size_t size)
{
	char origin[URL_ORIGIN_SIZE], text[URL_ORIGIN_SIZE + URL_TARGET_SIZE];
	size_t n_public = text_eq(url->host, p->url.host) ? strlen(url_origin(url, origin)) : 0;

	url_redacted(url, text, sizeof(text));
	redact_known(page_secrets(p), text + n_public);
	snprintf(buf, size, "%.*s", (int)size - 1, text);
	return buf;
}

void page_write_url(const struct page *p, const struct url *url, struct textbuf *out)
{
	char text[URL_SHOWN];

	textbuf_str(out, page_quote_url(p, url, text, sizeof(text)));
}

void route_write_name(const struct config_route *r, struct textbuf *out)
{
	if (r->container)
		textbuf_fmt(out, "the route of container %s", r->container);
	else
		textbuf_fmt(out, "the route at line %d%s", r->line, r->of_file ? r->of_file : "");
}
