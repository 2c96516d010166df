#include "control/monitoring/failures/route.h"

#include "runtime/route.h"

const struct config_route *failure_route(const struct config *c, const struct failure *f,
	const struct config_listener **ret_listener)
{
	const struct http_request get = {
		.method_text = span_str("GET"), .path = span_str(f->path[0] ? f->path : "/")};
	struct match_input in = {.host = span_str(f->host), .request = &get};

	for (const struct config_listener *l = c->listeners; l < c->listeners + c->n_listeners;
		l++) {
		int route;

		if (l->mode != MODE_HTTP ||
			strncmp(l->name, f->listener, sizeof(f->listener) - 1) != 0)
			continue;
		route = route_find(l, &in, &(size_t){0});
		*ret_listener = l;
		if (route >= 0)
			return &l->routes[route];
	}
	return NULL;
}

const struct backend *failure_backend(
	const struct config *c, const struct servers *servers, const struct failure *f)
{
	const struct config_listener *l;
	const struct config_route *r;

	if (!f->backend[0]) {
		r = failure_route(c, f, &l);
		return r && config_route_has_backends(r) && r->backend >= 0
			       ? servers_backend(servers, (size_t)r->backend)
			       : NULL;
	}
	if (strlen(f->backend) < sizeof(f->backend) - 1)
		return servers_find_backend(servers, f->backend);
	for (size_t i = 0; i < c->n_backends; i++) /* the name may be truncated */
		if (text_starts(c->backends[i].name, f->backend))
			return servers_backend(servers, i);
	return NULL;
}
