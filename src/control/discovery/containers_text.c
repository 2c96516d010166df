#include "control/discovery/containers_text.h"

#include "config/schema/listener.h"
#include "expo/expo.h"

#include <stdlib.h>
#include <string.h>

static bool has_server(const struct containers *c, const struct containers_backend *backend)
{
	for (size_t i = 0; i < c->n_servers; i++)
		if (!c->servers[i].disabled && c->servers[i].backend == backend)
			return true;
	return false;
}

static void write_backends(struct expo *e, const struct containers *c)
{
	const struct containers_backend *last = NULL;

	expo_str(e, "backends = (");
	for (const struct containers_server *s = c->servers; s < c->servers + c->n_servers; s++) {
		const struct containers_backend *b = s->backend;

		if (s->disabled)
			continue;
		if (b != last)
			expo_fmt(e, "%s\n    { name = \"%s\"; %s", last ? " ); }," : "", b->name,
				b->keys);
		if (b != last && b->retries > 0)
			expo_fmt(e, "retries = %d; ", (int)b->retries);
		expo_fmt(e, "%s\n        { name = \"%s\"; address = \"%s\"; weight = %d; }",
			b == last ? "," : "servers = (", s->name, s->address, (int)s->weight);
		last = b;
	}
	expo_str(e, last ? " ); }\n);\n" : ");\n");
}

/* The list may repeat a backend, or name one that still has servers. */
static void write_empty_backends(struct expo *e, const struct containers *c)
{
	const char *before = "empty_backends = [", *name;
	size_t start = e->len;
	json_t *value;

	json_object_foreach(c->empty_backends, name, value)
	{
		expo_fmt(e, "%s\"%s\"", e->len == start ? before : ", ", name);
	}
	for (const struct containers_server *s = c->servers; s < c->servers + c->n_servers; s++)
		if (s->disabled)
			expo_fmt(e, "%s\"%s\"", e->len == start ? before : ", ", s->backend->name);
	expo_str(e, e->len == start ? "" : "];\n");
}

static void write_middleware(struct expo *e, const struct containers *c)
{
	expo_str(e, "middleware = (");
	for (size_t i = 0; i < c->middleware.n; i++)
		expo_fmt(e, "%s\n    %s", i > 0 ? "," : "", c->middleware.items[i]);
	expo_str(e, "\n);\n");
}

static void write_routes(struct expo *e, struct containers *c)
{
	unsigned line = 1;

	for (size_t i = 0; i < e->len; i++)
		line += e->buf[i] == '\n';
	expo_str(e, "routers = (");
	for (size_t i = 0; i < c->n_routes; i++) {
		struct containers_route *r = &c->routes[i];

		r->line = ++line;
		expo_fmt(e, "%s\n    { listener = \"%s\"; mode = \"%s\"; ", i > 0 ? "," : "",
			r->entrypoint->name, config_modes[r->entrypoint->mode].name);
		expo_fmt(e, "when = { %s%spriority = %zu; respond = { status = 503; }; }; ",
			r->when, r->acme, c->n_routes - i);
		if (r->why)
			expo_fmt(e, "closed = %s; }", r->why);
		else if (r->backend && !has_server(c, r->backend))
			expo_str(e, "closed = \"" CONTAINERS_STOPPED "\"; }");
		else
			expo_fmt(e, "then = { %s}; }", r->then);
	}
	expo_str(e, "\n);\n");
}

bool containers_write(struct containers *c)
{
	struct expo e;
	char *text;

	expo_init(&e);
	expo_str(&e, "# Generated from container labels; do not edit. See \"show "
		     "discovery\".\n");
	expo_str(&e, "format = 2;\n");
	write_backends(&e, c);
	write_empty_backends(&e, c);
	write_middleware(&e, c);
	write_routes(&e, c);
	text = e.failed ? NULL : strndup(e.buf, e.len);
	expo_release(&e);
	if (!text)
		return false;
	free(c->text);
	c->text = text;
	return true;
}
