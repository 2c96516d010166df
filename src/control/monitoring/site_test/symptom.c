#include "config-build.h"

#include "control/monitoring/site_test/symptom.h"

#include "config/acme.h"
#include "http/bytes.h"
#include "http/cookie.h"
#include "http/query.h"
#include "url/html.h"

#include <stdio.h>

enum { SUMMARY_SIZE = 100 };

/* --- URLs --- */

/* Tests for a host under which only this node reaches the application. */
static bool is_internal_host(const struct page *p, const char *host)
{
	char text[HOSTNAME_SIZE];
	struct addr ip;

	if (!strchr(host, '.') ||
		(addr_parse_ip(host, &ip) && (addr_is_loopback(&ip) || addr_is_any(&ip) ||
						     config_acme_is_private(host))))
		return true;
	if (p->rewritten_host && hostname_normalize(span_str(p->rewritten_host), text) > 0 &&
		text_eq(text, host))
		return true;
	for (size_t i = 0; i < p->backend->n_servers; i++) {
		const struct server *s = p->backend->servers[i];

		if (text_eq(s->initial.host.name, host) ||
			text_eq(addr_format_ip(&s->addr, text), host))
			return true;
	}
	return false;
}

/* Tests for a server's port, or for the port of the other scheme, as in "https://example.org:80". */
static bool is_internal_port(const struct page *p, const struct url *url)
{
	if (url->port == 80 || url->port == 443)
		return url->is_https != (url->port == 443);
	for (size_t i = 0; i < p->backend->n_servers; i++)
		if (p->backend->servers[i]->addr.port == url->port)
			return true;
	return false;
}

enum symptom_kind symptom_of_url(const struct page *p, const struct url *url)
{
	bool is_same_origin = url->is_https == p->url.is_https && url->port == p->url.port;
	struct page to;

	if (!p->backend)
		return SYMPTOM_NONE;
	page_find(p->servers, url, is_same_origin ? p->listener->name : NULL, &to);
	if (!text_eq(url->host, p->url.host))
		return !to.is_named && is_internal_host(p, url->host) ? SYMPTOM_INTERNAL
								      : SYMPTOM_NONE;
	if (!to.listener && is_internal_port(p, url))
		return SYMPTOM_INTERNAL;
	if (p->url.is_https && !url->is_https)
		return SYMPTOM_INSECURE;
	if (p->route->exact && is_same_origin && to.backend != p->backend && !to.prefix[0] &&
		(!to.is_served || p->url.target[1]) && text_starts(url->target, p->route->path))
		return SYMPTOM_EXACT;
	if (!p->prefix[0] || !is_same_origin || to.backend == p->backend)
		return SYMPTOM_NONE;
	/* Applications of one host may refer to each other, unless this one believes that it is at "/". */
	return !to.is_served || (p->strips_prefix && to.route && !to.route->exact && !to.prefix[0])
		       ? SYMPTOM_OUTSIDE
		       : SYMPTOM_NONE;
}

static bool check_url(const struct page *p, const struct url *url, struct symptom *s)
{
	s->kind = symptom_of_url(p, url);
	page_quote_url(p, url, s->detail, sizeof(s->detail));
	return s->kind != SYMPTOM_NONE;
}

bool symptom_redirect_target(const struct page *p, const struct probe_record *r, struct url *ret)
{
	struct span location = probe_record_header(r, "location");

	return r->status / 100 == 3 && location.n > 0 && url_resolve(&p->url, location, ret);
}

/* A redirect to a login service carries the URL to come back to, such as OAuth's redirect_uri. */
static bool check_return_url(const struct page *p, const struct url *login, struct symptom *s)
{
	struct span query = span_str(login->target), name, value;
	uint8_t decoded[URL_TARGET_SIZE];
	struct url back;

	http_take_until(&query, '?');
	while (http_next_parameter(&query, &name, &value))
		if ((http_is(name, "redirect_uri") || !text_eq(login->host, p->url.host)) &&
			url_resolve(NULL, http_query_decode(value, decoded), &back) &&
			check_url(p, &back, s))
			return true;
	return false;
}

/* Scripts mention many URLs that they never use, so only those count that must be the application's own. */
static bool check_strings(const struct page *p, struct span body, struct symptom *s)
{
	char text[URL_ORIGIN_SIZE];
	struct url url;

	while (html_next_url_string(&body, text, sizeof(text)))
		if (url_resolve(NULL, span_str(text), &url) &&
			(text_eq(url.host, p->url.host) || is_internal_port(p, &url) ||
				text_eq(url.host, p->rewritten_host)) &&
			check_url(p, &url, s) && s->kind <= SYMPTOM_INSECURE)
			return true;
	s->kind = SYMPTOM_NONE;
	return false;
}

static bool check_body(const struct page *p, const struct probe_record *r, struct symptom *s)
{
	struct span type = probe_record_header(r, "content-type"), body = probe_record_body(r);
	struct url base = p->url, url;
	struct html_link link;

	type = type.n > 0 ? http_take_until(&type, ';') : type;
	if (http_is(type, "application/json") || http_is(type, "application/javascript") ||
		http_is(type, "text/javascript"))
		return check_strings(p, body, s);
	while (http_is(type, "text/html") && html_next_link(&body, &link)) {
		if (check_strings(p, link.script, s))
			return true;
		if (link.reference.n == 0 || !url_resolve(&base, link.reference, &url))
			continue;
		if (link.is_base)
			base = url;
		if (!check_url(p, &url, s))
			continue;
		if (s->kind == SYMPTOM_OUTSIDE && link.reference.p[0] != '/' &&
			!memchr(link.reference.p, ':', link.reference.n) &&
			text_eq(p->url.target, p->prefix))
			s->kind = SYMPTOM_NO_SLASH;
		return true;
	}
	return false;
}

/* --- cookies --- */

static bool check_cookies(const struct page *p, const struct probe_record *r, struct symptom *s)
{
	bool may_be_https = p->url.is_https || p->listener->n_trusted_proxies > 0;
	struct span line;

	for (size_t at = 0; probe_record_next_header(r, "set-cookie", &at, &line);) {
		struct http_cookie c = http_cookie_parse(line);
		const char *flaw = http_cookie_flaw(&c, p->url.host, p->prefix, may_be_https);

		if (flaw) {
			snprintf(s->detail, sizeof(s->detail), "%s", flaw);
			s->kind = SYMPTOM_COOKIE;
			return true;
		}
	}
	return false;
}

/* --- the response --- */

static bool is_default_site(const struct page *p, const struct probe_record *r, const char *title)
{
	if ((p->is_for_stranger || http_is(probe_record_header(r, "server"), "caddy")) &&
		http_is(probe_record_header(r, "content-length"), "0"))
		return true;
	return text_starts(title, "Welcome to nginx") || text_eq(title, "Caddy works!") ||
	       strstr(title, "Default Page: It works") || text_eq(title, "IIS Windows Server");
}

static void summarize(const struct page *p, const struct probe_record *r, struct symptom *s)
{
	char text[REDACT_QUOTE_MAX];

	html_summary(probe_record_body(r), text, sizeof(text));
	redact_quote(page_secrets(p), span_str(text), s->detail, SUMMARY_SIZE);
	text[SUMMARY_SIZE - 1] = '\0';
	s->mentions_host = strcasestr(text, "host") != NULL;
}

struct symptom symptom_of(const struct page *p, const struct probe_record *r, bool is_websocket)
{
	struct symptom s = {0};
	struct url to;

	if (!p->backend || r->status == 0)
		return s;
	summarize(p, r, &s);
	if (is_websocket)
		s.kind = r->status == 101 ? SYMPTOM_NONE : SYMPTOM_NO_WEBSOCKET;
	else if (status_is_refusal(r->status))
		s.kind = SYMPTOM_REFUSED;
	else if (r->status == 401 && p->rewritten_host &&
		 probe_record_header(r, "www-authenticate").n == 0)
		s.kind = SYMPTOM_UNAUTHORIZED;
	else if (r->status == 404)
		s.kind = SYMPTOM_NOT_FOUND;
	else if (r->status == 200 && is_default_site(p, r, s.detail))
		s.kind = SYMPTOM_DEFAULT_SITE;
	if (s.kind != SYMPTOM_NONE || is_websocket || r->status >= 400)
		return s;
	if (symptom_redirect_target(p, r, &to)) {
		s.is_redirect = check_url(p, &to, &s);
		if (s.is_redirect || check_return_url(p, &to, &s))
			return s;
	} else if (check_body(p, r, &s)) {
		return s;
	}
	check_cookies(p, r, &s);
	return s;
}
