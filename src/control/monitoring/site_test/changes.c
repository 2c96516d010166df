#include "control/monitoring/site_test/changes.h"

#include "http/bytes.h"
#include "http/field.h"
#include "http/path.h"

#include <stdio.h>

enum {
	REFUSED = 1 << SYMPTOM_REFUSED,
	NOT_FOUND = 1 << SYMPTOM_NOT_FOUND,
	WEBSOCKET = 1 << SYMPTOM_NO_WEBSOCKET,
	LOOP = 1 << SYMPTOM_LOOP,
	INTERNAL = 1 << SYMPTOM_INTERNAL,
	OUTSIDE = 1 << SYMPTOM_OUTSIDE,
	BY_HOST = REFUSED | NOT_FOUND | WEBSOCKET | 1 << SYMPTOM_DEFAULT_SITE,
	BY_SCHEME = REFUSED | LOOP | 1 << SYMPTOM_INSECURE,
	ANY = ~0,
};

#define SET(name, value)                                                                           \
	"headers = { request_set = ( { name = \"" name "\"; value = \"" value "\"; } ); }"
#define PUBLIC_URL "set the application's public URL to <url>"
/* An application that has an https:// URL but takes requests for plain HTTP redirects in a loop, so it needs both. */
#define KNOW_SCHEME                                                                                \
	"make the application trust X-Forwarded-Proto from this node (PHP behind nginx: "          \
	"fastcgi_param HTTPS on), and then " PUBLIC_URL
#define ALLOW_HOST "add <host> to the application's allowed hosts or virtual hosts"
#define ALLOW_ORIGIN "add <origin> to the application's allowed origins, or " PUBLIC_URL
#define TRUST_PROXY "add this node's address to the application's trusted proxies"
#define AS_LOCAL ", but the application may then treat every visitor as a local user"
#define REWRITE_LOCATION                                                                           \
	"; a route can also rewrite Location (see \"Rewriting redirects\" in the manual)"

#define OTHER_HOST(host)                                                                           \
	{                                                                                          \
		BY_HOST, .name = "Host", .value = host,                                            \
			 .cause = "the application does not accept Host: <host>",                  \
			 .fix = ALLOW_HOST "; or set rewrite = { host = \"" host "\"; }" AS_LOCAL  \
	}
#define OTHER_ORIGIN(origin)                                                                       \
	{                                                                                          \
		WEBSOCKET, .name = "Origin", .value = (origin),                                    \
			   .cause = "the application does not accept Origin: <origin>",            \
			   .fix = ALLOW_ORIGIN "; replacing or removing Origin here would let "    \
					       "any web site use your visitors' sessions"          \
	}
#define SCHEME_HEADER(header, https)                                                               \
	{                                                                                          \
		BY_SCHEME, .name = header, .value = https,                                         \
			   .cause = "the application reads the scheme from " header,               \
			   .fix = "set " SET(header, https)                                        \
	}
#define PREFIX_HEADER(header)                                                                      \
	{                                                                                          \
		OUTSIDE | NOT_FOUND, .name = header, .value = "<prefix>",                          \
				     .cause = "the application reads its base path from " header,  \
				     .fix = "set " SET(header, "<prefix>")                         \
	}
#define WITHOUT(header)                                                                            \
	{                                                                                          \
		REFUSED | WEBSOCKET | LOOP | INTERNAL,                                             \
			.name = header,                                                            \
			.cause = "the application does not accept " header " from this node",      \
			.fix = TRUST_PROXY "; or set headers = { request_remove = [\"" header      \
					   "\"]; }" AS_LOCAL                                       \
	}

/* The first cure is reported, so undoing a setting comes first, and what weakens a check comes last. */
static const struct change changes[] = {
	{ANY, OMIT_STRANGER, .label = "for a local client",
		.cause = "the application refuses visitors by their address",
		.fix = "if the site is meant to be public, allow remote access in the application, "
		       "which admits anyone"},
	{ANY, OMIT_HOST_REWRITE, .label = "without rewrite.host",
		.cause = "the application needs the visitor's Host, which the route replaces",
		.fix = "remove rewrite.host (for a container, the label passhostheader=false)"},
	{ANY, OMIT_HEADER_EDITS, .label = "without the route's header edits",
		.cause = "the application does not work with the route's headers (<edits>)",
		.fix = "correct headers.request_set or headers.request_remove; any visitor can "
		       "supply a header that they no longer cover, except the forwarding headers"},
	{ANY, OMIT_HEADER_CHOICE, .label = "with all forwarding headers",
		.cause = "the application needs a header that the listener leaves out, such as "
			 "X-Forwarded-Proto",
		.fix = "remove forwarded_headers from the listener"},
	{NOT_FOUND | LOOP | OUTSIDE | WEBSOCKET, OMIT_STRIP_PREFIX, .label = "without strip_prefix",
		.cause = "the application expects the prefix <prefix>, which the route removes",
		.fix = "remove rewrite.strip_prefix"},
	{ANY, OMIT_CLEANING, .label = "with the path as it was sent",
		.cause = "the route's rewrite merges slashes and decodes escapes in the path",
		.fix = "set rewrite.verbatim = true"},
	PREFIX_HEADER("X-Forwarded-Prefix"),
	PREFIX_HEADER("X-Script-Name"),
	{NOT_FOUND, .name = "path", .value = "/", .label = "with the path /",
		.cause = "the application is at /, and does not know the prefix <prefix>",
		.fix = "set the application's base path to <prefix>; or set rewrite = { "
		       "strip_prefix = \"<prefix>\"; }, which lets this route's visitors reach "
		       "every path of the application"},
	{BY_HOST, .name = "SNI", .value = "<host>",
		.cause = "the server needs the site's name in the TLS handshake (SNI)",
		.fix = "set tls = { server_name = \"{hostname}\"; }"},
	{BY_SCHEME, .name = "X-Forwarded-Proto", .value = "https",
		.cause = "the application requires HTTPS, and this request came by HTTP",
		.fix = "serve the site over HTTPS; if your own proxy in front ends TLS, list it in "
		       "the listener's trusted_proxies, which lets anyone at that address claim "
		       "any scheme and client address"},
	SCHEME_HEADER("X-Forwarded-Ssl", "on"),
	SCHEME_HEADER("X-Forwarded-Scheme", "https"),
	SCHEME_HEADER("X-Scheme", "https"),
	{LOOP, .name = "X-Forwarded-Proto", .value = "http",
		.cause = "the application believes that its address starts with http://",
		.fix = PUBLIC_URL},
	OTHER_ORIGIN("http://<host>"),
	OTHER_ORIGIN("http://<server>"),
	OTHER_ORIGIN("http://localhost:<port>"),
	OTHER_ORIGIN(NULL),
	{BY_HOST | LOOP, .name = "Host", .value = "<host>",
		.cause = "the application does not accept a port in Host",
		.fix = "set rewrite = { host = \"{hostname}\"; }"},
	OTHER_HOST("<server>"),
	OTHER_HOST("localhost:<port>"),
	OTHER_HOST("localhost"),
	WITHOUT("Forwarded"),
	WITHOUT("X-Forwarded-Port"),
	WITHOUT("X-Forwarded-Host"),
	WITHOUT("X-Forwarded-For"),
	{REFUSED | WEBSOCKET, .drops_forwarding = true, .label = "without forwarding headers",
		.cause = "the application does not accept requests through a proxy that it does "
			 "not know",
		.fix = TRUST_PROXY},
	/* Some applications check both Host and X-Forwarded-Host. */
	{BY_HOST, .name = "Host", .value = "localhost:<port>", .drops_forwarding = true,
		.label = "with Host: localhost:<port> and no forwarding headers",
		.cause = "the application does not accept <host> in Host or X-Forwarded-Host",
		.fix = ALLOW_HOST},
	{0},
};

static const struct change fallbacks[] = {
	[SYMPTOM_REFUSED] = {.cause = "the application refuses this page on purpose, or does not "
				      "know the Host or this proxy",
		.fix = "if the page should work, see the application's log; " ALLOW_HOST
		       ", and " TRUST_PROXY},
	[SYMPTOM_NOT_FOUND] = {.cause = "the application has no such page, or does not know the "
					"Host",
		.fix = "if it should have that page, check the port in servers, the route's "
		       "rewrite, and that the server has a virtual host for <host>"},
	[SYMPTOM_NO_WEBSOCKET] = {.cause = "the application refuses WebSockets; the usual cause is "
					   "its check of Origin",
		.fix = ALLOW_ORIGIN
		"; a web server in between must pass on Upgrade and Connection"},
	[SYMPTOM_DEFAULT_SITE] =
		{.cause = "this is the web server's default site, so it may not know the Host",
			.fix = ALLOW_HOST ", or set rewrite.host to a name that it has"},
	[SYMPTOM_LOOP] = {.cause = "the application does not recognize its own address; usually it "
				   "takes the request for plain HTTP",
		.fix = KNOW_SCHEME
		"; or turn off its own redirect, or use its https:// port in servers"},
	[SYMPTOM_INTERNAL] = {.cause = "the application refers to its own port or address, which "
				       "visitors cannot reach",
		.fix = PUBLIC_URL},
	[SYMPTOM_INSECURE] = {.cause = "the application believes that it is served over plain "
				       "HTTP; browsers block such mixed content, and logins fail",
		.fix = KNOW_SCHEME},
	[SYMPTOM_OUTSIDE] = {.cause = "the application does not know that it is below <prefix>, so "
				      "its URLs miss this route",
		.fix = "set the application's base path to <prefix> (public URL: <url>), and "
		       "rewrite the path only as its manual says; or give it a host of its own"},
	[SYMPTOM_NO_SLASH] = {.cause = "the page's links are relative, so they miss this route "
				       "unless its URL ends with a slash",
		.fix = "use <url>/, and add a route with path = \"<prefix>\"; exact = true; "
		       "redirect = { path = \"<prefix>/\"; }"},
	[SYMPTOM_EXACT] = {.cause = "<route> is exact, so it matches only the page, and not the "
				    "paths that the page needs",
		.fix = "remove exact (for a container, write PathPrefix in place of Path), which "
		       "lets anyone whom the route admits reach every path below it"},
	[SYMPTOM_BLOCKED] = {.cause = "the site leads its visitors to a URL that <route> refuses "
				      "with a fixed response",
		.fix = "narrow that route's path or match, which lets anyone reach what it then no "
		       "longer matches"},
	[SYMPTOM_COOKIE] =
		{.cause = "browsers do not send that cookie back to <url>, so logins fail",
			.fix = PUBLIC_URL
			", and its cookie domain and path to match; a Secure cookie needs HTTPS"},
};

const struct change *change_fallback(const struct change_subject *s)
{
	static const struct change to_own_port = {
		.cause = "the application redirects to its own port or address, which visitors "
			 "cannot reach",
		.fix = PUBLIC_URL
		", or use relative redirects (nginx: absolute_redirect off)" REWRITE_LOCATION};
	static const struct change to_http = {
		.cause = "the application believes that it is served over plain HTTP",
		.fix = KNOW_SCHEME
		"; or use relative redirects (nginx: absolute_redirect off)" REWRITE_LOCATION};
	static const struct change with_prefix = {.cause = "the application has no such page; it "
							   "gets the path with the prefix <prefix>",
		.fix = "if it does not expect that prefix, set rewrite = { strip_prefix = "
		       "\"<prefix>\"; }, which lets this route's visitors reach every path of the "
		       "application"};
	static const struct change rewritten = {
		.cause = "<route> sends this request to <server> with the rewritten path <path>, "
			 "which that server does not have",
		.fix = "correct the rewrite and its slashes; if the page belongs to another "
		       "application, give that a longer route, or move this one"};
	static const struct change below_root = {
		.cause = "the application refuses a plain GET for this path, which may need a "
			 "login, parameters, another method or a WebSocket",
		.fix = "if browsers get that too, see the application's log; " ALLOW_HOST
		       ", and " TRUST_PROXY};
	static const struct change container = {
		.cause = "the container's port <port> has no such page; it may be the wrong one of "
			 "several ports",
		.fix = "if it should have that page, set the label "
		       "traefik.http.services.NAME.loadbalancer.server.port to its web port, and "
		       "check that it has a virtual host for <host>"};
	enum symptom_kind kind = s->symptom.kind;

	if (s->symptom.is_redirect && (kind == SYMPTOM_INTERNAL || kind == SYMPTOM_INSECURE))
		return kind == SYMPTOM_INTERNAL ? &to_own_port : &to_http;
	if (kind == SYMPTOM_REFUSED && url_path(&s->page->url).n > strlen(s->page->prefix) + 1)
		return &below_root;
	if (kind == SYMPTOM_NOT_FOUND && s->page->rewrites_path)
		return &rewritten;
	if (kind == SYMPTOM_NOT_FOUND && s->page->prefix[0])
		return &with_prefix;
	if (kind == SYMPTOM_NOT_FOUND && s->page->route->container && s->target.backend)
		return &container;
	return &fallbacks[kind];
}

/* --- texts --- */

static void write_edits(const struct page *p, struct textbuf *out)
{
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	size_t n = config_middleware_chain(p->listener, p->route, groups), start = out->len;

	for (size_t i = 0; i < n; i++) {
		const struct config_headers *h = &groups[i]->headers;

		for (size_t k = 0; k < h->n_request_set; k++)
			textbuf_fmt(out, "%ssets %s", out->len > start ? ", " : "",
				h->request_set[k].name);
		for (size_t k = 0; k < h->n_request_remove; k++)
			textbuf_fmt(out, "%sremoves %s", out->len > start ? ", " : "",
				h->request_remove[k].name);
	}
}

/* Writes the Host that a browser would send if it connected to the server itself. */
static void write_server(const struct test_target *to, struct textbuf *out)
{
	char text[ADDR_TEXT_MAX];

	if (to->addr.family == AF_UNSPEC)
		textbuf_str(out, "its server");
	else if (to->name[0])
		textbuf_fmt(out, to->addr.port == (to->tls ? 443 : 80) ? "%s" : "%s:%u", to->name,
			to->addr.port);
	else
		textbuf_str(out,
			to->addr.family == AF_UNIX ? "localhost" : addr_format(&to->addr, text));
}

static void write_server_path(const struct change_subject *s, struct textbuf *out)
{
	char text[URL_TARGET_SIZE];
	struct direct_request r;
	struct url url;

	direct_request_init(&r, s->page, &s->target, false, OMIT_NOTHING);
	if (!url_of_request(false, span_str("a"), span_str(r.path), &url))
		return;
	url_redacted_path(&url, text, sizeof(text));
	redact_known(page_secrets(s->page), text);
	textbuf_str(out, text);
}

void change_expand(const char *text, const struct change_subject *s, struct textbuf *out)
{
	struct span rest = span_str(text);
	char origin[URL_ORIGIN_SIZE];

	while (rest.n > 0) {
		struct span name;

		textbuf_span(out, http_take_until(&rest, '<'));
		name = http_take_until(&rest, '>');
		if (http_is(name, "host"))
			textbuf_str(out, s->page->url.host);
		else if (http_is(name, "origin"))
			textbuf_str(out, url_origin(&s->page->url, origin));
		else if (http_is(name, "url"))
			page_write_public_url(s->page, out);
		else if (http_is(name, "prefix"))
			textbuf_str(out, s->page->prefix);
		else if (http_is(name, "server"))
			write_server(&s->target, out);
		else if (http_is(name, "port"))
			textbuf_u64(
				out, s->target.addr.family == AF_UNIX ? 80 : s->target.addr.port);
		else if (http_is(name, "path"))
			write_server_path(s, out);
		else if (http_is(name, "route"))
			route_write_name(s->page->route, out);
		else if (http_is(name, "edits"))
			write_edits(s->page, out);
	}
}

void change_write_label(const struct change *c, const struct change_subject *s, struct textbuf *out)
{
	if (!c->label)
		textbuf_fmt(out, c->value ? "with %s: " : "without %s", c->name);
	if (c->label || c->value)
		change_expand(c->label ? c->label : c->value, s, out);
}

/* --- requests --- */

static bool has_setting(const struct page *p, enum direct_omission omission)
{
	const bool has[] = {[OMIT_NOTHING] = true,
		[OMIT_STRANGER] = p->is_for_stranger,
		[OMIT_HOST_REWRITE] = p->rewritten_host != NULL,
		[OMIT_HEADER_EDITS] = p->edits_headers,
		[OMIT_HEADER_CHOICE] = p->listener->omitted_headers != 0,
		[OMIT_STRIP_PREFIX] = p->strips_prefix,
		[OMIT_CLEANING] = p->cleans_path && !http_path_is_plain(url_path(&p->url))};

	return has[omission];
}

/* Returns false if that changes nothing, or does not apply. */
static bool set_part(
	struct direct_request *r, const struct page *p, const char *name, const char *value)
{
	if (text_eq(name, "SNI")) {
		r->target.sni = p->url.host;
		return r->target.tls;
	}
	/* The page at "/" says nothing about a missing page further down. */
	if (text_eq(name, "path")) {
		snprintf(r->path, sizeof(r->path), "%s", value);
		return p->prefix[0] && !p->strips_prefix &&
		       url_path(&p->url).n <= strlen(p->prefix) + 1;
	}
	if (!text_eq(name, "Host"))
		return value[0] && direct_request_set(r, name, value);
	return !text_eq(r->host, value) && snprintf(r->host, sizeof(r->host), "%s", value) > 0;
}

static bool apply(const struct change *c, const struct change_subject *s, struct direct_request *r)
{
	struct textbuf value = {0};
	bool has_changed;

	direct_request_init(r, s->page, &s->target, s->is_websocket, c->omission);
	for (size_t i = r->n_headers; c->drops_forwarding && i-- > 0;)
		if (http_field_is_forwarding(span_str(r->headers[i].name)))
			direct_request_set(r, r->headers[i].name, NULL);
	if (!c->value)
		return !c->name || direct_request_set(r, c->name, NULL);
	change_expand(c->value, s, &value);
	textbuf_char(&value, '\0');
	has_changed = !value.failed && set_part(r, s->page, c->name, value.buf);
	textbuf_release(&value);
	return has_changed;
}

const struct change *change_next(
	const struct change *last, const struct change_subject *s, struct direct_request *ret)
{
	for (const struct change *c = last ? last + 1 : changes; c->symptoms; c++)
		if ((c->symptoms & 1u << s->symptom.kind) && has_setting(s->page, c->omission) &&
			apply(c, s, ret))
			return c;
	return NULL;
}
