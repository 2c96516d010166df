#include "config/access/prepare.h"

#include "config/access/listing.h"
#include "config/access/protected_routes.h"
#include "config/access/rewrites.h"
#include "config/middleware/type.h"

/* Returns the first group with the same list. The entries of `paths` share their site's, which can be long. */
static const struct config_middleware *first_with(
	struct config_index *lists, const struct config_middleware *m, enum announced_rule kind)
{
	const void *list = kind == ANNOUNCED_RULE_ALLOW	 ? m->allow
			   : kind == ANNOUNCED_RULE_DENY ? m->deny
							 : NULL;

	return list ? (const struct config_middleware *)config_index_add(
			      lists, (uintptr_t)list, span_str(""), (uintptr_t)m)
		    : m;
}

static void digest_guards(
	const struct config *c, struct config_middleware *m, struct config_index *lists)
{
	for (size_t i = 0; m->is_guard && i < config_n_types; i++) {
		const struct config_middleware_type *t = config_middleware_types[i];

		if (t->guard == GUARD_NONE || !config_middleware_has(m, i))
			continue;
		m->digests[i] = first_with(lists, m, t->kind)->digests[i];
		if (m->digests[i] == 0)
			m->digests[i] = (t->digest ? t->digest(c, m)
						   : config_digest_of("%s", t->key.name)) |
					1;
	}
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
		list_routes(c, l, conditions, claims);
		p->rewrites = rewrites_new(c, scratch, l, servers);
	}
}

void access_prepare(struct config_reader *r, const config_setting_t *root)
{
	const config_setting_t *listeners = config_setting_get_member(root, "listeners");
	struct config *c = r->config;
	struct config_listener *all = arena_array(c->arena, c->n_listeners, sizeof(*all));
	struct listener_access *protections =
		arena_array(c->arena, c->n_listeners, sizeof(*protections));
	struct config_index lists = {.arena = r->scratch};

	for (struct config_middleware *m = c->middleware; m; m = m->next)
		digest_guards(c, m, &lists);
	for (size_t i = 0; i < c->n_listeners; i++) {
		struct config_listener *l = &all[i];

		*l = c->listeners[i];
		l->access = &protections[i];
		l->allow_digest = config_digest_networks(l->allow, l->n_allow);
		l->deny_digest = config_digest_networks(l->deny, l->n_deny);
	}
	c->listeners = all;
	prepare_listeners(c, r->scratch, server_sets_new(c, r->scratch));
	for (size_t i = 0; i < c->n_listeners; i++)
		if (protections[i].rewrites)
			protections[i].refused = rewrites_list_refused(r,
				config_setting_get_member(config_element(listeners, i), "routes"),
				protections[i].rewrites);
}

void access_refresh(struct config *c, struct arena *scratch)
{
	prepare_listeners(c, scratch, c->listeners[0].access->servers);
}
