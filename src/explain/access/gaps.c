/* Finds the guards that cover less than they seem to. Releases have loaded such files, so none is an error. */
#include "explain/access/internal.h"

#include "config/access/prepare.h"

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

static const struct addr_prefix ipv6_client = {
	{.family = AF_INET6, .ip = {0x20, 0x01, 0x0d, 0xb8, [15] = 7}}, 128};

/* `n` rules are those of the connection. Behind a proxy, its allow list tests only that proxy. */
static bool gets_ipv6_client(const struct config_listener *l, struct access_set rules, size_t n)
{
	bool has_ipv6 = l->n_accept_proxy > 0 || l->accept_cluster || l->client_address_header;
	struct access_rule rule;

	for (size_t i = 0; i < l->n_binds; i++)
		has_ipv6 |=
			l->binds[i].addr.family == AF_INET6 && !addr_is_loopback(&l->binds[i].addr);
	for (size_t at = 0; at < n && access_next(&rules, &at, &rule);)
		has_ipv6 &= access_rule_admits(&rule, &ipv6_client) == ACCESS_YES ||
			    (rule.kind == ANNOUNCED_RULE_ALLOW && l->client_address_header);
	return has_ipv6;
}

void audit_check_ipv6(struct audit *s, struct route_ref w)
{
	static const struct addr_prefix ipv4 = {{.family = AF_INET}, 0};
	struct access_set rules = access_of_host(w.listener, w.route, NULL);
	size_t n_of_connection = rules.of_listener.n - w.listener->access->of_requests.n;
	struct access_rule rule;

	if (!audit_is_candidate(w) || config_route_site(w.route)->is_public)
		return;
	for (size_t at = 0; access_next(&rules, &at, &rule);) {
		uintptr_t list = (uintptr_t)access_rule_networks(&rule, &(size_t){0});

		if (rule.kind != ANNOUNCED_RULE_DENY ||
			access_rule_admits(&rule, &ipv4) != ACCESS_NO ||
			config_index_find(&s->reported, list, span_str("")) != CONFIG_INDEX_NONE ||
			!gets_ipv6_client(w.listener, rules, n_of_connection) ||
			!audit_reach(s, w, &ipv6_client.addr))
			continue;
		config_index_add(&s->reported, list, span_str(""), 0);
		audit_add_sample(s, w, false,
			arena_printf(s->scratch,
				"gets past the %sdeny list, because it denies all of IPv4, but not "
				"IPv6; add \"::/0\" to it%s",
				at <= n_of_connection ? "listener's " : "", audit_mark_advice(w)));
	}
}
