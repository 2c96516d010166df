/* The part of `diagnose` that looks at the name's routes which do not get the request. */
#include "control/admin/diagnose/internal.h"

#include "runtime/route.h"

enum { PATHS_SHOWN = 4 };

void diagnose_shadowed_route(
	struct diagnosis *d, const struct config_listener *l, const struct config_route *winner)
{
	bool is_specific = route_has_exact_host(winner, d->normal);

	for (const struct config_route *r = l->routes; r < l->routes + l->n_routes; r++) {
		struct textbuf *out;

		if (r->priority >= winner->priority || r->match ||
			!route_has_exact_host(r, d->normal) ||
			!route_has_path(r, span_of(d->path, d->path_size)) ||
			strlen(r->path) < strlen(winner->path) + is_specific)
			continue;
		out = remark(d);
		route_write_name(r, out);
		textbuf_str(out, " is more specific, but does not get the request\n    cause: ");
		route_write_name(winner, out);
		textbuf_fmt(out,
			" also matches, and has a higher priority (%d)\n    possible remedy: "
			"unless that is intended, give the specific route a higher priority; "
			"the other route's access rules then no longer apply to it, so anyone whom "
			"its own rules admit gets in\n",
			(int)winner->priority);
		return;
	}
}

static bool has_host(const struct config_listener *l, struct span host)
{
	int at = l->match ? hostmatch_find(l->match, host) : HOSTMATCH_NONE;

	if (l->mode != MODE_HTTP)
		return at != HOSTMATCH_NONE && l->routes[at].n_names > 0 &&
		       !route_is_discovered(l, at);
	for (; at != HOSTMATCH_NONE; at = l->hosts[at].next) {
		const struct config_host *h = &l->hosts[at];

		if (h->n_routes > h->n_discovered && l->routes[h->routes[0]].n_names > 0)
			return true;
	}
	return false;
}

bool diagnose_file_has_host(const struct diagnosis *d, const struct config *c)
{
	for (size_t i = 0; i < c->n_listeners; i++)
		if (has_host(&c->listeners[i], span_str(d->normal)))
			return true;
	return false;
}

bool diagnose_other_paths(struct diagnosis *d, const struct config *c)
{
	const char *first = NULL;
	unsigned n = 0;

	for (const struct config_listener *l = c->listeners; l < c->listeners + c->n_listeners;
		l++) {
		for (size_t i = 0; l->mode == MODE_HTTP && i < l->n_routes && n < PATHS_SHOWN;
			i++) {
			const struct config_route *r = &l->routes[i];

			if (!r->path[0] || r->private_path || !route_has_exact_host(r, d->normal))
				continue;
			if (n++ == 0) {
				first = r->path;
				textbuf_str(finding(d),
					"no listener has a route for it at this path, only at ");
			}
			textbuf_fmt(&d->findings, "%s%s%s", n > 1 ? ", " : "", r->path,
				r->exact ? " (exact)" : "");
		}
	}
	if (first)
		textbuf_fmt(
			&d->findings, ": run `diagnose %s%s`, or add a route\n", d->normal, first);
	return first != NULL;
}
