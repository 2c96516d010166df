#include "config/access/prepare.h"

#include "config/access/identity.h"
#include "config/access/inheritance.h"
#include "config/access/listing.h"
#include "config/access/protected_paths.h"
#include "config/access/protected_routes.h"
#include "config/access/rewrites.h"
#include "config/access/status_routes.h"
#include "config/middleware/type.h"

/* --- the rules --- */

struct lister {
	const struct config *config;
	struct config_index digests; /* by group or list, and type */
	struct access_rule rules[ACCESS_ENCODED_MAX / ANNOUNCED_RULE_BYTES];
	size_t n;
};

/* Many routes can share a group, and the entries of `paths` share their site's lists, which can be long. */
static uint64_t digest_of(struct lister *to, const struct access_rule *rule)
{
	const struct config_middleware_type *t = config_middleware_types[rule->type];
	const void *list = access_rule_networks(rule, &(size_t){0});
	uintptr_t scope = (uintptr_t)(list ? list : rule->group);
	size_t found = config_index_find(&to->digests, scope, span_str(t->key.name));
	uint64_t *digest;

	if (found != CONFIG_INDEX_NONE)
		return *(const uint64_t *)found;
	digest = arena_alloc(to->digests.arena, sizeof(*digest));
	*digest = (t->digest ? t->digest(rule->group) : config_digest_of("%s", t->key.name)) | 1;
	config_index_add(&to->digests, scope, span_str(t->key.name), (uintptr_t)digest);
	return *digest;
}

static void add_groups(struct lister *to, const struct config_middleware *m)
{
	for (size_t k = 0; m && k <= m->n_uses; k++)
		for (size_t i = 0; i < config_n_types; i++) {
			const struct config_middleware_type *t = config_middleware_types[i];
			struct access_rule rule = {
				(uint8_t)(t->kind |
					  (t->rule_class == ACCESS_LIMIT ? ANNOUNCED_RULE_LIMIT
									 : 0)),
				(uint8_t)t->rule_class, (uint8_t)i,
				.group = k < m->n_uses ? m->uses[k] : m};

			if (!t->rule_class || !config_middleware_has(rule.group, i))
				continue;
			rule.digest = digest_of(to, &rule);
			to->rules[to->n++] = rule;
		}
}

/* Listeners and stream routes keep their address lists outside any middleware. */
#define ADD_LISTS_OF(to, owner)                                                                    \
	add_lists(to, &(struct config_middleware){.allow = (owner)->allow,                         \
			      .deny = (owner)->deny,                                               \
			      .n_allow = (owner)->n_allow,                                         \
			      .n_deny = (owner)->n_deny,                                           \
			      .allow_set = (owner)->allow_set,                                     \
			      .deny_set = (owner)->deny_set})

static void add_lists(struct lister *to, const struct config_middleware *m)
{
	if (m->n_allow + m->n_deny > 0)
		add_groups(to, memcpy(arena_alloc(to->config->arena, sizeof(*m)), m, sizeof(*m)));
}

static struct access_list take_list(struct lister *from)
{
	struct access_rule *rules = arena_array(from->config->arena, from->n, sizeof(*rules));
	struct access_list list = {from->n, rules, NULL};

	for (; from->n > 0; from->n--)
		rules[from->n - 1] = from->rules[from->n - 1];
	return list;
}

static struct access_list tail_of(struct access_list list, size_t from)
{
	return (struct access_list){list.n - from, list.rules + from, NULL};
}

/* An entry that repeats a rule which it would inherit has set nothing. */
static const struct config_route *owner_of(
	const struct config_route *r, const struct access_rule *rule)
{
	struct access_comparison c = {.policy = ACCESS_SAME_LISTS};

	for (; r->nesting > 0; r += r->above) {
		c.have = access_of_route(r + r->above);
		if (access_keeps(&c, rule) != ACCESS_YES)
			break;
	}
	return r;
}

static void list_rules(
	struct lister *to, const struct config_listener *l, struct listener_access *access)
{
	size_t n_of_connections;

	if (l->rate_limit.count > 0)
		to->rules[to->n++] =
			(struct access_rule){ANNOUNCED_RULE_RATE_LIMIT, ACCESS_LIMIT, .digest = 1};
	ADD_LISTS_OF(to, l);
	n_of_connections = to->n;
	add_groups(to, l->middleware);
	access->all = take_list(to);
	access->announced = tail_of(access->all, l->rate_limit.count > 0);
	access->of_requests = tail_of(access->all, n_of_connections);
	for (size_t i = 0; i < l->n_routes; i++) {
		struct config_route *r = (struct config_route *)(uintptr_t)&l->routes[i];

		if (config_route_refuses(r) && !config_route_gives_way(r))
			to->rules[to->n++] = (struct access_rule){
				ANNOUNCED_RULE_REFUSAL, ACCESS_OTHER_RULE, .digest = 1};
		ADD_LISTS_OF(to, r);
		add_groups(to, r->middleware);
		r->rules = take_list(to);
	}
	for (const struct config_route *r = l->routes; r < l->routes + l->n_routes; r++)
		for (size_t i = 0; i < r->rules.n; i++)
			((struct access_rule *)(uintptr_t)&r->rules.rules[i])->owner =
				owner_of(r, &r->rules.rules[i]);
}

/* --- conditions --- */

/* Returns the key of an entry's condition, and sets its scope. */
static struct span key_of(const struct announced_route *e, size_t *ret_scope)
{
	bool is_private = e->flags & ANNOUNCED_PRIVATE_CONDITION;

	*ret_scope = (size_t)e->condition;
	for (const char *c = e->path; is_private && *c; c++)
		*ret_scope = *ret_scope * 131 + (uint8_t)*c;
	return span_str(is_private ? e->pattern : "");
}

const struct config_route *config_route_with_condition(
	const struct config_listener *l, const struct announced_route *entry)
{
	size_t scope;
	struct span key = key_of(entry, &scope);
	size_t found = config_index_find(l->access->conditions, scope, key);

	return found == CONFIG_INDEX_NONE ? NULL : (const struct config_route *)found;
}

struct preparation {
	struct config_index *conditions;
	struct route_table *table; /* of the listener's configured routes; may be NULL */
};

static void add_entry(void *arg, struct announced_route *e, const struct config_route *from)
{
	struct preparation *p = arg;
	size_t scope;
	struct span key = key_of(e, &scope);

	if (e->condition)
		config_index_add(p->conditions, scope, key, (uintptr_t)from);
	if (p->table && !(e->flags & ANNOUNCED_DISCOVERED))
		route_table_add(p->table, e);
}

/* --- listeners --- */

static void list_routes(struct config *c, const struct config_listener *l,
	struct config_index *conditions, struct protected_routes *claims)
{
	struct preparation p = {conditions, claims ? route_table_empty(c->arena) : NULL};

	route_listing_run(
		&(struct route_listing){l, l->tls ? l->tls->certs : NULL, NULL, add_entry, &p});
	if (claims)
		protected_routes_add(claims,
			&(struct protected_source){
				.listener = l->name, .table = p.table, .has_tls = l->tls != NULL});
}

static void prepare_listeners(
	struct config *c, struct arena *scratch, const struct server_set *servers)
{
	struct config_index *conditions = arena_alloc(c->arena, sizeof(*conditions));
	struct protected_routes *claims =
		c->discovery.socket ? protected_routes_new(c->arena) : NULL;

	conditions->arena = c->arena;
	for (size_t i = 0; i < c->n_listeners; i++) {
		const struct config_listener *l = &c->listeners[i];
		struct listener_access *p = (struct listener_access *)(uintptr_t)l->access;

		p->conditions = conditions;
		p->claims = claims;
		p->servers = servers;
		if (l->mode != MODE_HTTP)
			continue;
		inheritance_mark(c->arena, scratch, l);
		list_routes(c, l, conditions, claims);
		p->rewrites = rewrites_new(c, scratch, l, servers);
		p->paths = protected_paths_new(c->arena, scratch, l);
	}
}

void access_prepare(struct config_reader *r)
{
	struct config *c = r->config;
	struct config_listener *all = arena_array(c->arena, c->n_listeners, sizeof(*all));
	struct listener_access *access = arena_array(c->arena, c->n_listeners, sizeof(*access));
	struct lister *lister = arena_alloc(r->scratch, sizeof(*lister));

	lister->config = c;
	lister->digests.arena = r->scratch;
	for (size_t i = 0; i < c->n_listeners; i++) {
		all[i] = c->listeners[i];
		all[i].access = &access[i];
		list_rules(lister, &all[i], &access[i]);
	}
	c->listeners = all;
	status_routes_mark(c, r->scratch);
	prepare_listeners(c, r->scratch, server_sets_new(c, r->scratch));
	identity_find_unverified(c, r->scratch);
}
