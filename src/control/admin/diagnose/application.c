/* The part of `diagnose` that looks for mistakes which break an application although every request gets
 * a response. No request has failed, so they do not fail --check. */
#include "config-build.h"

#include "control/admin/diagnose/internal.h"

#include "config/middleware/type.h"
#include "control/backends/servers/servers.h"
#include "http/bytes.h"
#include "runtime/route.h"

enum { STICKY_ROUTES_MAX = 64 };

/* --- sticky cookies --- */

/* Returns the route's backend if it is sticky, and every client of the name can reach it. */
static const struct backend *sticky_backend(struct command *cmd, const struct diagnosis *d,
	const struct config_listener *l, size_t index)
{
	const struct config_route *r = &l->routes[index];
	const struct http_request get = {
		.method_text = span_str("GET"), .path = span_str(r->path[0] ? r->path : "/")};
	struct match_input in = {.host = span_str(d->normal), .request = &get};
	const struct backend *b;

	if (!config_route_has_backends(r) || r->backend < 0 || r->split || r->match)
		return NULL;
	b = servers_backend(cmd->deps->servers, (unsigned)r->backend);
	return b->conf->sticky.cookie && route_find(l, &in, &(size_t){0}) == (int)index ? b : NULL;
}

/* Cookies with different attributes, or without a Path, may apply to different paths. */
static bool cookies_conflict(const struct backend *a, const struct backend *b)
{
	const struct config_sticky *x = &a->conf->sticky, *y = &b->conf->sticky;

	return a != b && (a->n_servers > 1 || b->n_servers > 1) && text_eq(x->cookie, y->cookie) &&
	       text_eq(x->attributes, y->attributes) &&
	       (!x->attributes || strcasestr(x->attributes, "path="));
}

void diagnose_cookies(struct command *cmd, struct diagnosis *d, const struct config_listener *l)
{
	const struct backend *seen[STICKY_ROUTES_MAX];
	size_t n = 0;

	for (size_t i = 0; i < l->n_routes && n < STICKY_ROUTES_MAX && !d->shares_cookie; i++) {
		const struct backend *b = sticky_backend(cmd, d, l, i);

		if (!b)
			continue;
		for (size_t k = 0; k < n && !d->shares_cookie; k++) {
			d->shares_cookie = cookies_conflict(seen[k], b);
			if (d->shares_cookie)
				textbuf_fmt(remark(d),
					"backends %s and %s both set the sticky cookie \"%s\"\n"
					"    cause: each overwrites the other's cookie, so clients "
					"lose their server\n"
					"    fix: give each backend its own sticky.cookie\n",
					seen[k]->conf->name, b->conf->name, b->conf->sticky.cookie);
		}
		seen[n++] = b;
	}
}

/* --- Content-Length --- */

void diagnose_length(struct diagnosis *d, const struct server_test *t)
{
	const struct probe_record *a = detection_first(t->detection);
	const uint8_t *blank = memmem(a->reply, a->n_reply, "\r\n\r\n", 4);
	char address[ADDR_TEXT_MAX];
	uint64_t length;
	size_t body;

	if (a->status != 200 || !blank || probe_record_header(a, "transfer-encoding").n > 0 ||
		!http_number(probe_record_header(a, "content-length"), &length))
		return;
	body = a->received - (size_t)(blank + 4 - a->reply);
	if (body > length)
		textbuf_fmt(remark(d),
			"%s sent a body of %zu bytes with Content-Length: %zu\n"
			"    cause: the length is too short, so clients get a truncated body\n"
			"    fix: make the application count bytes, not characters, or omit the "
			"header\n",
			addr_format(&t->server, address), body, (size_t)length);
}

/* --- what is left to check --- */

void diagnose_write_unchecked(struct command *cmd, const struct diagnosis *d)
{
	unsigned n = 0;

	if (!d->has_http_route)
		return;
	textbuf_fmt(cmd->out,
		"not checked: page content beyond its links, logins, and other paths (try "
		"`diagnose %s/PATH`)\n",
		d->normal);
	for (size_t k = 0; k < config_n_types; k++)
		if (d->uses_type[k] && !config_middleware_types[k]->rule_class)
			textbuf_fmt(cmd->out, "%s%s",
				n++ ? ", " : "check next: ", config_middleware_types[k]->key.name);
	if (n > 0)
		textbuf_str(cmd->out, " (the settings above that change requests or responses)\n");
}
