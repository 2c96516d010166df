/* Formats the table as the text that config/discovered/discovery.h reads. */
#include "control/routing/discovery/containers.h"

#include "config/schema/listener.h"
#include "control/routing/discovery/waits.h"
#include "textbuf/textbuf.h"

#include <stdlib.h>
#include <string.h>

static void write_backends(struct textbuf *e, const struct containers *c)
{
	const struct containers_backend *last = NULL;

	textbuf_str(e, "backends = (");
	for (const struct containers_server *s = c->servers; s < c->servers + c->n_servers; s++) {
		const struct containers_backend *b = s->backend;

		if (s->disabled)
			continue;
		if (b != last)
			textbuf_fmt(e, "%s\n    { name = \"%s\"; %s", last ? " ); }," : "", b->name,
				b->keys);
		if (b != last && b->retry_keys)
			textbuf_str(e, b->retry_keys);
		textbuf_fmt(e, "%s\n        { name = \"%s\"; address = \"%s\"; weight = %d; }",
			b == last ? "," : "servers = (", s->container->name, s->address,
			(int)s->weight);
		last = b;
	}
	textbuf_str(e, last ? " ); }\n);\n" : ");\n");
}

/* The list may repeat a backend, or name one that still has servers. */
static void write_empty_backends(struct textbuf *e, const struct containers *c)
{
	const char *before = "empty_backends = [";
	size_t start = e->len;

	for (void *it = json_object_iter(c->empty_backends); it;
		it = json_object_iter_next(c->empty_backends, it))
		textbuf_fmt(
			e, "%s\"%s\"", e->len == start ? before : ", ", json_object_iter_key(it));
	for (const struct containers_server *s = c->servers; s < c->servers + c->n_servers; s++)
		if (s->disabled)
			textbuf_fmt(
				e, "%s\"%s\"", e->len == start ? before : ", ", s->backend->name);
	textbuf_str(e, e->len == start ? "" : "];\n");
}

static void write_waits(struct textbuf *e, const struct containers *c)
{
	for (size_t i = 0; i < c->n_waits; i++)
		textbuf_fmt(e, "%s\n    { backend = \"%s\"; ms = %u; }",
			i > 0 ? "," : "restart_waits = (", c->waits[i].backend,
			(unsigned)c->waits[i].ms);
	textbuf_str(e, c->n_waits > 0 ? "\n);\n" : "");
}

static void write_middleware(struct textbuf *e, const struct containers *c)
{
	textbuf_str(e, "middleware = (");
	for (size_t i = 0; i < c->middleware.n; i++)
		textbuf_fmt(e, "%s\n    %s", i > 0 ? "," : "", c->middleware.items[i]);
	textbuf_str(e, "\n);\n");
}

static void write_away(struct textbuf *e, const struct containers *c,
	const struct containers_route *r, const char *awaited)
{
	textbuf_fmt(e, "closed = \"%s\"; ", r->away ? r->away : CONFIG_CONTAINER_STOPPED);
	if (awaited)
		textbuf_fmt(e, "awaits = \"%s\"; ", awaited);
	if (awaited && r->nodes)
		textbuf_fmt(e, "nodes = %s; ", r->nodes);
	/* Middleware that is sure to fail would end the wait. It runs when the request is released. */
	if (r->middleware && !r->why && !(awaited && waits_lacks_middleware(c, r)))
		textbuf_fmt(e, "away = { %srespond = { status = 503; }; }; ", r->middleware);
	textbuf_char(e, '}');
}

static void write_routes(struct textbuf *e, struct containers *c)
{
	int line = 1;

	for (size_t i = 0; i < e->len; i++)
		line += e->buf[i] == '\n';
	textbuf_str(e, "routers = (");
	for (size_t i = 0; i < c->n_routes; i++) {
		struct containers_route *r = &c->routes[i];
		const char *awaited = waits_of_route(c, r);

		r->line = ++line;
		textbuf_fmt(e, "%s\n    { listener = \"%s\"; mode = \"%s\"; ", i > 0 ? "," : "",
			r->entrypoint->name,
			r->away ? CONFIG_MODE_AWAY : config_modes[r->entrypoint->mode].name);
		textbuf_fmt(e, "when = { %s%spriority = %zu; respond = { status = 503; }; }; ",
			r->when, r->acme, c->n_routes - i);
		textbuf_fmt(e, "container = \"%s\"; %s", r->container->name,
			r->protects ? "protects = true; " : "");
		if (r->keeps)
			textbuf_fmt(e, "keeps = %s; ", r->keeps);
		if (r->why && !r->away && !awaited)
			textbuf_fmt(e, "closed = %s; }", r->why);
		else if (r->away || awaited ||
			 (r->backend && !containers_has_server(c, r->backend->name)))
			write_away(e, c, r, awaited);
		else
			textbuf_fmt(e, "then = { %s}; }", r->then);
	}
	textbuf_str(e, "\n);\n");
}

bool containers_write(struct containers *c)
{
	struct textbuf e = {0};
	char *text;

	textbuf_str(&e, "# Generated from container labels; do not edit. See \"show "
			"discovery\".\n");
	textbuf_str(&e, "format = 2;\n");
	write_backends(&e, c);
	write_empty_backends(&e, c);
	write_waits(&e, c);
	write_middleware(&e, c);
	write_routes(&e, c);
	text = e.failed ? NULL : strndup(e.buf, e.len);
	textbuf_release(&e);
	if (!text)
		return false;
	free(c->text);
	c->text = text;
	return true;
}
