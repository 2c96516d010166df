#include "ctl/import/haproxy/haproxy.h"

#include "ctl/import/haproxy/internal.h"
#include "ctl/import/ports.h"
#include "ctl/import/public_routes.h"

enum { STATUS_PORT = 18081 };

struct hap_section *hap_default_backend(struct haproxy *h, struct hap_section *frontend)
{
	const struct hap_line *line = hap_find(h, frontend, "default_backend");
	struct hap_section *backend = line ? hap_section(h, HAP_BACKEND, hap_word(line, 1)) : NULL;

	if (line && !backend)
		hap_differs(h, line, "there is no backend \"%.60s\"", line->w[1]);
	return line || frontend->kind != HAP_LISTEN ? backend : frontend;
}

static bool is_http(struct haproxy *h, const struct hap_section *s)
{
	const struct hap_line *mode = hap_find(h, s, "mode");

	if (mode && !hap_among(hap_word(mode, 1), "http|tcp"))
		hap_differs(h, mode, "expected http or tcp");
	return mode && hap_eq(mode->w[1], "http");
}

/* A TCP frontend switches to HTTP for a backend in HTTP mode. */
static bool serves_http(struct haproxy *h, struct hap_section *frontend)
{
	const struct hap_section *backend = hap_default_backend(h, frontend);
	bool some = backend && is_http(h, backend), all = !backend || some;

	if (is_http(h, frontend))
		return true;
	for (const struct hap_line *line = frontend->first; line; line = line->next) {
		if (!hap_is(line, "use_backend"))
			continue;
		backend = hap_section(h, HAP_BACKEND, line->w[1]);
		some |= backend && is_http(h, backend);
		all &= backend && is_http(h, backend);
	}
	return some && all;
}

/* The HTTP rules of a backend could control access, and a TCP listener would skip them. */
bool hap_needs_http(struct haproxy *h, const struct hap_section *backend)
{
	if (!is_http(h, backend))
		return false;
	hap_differs(h, backend->head,
		"a TCP listener cannot serve some backends as HTTP; those with rules are closed");
	return hap_peek(h, backend, "http-request") || hap_peek(h, backend, "redirect");
}

/* HAProxy ignores most HTTP settings of a TCP frontend, and the importer applies them. */
static void report_http_settings(struct haproxy *h, const struct hap_section *frontend)
{
	for (const struct hap_line *line = frontend->first; line; line = line->next)
		if (hap_among(line->w[0],
			    "http-*|redirect|monitor*|stats*|compression|unique-id-header") ||
			hap_is(line, "option forwardfor"))
			hap_differs(h, line, "is applied, although the frontend has mode tcp");
}

static const char *listener_name(struct haproxy *h, const struct hap_listener *l)
{
	const struct conf *list = conf_list(h->im->conf, "listeners");
	const char *name = l->frontend->name;

	for (const struct hap_listener *other = h->listeners; other; other = other->next)
		if (other != l && other->frontend == l->frontend)
			name = arena_printf(h->a, "%.50s-%u", l->frontend->name, l->port);
	return hap_unique_name(h, list, name);
}

static void add_listener(struct haproxy *h, struct hap_listener *l)
{
	if (conf_is_empty(conf_find(l->conf, "bind")))
		return;
	conf_string(l->conf, "name", listener_name(h, l));
	for (const struct conf *c = l->options->first; c; c = c->next)
		conf_copy(l->conf, c->key, c);
	hap_keepalive(h, l->frontend, "cli", l->conf);
	l->switches_mode = l->http && !is_http(h, l->frontend);
	if (l->switches_mode)
		report_http_settings(h, l->frontend);
	if (l->http) {
		hap_http(l);
	} else if (!hap_tcp(l)) {
		hap_differs(h, l->frontend->head,
			"left out, because it has no server: the port refuses connections in place "
			"of closing them");
		return;
	}
	if (conf_find(l->conf, "closed")) {
		conf_remove(l->conf, "closed");
		conf_remove(l->conf, "allow");
		hap_all_networks(l->conf, "deny");
	}
	if (conf_find(l->conf, "routes")) { /* the routes go last */
		const struct conf *routes = conf_find(l->conf, "routes");

		conf_remove(l->conf, "routes");
		conf_copy(l->conf, "routes", routes);
	}
	conf_copy(conf_list(h->im->conf, "listeners"), NULL, l->conf);
}

static void translate(struct haproxy *h, const struct import_file *files, size_t n)
{
	hap_parse(h, files, n);
	if (h->im->counts[IMPORT_ERROR])
		return;
	for (struct hap_section *s = h->sections; s; s = s->next) {
		if ((s->kind != HAP_FRONTEND && s->kind != HAP_LISTEN) ||
			hap_find(h, s, "disabled"))
			continue;
		s->reached = hap_peek(h, s, "bind");
		hap_expand_maps(h, s);
		hap_bind(h, s, serves_http(h, s));
	}
	for (struct hap_listener *l = h->listeners; l; l = l->next)
		add_listener(h, l);
	hap_share_middleware(h);
	hap_global(h);
	hap_report_rest(h);
	if (conf_is_empty(conf_find(h->im->conf, "listeners")))
		import_report(h->im, IMPORT_DIFFERS, (struct import_place){files[0].name, 0},
			"found no usable frontend or listen section with a bind address");
}

static bool try_translate(struct haproxy *h, const struct import_file *files, size_t n)
{
	if (setjmp(h->too_complex) != 0)
		return false;
	translate(h, files, n);
	return true;
}

void import_haproxy(struct import *im, const struct import_file *files, size_t n)
{
	struct haproxy *h = arena_alloc(im->arena, sizeof(*h));

	h->im = im;
	h->a = im->arena;
	if (!try_translate(h, files, n))
		import_report(im, IMPORT_ERROR, (struct import_place){files[0].name, 0},
			"the configuration is too large or has too many combinations of rules; "
			"import its frontends separately");
	public_routes_mark(im);
	ports_bind_status(im->conf, STATUS_PORT);
}
