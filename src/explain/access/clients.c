/* Compares whom two routes admit. */
#include "explain/access/internal.h"

#include "config/access/prepare.h"
#include "config/routing/condition.h"

#include <sys/socket.h>

enum { NETWORKS_TRIED = 16 };

bool audit_is_restricted(struct route_ref w)
{
	return access_is_block(w.route) || access_has_rule(w.route->rules) ||
	       access_has_rule(w.listener->access->of_requests);
}

static struct addr_prefix network_of(const struct addr *client)
{
	return (struct addr_prefix){*client, client->family == AF_INET ? 32 : 128};
}

bool audit_passes(struct access_set rules, const struct addr *client)
{
	struct addr_prefix network = network_of(client);

	return access_admits(rules, &network) == ACCESS_YES;
}

enum access_answer audit_listener_is_closed(const struct config_listener *l, const char *host)
{
	struct access_set rules = access_of_host(l, NULL, access_client_policy(l, span_str(host)));
	bool is_local = l->n_trusted_proxies == 0 && l->n_accept_proxy == 0 && !l->accept_cluster;

	for (size_t i = 0; i < l->n_binds; i++)
		is_local &= addr_is_loopback(&l->binds[i].addr);
	rules.of_listener.n -= l->access->of_requests.n;
	if (is_local || rules.certificate)
		return ACCESS_YES;
	/* Behind a proxy, the listener's list tests only that proxy. */
	return l->n_trusted_proxies > 0 ? ACCESS_NO : access_restricts(rules, ACCESS_ADDRESS_LIST);
}

/* --- two routes --- */

/* A question about a client of `open`. An answer counts as yes if it is at least `enough`. */
struct attempt {
	struct route_ref restricted, open;
	const struct addr *client;
	enum access_answer enough;
};

enum access_answer audit_includes(struct route_ref w, const struct access_rule *rule)
{
	return access_keeps(
		&(struct access_comparison){.have = audit_rules(w), .policy = ACCESS_SAME_LISTS},
		rule);
}

/* Tests whether the route has not merely inherited one of its rules from its site. */
static bool is_own(const struct attempt *a, struct route_ref w, const struct access_rule *rule)
{
	return w.route->nesting == 0 ||
	       audit_includes((struct route_ref){w.listener, config_route_site(w.route)}, rule) <
		       a->enough;
}

/* Tests whether `open` singles out some of the rule's paths. Its author then knew of the rule. */
static bool is_exception(struct route_ref restricted, struct route_ref open)
{
	return config_route_site(open.route) == restricted.route ||
	       (!restricted.route->match && text_starts(open.route->path, restricted.route->path));
}

/* Tests whether an exception has any login in place of a login, or else a rule of the same type. */
static bool replaces(const struct attempt *a, const struct access_rule *rule)
{
	struct route_ref site = {a->open.listener, config_route_site(a->open.route)};
	/* What an entry inherits from a site that is an exception itself counts as its own. */
	bool is_by_site = site.route != config_route_site(a->restricted.route) &&
			  is_exception(a->restricted, site);
	/* The same URL with another service is a decision only for a part of the protected path. */
	enum access_answer same = strlen(a->open.route->path) > strlen(a->restricted.route->path)
					  ? a->enough
					  : ACCESS_PARTLY;
	struct access_set rules = audit_rules(a->open);
	struct access_rule own;

	for (size_t at = 0; is_exception(a->restricted, a->open) && access_next(&rules, &at, &own);)
		if (own.rule_class == rule->rule_class &&
			(own.rule_class == ACCESS_LOGIN || own.type == rule->type) &&
			access_rule_restricts(&own) >= a->enough &&
			is_own(a, is_by_site ? site : a->open, &own) &&
			audit_includes(a->restricted, &own) < same)
			return true;
	return false;
}

static bool is_evaded(const struct attempt *a, const struct access_rule *rule)
{
	struct addr_prefix client = network_of(a->client);

	if (!rule->group || rule->rule_class == ACCESS_LIMIT || !is_own(a, a->restricted, rule))
		return false;
	if (rule->rule_class == ACCESS_ADDRESS_LIST)
		return access_rule_admits(rule, &client) == ACCESS_NO && !replaces(a, rule);
	return access_rule_restricts(rule) != ACCESS_NO &&
	       audit_includes(a->open, rule) < a->enough && !replaces(a, rule);
}

static int evaded(const struct attempt *a)
{
	struct access_set rules = audit_rules(a->restricted);
	int kind = ACCESS_NOTHING;
	struct access_rule rule;

	if (!audit_admits(a->open, a->client))
		return ACCESS_NOTHING;
	/* A block with an exception for some clients is another way to write a login or an address list. */
	if (access_is_block(a->restricted.route) &&
		config_route_site(a->open.route) != a->restricted.route &&
		!(is_exception(a->restricted, a->open) &&
			(access_restricts(audit_rules(a->open), ACCESS_LOGIN) == ACCESS_YES ||
				!addr_ip_eq(a->client, &sample_stranger))))
		return ANNOUNCED_RULE_REFUSAL;
	for (size_t at = 0; access_next(&rules, &at, &rule);)
		if ((kind == ACCESS_NOTHING || rule.rule_class == ACCESS_LOGIN) &&
			is_evaded(a, &rule))
			kind = rule.kind;
	return kind;
}

int audit_evaded(struct route_ref restricted, struct route_ref open, const struct addr *client)
{
	return evaded(&(struct attempt){restricted, open, client, ACCESS_YES});
}

bool audit_is_certain(struct route_ref restricted, struct route_ref open, const struct addr *client)
{
	return evaded(&(struct attempt){restricted, open, client, ACCESS_PARTLY}) != ACCESS_NOTHING;
}

const char *audit_rule_name(int kind)
{
	if (kind == ANNOUNCED_RULE_AUTH || kind == ANNOUNCED_RULE_FORWARD_AUTH)
		return "login";
	return kind == ANNOUNCED_RULE_REFUSAL ? "block" : strchr(access_rule_name(kind), ' ') + 1;
}

/* --- choosing a client --- */

/* Returns the first or the last usable address of a network. */
static struct addr address_in(const struct addr_prefix *p, bool is_last)
{
	unsigned size = network_of(&p->addr).bits;
	struct addr a = p->addr;

	for (unsigned bit = p->bits; bit < size; bit++) {
		a.ip[bit / 8] &= (uint8_t) ~(128 >> bit % 8);
		a.ip[bit / 8] |= is_last != (bit == size - 1) ? 128 >> bit % 8 : 0;
	}
	return a;
}

void audit_clients_of_networks(struct clients *to, const struct addr_prefix *all, size_t n)
{
	for (size_t i = 0; i < 2 * n && to->n < CLIENTS_MAX; i++)
		to->all[to->n++] = address_in(&all[i / 2], i % 2);
}

void audit_clients_of_condition(struct clients *to, const struct config_condition *c)
{
	if (c && c->kind == CONDITION_CLIENT)
		audit_clients_of_networks(to, &c->network, 1);
	for (size_t i = 0; c && i < c->n_children; i++)
		audit_clients_of_condition(to, &c->children[i]);
}

void audit_clients_of_lists(
	struct clients *to, struct route_ref w, enum announced_rule kind, size_t most)
{
	struct access_set rules = audit_rules(w);
	struct access_rule rule;
	size_t n;

	for (size_t at = 0; access_next(&rules, &at, &rule);) {
		const struct addr_prefix *all = access_rule_networks(&rule, &n);

		audit_clients_of_networks(to, all, rule.kind != kind ? 0 : n < most ? n : most);
	}
}

bool audit_find_evader(struct route_ref restricted, struct route_ref open, struct addr *ret)
{
	struct clients clients = {{sample_stranger, sample_other_stranger}, 2};

	audit_clients_of_lists(&clients, open, ANNOUNCED_RULE_ALLOW, NETWORKS_TRIED);
	audit_clients_of_lists(&clients, restricted, ANNOUNCED_RULE_DENY, NETWORKS_TRIED);
	for (size_t i = 0; i < clients.n; i++) {
		*ret = clients.all[i];
		if (audit_evaded(restricted, open, ret) != ACCESS_NOTHING)
			return true;
	}
	return false;
}
