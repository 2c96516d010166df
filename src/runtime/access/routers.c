#include "runtime/access/routers.h"

#include "config/access/inheritance.h"
#include "config/access/prepare.h"
#include "config/access/server_sets.h"
#include "runtime/route.h"
#include "runtime/snapshot.h"

enum { SERVER_PAIRS_MAX = 1024 };

/* --- servers --- */

static const struct snapshot_backend *servers_of(const struct match_input *in, int backend)
{
	uint16_t slot = generation_backend_slot(
		in->generation ? in->generation : in->snapshot->generation, backend);

	return slot < in->snapshot->n_backends ? &in->snapshot->backends[slot] : NULL;
}

static bool overlap(const struct snapshot_backend *a, const struct snapshot_backend *b)
{
	for (size_t i = 0; a && b && i < a->n_servers * b->n_servers && i < SERVER_PAIRS_MAX; i++)
		if (server_address_eq(
			    &a->servers[i / b->n_servers].addr, &b->servers[i % b->n_servers].addr))
			return true;
	return false;
}

bool access_is_subfolder(const struct config_route *inner, const struct config_route *outer)
{
	struct span in, out;
	size_t n;

	if (!inner->files || !outer->files)
		return false;
	in = config_route_mount(inner);
	out = config_route_mount(outer);
	n = strlen(outer->files->root);
	return in.n >= out.n && strncmp(inner->files->root, outer->files->root, n) == 0 &&
	       span_eq(span_str(inner->files->root + n), span_of(in.p + out.n, in.n - out.n));
}

/* The current addresses also cover host names, members and servers that were added at runtime. */
bool access_share_servers(
	const struct config_route *a, const struct config_route *b, const struct match_input *in)
{
	int x, y;

	if (server_sets_are_shared(in->listener->access->servers, a, b) ||
		access_is_subfolder(a, b) || access_is_subfolder(b, a))
		return true;
	for (size_t i = 0; in->snapshot && (x = server_sets_backend(a, i)) != CONFIG_NO_BACKEND;
		i++)
		for (size_t k = 0; (y = server_sets_backend(b, k)) != CONFIG_NO_BACKEND; k++)
			if (overlap(servers_of(in, x), servers_of(in, y)))
				return true;
	return false;
}

/* --- routers --- */

bool access_covers_router(const struct config_route *site, const struct config_route *router)
{
	size_t n = strlen(site->path) - text_ends(site->path, "/");

	return strncmp(site->path, router->path, n) == 0 && (!site->exact || router->exact) &&
	       (!site->match || router->match);
}

/* Tests whether a site has the backend of a router's container. A closed router has no backend of its own. */
static bool names_container(const struct config_listener *l, const struct config_route *own,
	const struct config_route *router)
{
	for (size_t i = 0; i < config_route_n_backends(own); i++) {
		const struct server_set *set = &l->access->servers[config_route_backend(own, i)];

		if (config_route_backend(own, i) == server_sets_backend(router, 0))
			return true;
		for (size_t k = 0; set->is_discovered && k < set->backend->n_servers; k++)
			if (text_eq(set->backend->servers[k].name, router->container))
				return true;
	}
	return false;
}

/* A site with the router's host may reach the container by a published port. Anyone's container can name that host
 * and see requests through a login service, so it gets no more than it could take by a longer path. */
bool access_keeps_router(const struct config_route *own, const struct config_route *router,
	const struct match_input *in)
{
	if (!own->may_keep_routers || router->closed_by == CLOSED_BY_ENTRYPOINT ||
		!(access_covers_router(config_route_site(own), router) ||
			inheritance_applies(in->listener, own, router)))
		return false;
	if (names_container(in->listener, own, router))
		return true;
	return !access_admits_few(access_of_route(own)) && own->priority <= 0 &&
	       ((router->n_names > 0 && route_has_exact_host(own, router->names[0])) ||
		       access_share_servers(own, router, in));
}

/* A container that is not ready can have its port open, so its rules stay until it is removed. */
static const struct config_route *absent_router(struct match_input *in, struct span path)
{
	const struct config_listener *l = in->listener;
	const struct config_route *best = NULL;

	for (int at = hostmatch_find(l->match, in->host); at >= 0; at = l->hosts[at].next)
		for (size_t i = 0; l->hosts[at].has_away && i < l->hosts[at].n_routes; i++) {
			const struct config_route *r = &l->routes[l->hosts[at].routes[i]];

			if (config_route_lacks_container(r) &&
				(!best || r->priority > best->priority) &&
				route_matches(r, in, path))
				best = r;
		}
	return best;
}

const struct config_route *access_find_router(
	struct match_input *in, struct span path, bool *has_failed)
{
	int found = route_by_labels(in->listener, in, path);

	*has_failed |= found == ROUTE_MATCH_LIMIT;
	return found >= 0 ? &in->listener->routes[found] : absent_router(in, path);
}
