/* Finds the guards that cover less than they seem to. Releases have loaded such files, so none is an error. */
#include "explain/doors/internal.h"

#include "config/routing/addr_set.h"

#include <sys/socket.h>

/* --- a path that ends with a slash --- */

void doors_check_slash(struct search *s, struct way guard)
{
	const struct config_route *r = guard.route;
	struct visit_plan plan = {.host = r->n_names > 0 ? r->names[0] : NULL,
		.client = visit_stranger,
		.routes = {r}};
	struct visit *v = s->visit;

	if (!doors_is_guard(guard) || !(r->match || text_ends(r->path, "/")))
		return;
	for (unsigned n = 0; doors_spend(s, WORK_LOOK) && visit_make(v, &plan, n); n++) {
		struct way open = {guard.listener, NULL};

		if (!v->path[1] || !text_ends(v->path, "/") || !visit_matches(v, guard.listener, r))
			continue;
		v->path[strlen(v->path) - 1] = '\0';
		visit_set_path(v, v->path);
		open.route = visit_route(v, guard.listener, &(struct visit_plan){0});
		/* For a folder, that path only redirects to the one with the slash. */
		if (!open.route || open.route->files || !doors_is_candidate(open) ||
			visit_matches(v, guard.listener, r) ||
			!(config_route_refuses(r) || doors_share_servers(s, r, open.route)) ||
			!doors_find_evader(guard, open, &v->client))
			continue;
		return doors_add_visit(s, guard, false,
			arena_printf(s->scratch,
				"gets past this access rule, which starts at %s/; remove that "
				"last slash, or give %s a route with exact = true and "
				"public = true if this is intended",
				v->target, v->target));
	}
}

/* --- a deny list for all of IPv4 --- */

static bool gets_ipv6_client(const struct config_listener *l, const struct addr *client)
{
	bool has_ipv6 = l->n_accept_proxy > 0 || l->accept_cluster;

	for (size_t i = 0; i < l->n_binds; i++)
		has_ipv6 |=
			l->binds[i].addr.family == AF_INET6 && !addr_is_loopback(&l->binds[i].addr);
	return !addr_set_has(l->deny_set, client) &&
	       (l->client_address_header ||
		       (has_ipv6 && (l->n_allow == 0 || addr_set_has(l->allow_set, client))));
}

static void check_deny(
	struct search *s, struct way w, const struct addr_set *deny, const char *name)
{
	static const struct addr client = {
		.family = AF_INET6, .ip = {0x20, 0x01, 0x0d, 0xb8, [15] = 7}};

	if (!addr_set_covers(deny, &(struct addr_prefix){.addr.family = AF_INET}) ||
		config_index_find(&s->reported, (uintptr_t)deny, span_str("")) !=
			CONFIG_INDEX_NONE ||
		!gets_ipv6_client(w.listener, &client) || !doors_reach(s, w, &client))
		return;
	config_index_add(&s->reported, (uintptr_t)deny, span_str(""), 0);
	doors_add_visit(s, w, false,
		arena_printf(s->scratch,
			"gets past %s, because it denies all of IPv4, but not IPv6; add \"::/0\" "
			"to it%s",
			name, doors_mark_advice(w)));
}

void doors_check_ipv6(struct search *s, struct way w)
{
	const struct config_middleware *chain[CONFIG_CHAIN_MAX];

	if (!doors_is_candidate(w) || config_route_site(w.route)->is_public)
		return;
	check_deny(s, w, w.listener->deny_set, "the listener's deny list");
	for (size_t i = config_middleware_chain(w.listener, w.route, chain); i-- > 0;)
		check_deny(s, w, chain[i]->deny_set, "the deny list");
}
