/* Finds the deny lists that have all of IPv4, but let IPv6 clients pass. Releases have loaded such files, so none is
 * an error. */
#include "explain/access/internal.h"

#include "config/access/prepare.h"

#include <sys/socket.h>

/* `n` rules are those of the connection. Behind a proxy, its allow list tests only that proxy. */
static bool gets_ipv6_client(const struct config_listener *l, struct access_set rules, size_t n)
{
	bool has_ipv6 = l->n_accept_proxy > 0 || l->accept_cluster || l->client_address_header;
	struct access_rule rule;

	for (size_t i = 0; i < l->n_binds; i++)
		has_ipv6 |=
			l->binds[i].addr.family == AF_INET6 && !addr_is_loopback(&l->binds[i].addr);
	for (size_t at = 0; at < n && access_next(&rules, &at, &rule);)
		has_ipv6 &= access_rule_admits(&rule, &(struct addr_prefix){sample_ipv6_stranger,
							      128}) == ACCESS_YES ||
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
			!audit_reach(s, w, &sample_ipv6_stranger))
			continue;
		config_index_add(&s->reported, list, span_str(""), 0);
		audit_add_sample(s, w, false,
			arena_printf(s->scratch,
				"gets past the %sdeny list, because it denies all of IPv4, but not "
				"IPv6; add \"::/0\" to it%s",
				at <= n_of_connection ? "listener's " : "", audit_mark_advice(w)));
	}
}
