/* Finds the guards that cover less than they seem to. Releases have loaded such files, so none is an error. */
#include "explain/access/internal.h"

#include "config/routing/addr_set.h"

#include <sys/socket.h>

/* --- a path that ends with a slash --- */

void audit_check_slash(struct audit *s, struct route_ref restricted)
{
	const struct config_route *r = restricted.route;
	struct sample_plan plan = {.host = r->n_names > 0 ? r->names[0] : NULL,
		.client = sample_stranger,
		.routes = {r}};
	struct audit_sample *v = s->sample;

	if (!audit_is_restricted(restricted) || !(r->match || text_ends(r->path, "/")))
		return;
	for (unsigned n = 0; audit_spend(s, WORK_LOOK) && sample_make(v, &plan, n); n++) {
		struct route_ref open = {restricted.listener, NULL};

		if (!v->path[1] || !text_ends(v->path, "/") ||
			!sample_matches(v, restricted.listener, r))
			continue;
		v->path[strlen(v->path) - 1] = '\0';
		sample_set_path(v, v->path);
		open.route = sample_route(v, restricted.listener, &(struct sample_plan){0});
		/* For a folder, that path only redirects to the one with the slash. */
		if (!open.route || open.route->files || !audit_is_candidate(open) ||
			sample_matches(v, restricted.listener, r) ||
			!(config_route_refuses(r) || audit_share_servers(s, r, open.route)) ||
			!audit_find_evader(restricted, open, &v->client))
			continue;
		return audit_add_sample(s, restricted, false,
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
	struct audit *s, struct route_ref w, const struct addr_set *deny, const char *name)
{
	static const struct addr client = {
		.family = AF_INET6, .ip = {0x20, 0x01, 0x0d, 0xb8, [15] = 7}};

	if (!addr_set_covers(deny, &(struct addr_prefix){.addr.family = AF_INET}) ||
		config_index_find(&s->reported, (uintptr_t)deny, span_str("")) !=
			CONFIG_INDEX_NONE ||
		!gets_ipv6_client(w.listener, &client) || !audit_reach(s, w, &client))
		return;
	config_index_add(&s->reported, (uintptr_t)deny, span_str(""), 0);
	audit_add_sample(s, w, false,
		arena_printf(s->scratch,
			"gets past %s, because it denies all of IPv4, but not IPv6; add \"::/0\" "
			"to it%s",
			name, audit_mark_advice(w)));
}

void audit_check_ipv6(struct audit *s, struct route_ref w)
{
	const struct config_middleware *chain[CONFIG_CHAIN_MAX];

	if (!audit_is_candidate(w) || config_route_site(w.route)->is_public)
		return;
	check_deny(s, w, w.listener->deny_set, "the listener's deny list");
	for (size_t i = config_middleware_chain(w.listener, w.route, chain); i-- > 0;)
		check_deny(s, w, chain[i]->deny_set, "the deny list");
}
