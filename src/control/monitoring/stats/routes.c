#include "control/monitoring/stats/routes.h"

#include "config/middleware/type.h"
#include "control/core/json.h"
#include "idna/idna.h"

#include <jansson.h>
#include <string.h>

/* Adds {"name", "types"}, unless the group has only references to other groups. */
static void add_group(json_t *all, const struct config_middleware *m)
{
	json_t *types = json_array();

	for (size_t i = 0; i < config_n_types; i++)
		if (config_middleware_has_key(m, i))
			json_array_append_new(
				types, json_string(config_middleware_types[i]->key.name));
	if (m->name || json_array_size(types) > 0)
		json_array_append_new(
			all, json_pack("{s:s?,s:O}", "name", m->name, "types", types));
	json_decref(types);
}

static json_t *middleware_json(const struct config_listener *l, const struct config_route *r)
{
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	size_t n = l->mode == MODE_HTTP ? config_middleware_chain(l, r, groups) : 0;
	json_t *all = json_array();

	for (size_t i = 0; i < n; i++)
		add_group(all, groups[i]);
	if (l->mode != MODE_HTTP)
		add_group(all, &(struct config_middleware){.allow = r->allow,
				       .n_allow = r->n_allow,
				       .deny = r->deny,
				       .n_deny = r->n_deny});
	return all;
}

static json_t *backends_json(const struct config *c, const struct config_route *r)
{
	json_t *all = json_array();

	if (r->awaited_backend > 0)
		json_array_append_new(all, json_string(c->backends[r->awaited_backend - 1].name));
	for (size_t i = 0; config_route_has_backends(r) && i < config_route_n_backends(r); i++)
		json_array_append_new(
			all, json_string(c->backends[config_route_backend(r, i)].name));
	return all;
}

/* Writes nothing for a route that the list of its backends describes. */
static void write_response(struct textbuf *out, const struct config_route *r)
{
	const struct config_redirect *to = &r->redirect;
	const char *name = config_route_action(r)->name;

	switch (r->action) {
	case ACTION_BACKEND:
	case ACTION_FILES:
		break;
	case ACTION_REDIRECT:
		textbuf_fmt(out, "%s %u %s%s%s%s", name, to->status, to->scheme ? to->scheme : "",
			to->scheme ? "://" : "", to->host ? to->host : "",
			to->path ? to->path : "");
		break;
	case ACTION_RESPOND:
		textbuf_fmt(out, "%s %u", name, r->respond.status);
		break;
	case ACTION_HEALTH:
	case ACTION_STATUS:
		textbuf_str(out, name);
		break;
	}
}

static json_t *response_json(const struct config_route *r)
{
	struct textbuf text = {0};
	json_t *json;

	if (r->closed)
		textbuf_fmt(&text, "closed: %s", r->closed);
	else
		write_response(&text, r);
	textbuf_char(&text, '\0');
	json = text.failed ? NULL : json_escaped(text.len > 1 ? text.buf : NULL);
	textbuf_release(&text);
	return json;
}

static json_t *names_json(const char *const *names, size_t n, bool as_unicode)
{
	json_t *all = json_array();
	char buf[IDNA_SIZE];

	for (size_t i = 0; i < n; i++)
		json_array_append_new(
			all, json_escaped(as_unicode ? idna_to_unicode(names[i], buf) : names[i]));
	return all;
}

static json_t *route_json(const struct config *c, const struct config_listener *l,
	const struct config_route *r, bool is_discovered)
{
	const char *mode = l->mode == MODE_HTTP	 ? "http"
			   : l->mode == MODE_TCP ? "tcp"
						 : "passthrough";
	bool is_inline = config_route_has_backends(r) && !r->split && r->backend >= 0 &&
			 c->backends[r->backend].has_default_name;

	return json_pack("{s:s,s:s,s:b,s:o,s:o,s:s,s:o,s:i,s:o,s:o,s:o,s:s,s:o,s:o,s:o,s:b,s:o}",
		"listener", l->name, "mode", mode, "tls", l->tls != NULL, "hosts",
		names_json(r->names, r->n_names, false), "path",
		json_escaped(r->path ? r->path : ""), "path_type",
		r->exact	 ? "exact"
		: r->all_endings ? "prefix"
				 : "segments",
		"match", json_escaped(r->match_text), "priority", (int)r->priority, "middleware",
		middleware_json(l, r), "backends", backends_json(c, r), "response",
		response_json(r), "source", is_discovered ? "docker" : "file", "line",
		is_discovered ? json_null() : json_integer(r->line), "nodes",
		names_json(r->nodes, r->n_nodes, false), "display_hosts",
		names_json(r->names, r->n_names, !is_discovered), "inline_backend", is_inline,
		"display_path", json_escaped(routes_shown_path(r)));
}

/* A listener's rows are its routes, its default backend and its backend for clients without TLS. */
static void write_row(const struct config *c, struct routes_cursor *at, struct textbuf *out)
{
	const struct config_listener *l = &c->listeners[at->listener];
	size_t row = at->row++;
	const struct config_route fallback = {.line = l->line,
		.backend = row == l->n_routes ? l->default_backend : l->non_tls_backend,
		.match_text = row == l->n_routes ? NULL : "not TLS"};
	bool is_route = row < l->n_routes;
	json_t *json;

	if (!is_route && (l->mode == MODE_HTTP || fallback.backend < 0))
		return;
	json = route_json(c, l, is_route ? &l->routes[row] : &fallback,
		is_route && row >= l->n_routes - l->n_discovered);
	textbuf_char(out, at->begun ? ',' : '[');
	json_write(out, json, 0);
	at->begun = true;
}

bool routes_next(const struct config *c, struct routes_cursor *at, struct textbuf *out)
{
	if (at->listener < c->n_listeners && at->row >= c->listeners[at->listener].n_routes + 2) {
		at->listener++;
		at->row = 0;
	}
	if (at->listener >= c->n_listeners) {
		textbuf_str(out, at->begun ? "]" : "[]");
		return false;
	}
	write_row(c, at, out);
	return true;
}
