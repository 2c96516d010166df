#include "config/sites/inherit.h"

#include "config/middleware/group.h"
#include "config/routing/any_case.h"
#include "config/sites/entries.h"
#include "config/sites/headers.h"
#include "config/users.h"

#include <string.h>

/* Returns the route's own group, and creates it if necessary. */
static struct config_middleware *group_of(struct config_reader *r, struct config_route *route)
{
	if (!route->middleware)
		route->middleware = config_middleware_new(r);
	return (struct config_middleware *)(uintptr_t)route->middleware;
}

/* Makes `used` run before the other groups of route i. */
static void use_first(const struct site *s, size_t i, const struct config_middleware *used)
{
	struct config_middleware *m = group_of(s->reader, &s->routes[i]);
	const struct config_middleware **all =
		arena_array(s->reader->arena, m->n_uses + 1, sizeof(struct config_middleware *));
	size_t n = 1;

	all[0] = used;
	for (size_t k = 0; k < m->n_uses; k++)
		if (m->uses[k] != used)
			all[n++] = m->uses[k];
	if (n > CONFIG_USES_MAX)
		return config_error(s->reader, site_setting(s, i),
			"expands to more than %d middleware", CONFIG_USES_MAX);
	m->uses = all;
	m->n_uses = n;
}

/* --- copying settings --- */

static bool public_drops(const struct config_middleware_type *t)
{
	return t->rule_class == ACCESS_LOGIN || t->kind == ANNOUNCED_RULE_ALLOW ||
	       t->kind == ANNOUNCED_RULE_CHALLENGE;
}

static void copy_type(struct arena *arena, struct config_middleware *to,
	const struct config_middleware *from, size_t type)
{
	const struct config_middleware_type *t = config_middleware_types[type];
	const void *settings = config_middleware_settings(from, t);

	if (t->settings_size)
		memcpy(config_middleware_add_settings(arena, to, t), settings, t->settings_size);
	else
		config_copy_key(&t->key, to, from);
	to->has_key[type] = from->has_key[type];
	to->limit.rate.is_inherited |= t->kind == ANNOUNCED_RULE_RATE_LIMIT;
	to->in_flight.rate.is_inherited |= t->kind == ANNOUNCED_RULE_IN_FLIGHT;
	to->challenge.rate.is_inherited |= t->kind == ANNOUNCED_RULE_CHALLENGE;
	if (t->kind == ANNOUNCED_RULE_AUTH)
		users_use(to->auth.users);
}

/* Copies a type to the group of entry i, unless the entry has, sets or drops it. */
static void inherit_type(const struct site *s, size_t i, struct config_middleware *to,
	const struct config_middleware *from, size_t type)
{
	const struct config_middleware_type *t = config_middleware_types[type];

	if (config_middleware_has_key(from, type) && !config_middleware_has_key(to, type) &&
		!config_member(site_setting(s, i), t->key.name) &&
		!(s->routes[i].is_public && public_drops(t)))
		copy_type(s->reader->arena, to, from, type);
}

/* Returns what remains of a named group on a public entry. */
static const struct config_middleware *opened(const struct site *s,
	const struct config_route *entry, const struct config_middleware *named)
{
	const struct config_middleware *chain[CONFIG_CHAIN_MAX];
	struct config_middleware *rest;
	bool has_dropped = false;

	/* If the listener or the entry has it already, a copy would count each request twice. */
	for (size_t i = config_middleware_chain(s->listener, entry, chain); i-- > 0;)
		if (text_eq(chain[i]->limit.name, named->name))
			return chain[i];
	for (size_t i = 0; i < config_n_types; i++)
		has_dropped |=
			public_drops(config_middleware_types[i]) && config_middleware_has(named, i);
	if (!has_dropped && !config_middleware_protects(named))
		return named;
	rest = config_middleware_new(s->reader);
	for (size_t i = 0; i < config_n_types; i++)
		if (config_middleware_has_key(named, i) &&
			!public_drops(config_middleware_types[i]))
			copy_type(s->reader->arena, rest, named, i);
	rest->limit.name = named->name;
	return rest;
}

static void inherit_named(const struct site *s, size_t i, const struct config_middleware *named)
{
	use_first(s, i, s->routes[i].is_public ? opened(s, &s->routes[i], named) : named);
}

static void inherit_middleware(const struct site *s, size_t i)
{
	const struct config_middleware *of_site = s->routes[0].middleware;
	struct config_middleware *m = group_of(s->reader, &s->routes[i]);

	for (size_t k = 0; k < config_n_types; k++)
		inherit_type(s, i, m, of_site, k);
	site_merge_headers(s, i, &m->headers);
	for (size_t k = of_site->n_uses; k-- > 0;)
		inherit_named(s, i, of_site->uses[k]);
}

/* --- entries --- */

/* A limit does not count on a public entry, which would then open more spellings of its path. */
static bool adds_rule(const struct config_route *entry)
{
	const struct config_middleware *m = entry->middleware;

	for (size_t i = 0; m && i <= m->n_uses; i++) {
		const struct config_middleware *group = i < m->n_uses ? m->uses[i] : m;

		if (entry->is_public ? config_middleware_admission(group) != NULL
				     : config_middleware_classes(group) != 0)
			return true;
	}
	return config_route_refuses(entry);
}

/* Tests whether an entry may bring access rules back to a part of a public entry. */
static bool restores_rule(const struct site *s, const struct config_route *entry)
{
	for (size_t k = 1; !entry->is_public && k < s->n; k++)
		if (s->routes[k].is_public && s->routes[k].path[0] &&
			site_is_within(entry, &s->routes[k]))
			return true;
	return false;
}

/* A block such as "*.env" is meant for the whole site, but any entry with a path would outrank it. On a
 * wildcard, a higher priority would also take the requests of other sites. */
static void raise_block(const struct site *s, size_t i)
{
	struct config_route *entry = &s->routes[i];
	bool has_exact_hosts = entry->n_names > 0;

	for (size_t k = 0; k < entry->n_names; k++)
		has_exact_hosts &= entry->names[k][0] != '*';
	if (config_route_refuses(entry) && has_exact_hosts && site_entry_sets(s, i, "match") &&
		!site_entry_sets(s, i, "priority"))
		entry->priority++;
}

static bool uses(const struct config_middleware *m, const struct config_middleware *named)
{
	for (size_t i = 0; i < m->n_uses; i++)
		if (m->uses[i] == named)
			return true;
	return false;
}

/* Otherwise an entry for /admin/upload would open a part of /admin. `written` has each entry's group as it
 * was read, so that the order of the entries does not matter. */
static void keep_rules_above(
	const struct site *s, size_t i, const struct config_middleware *written)
{
	struct config_route *entry = &s->routes[i];

	for (size_t at = site_entry_above(s, i); at > 0; at = site_entry_above(s, at)) {
		const struct config_middleware *from = &written[at];
		struct config_middleware *m;

		/* The access rules of a public entry replace the site's, and only for that entry. */
		if (!config_middleware_protects(from) || s->routes[at].is_public)
			continue;
		m = group_of(s->reader, entry);
		entry->inherits_from_star |= s->routes[at].is_starred;
		if (entry->above == -(int)i)
			entry->above = (int)at - (int)i;
		for (size_t k = 0; k < config_n_types; k++)
			if (config_middleware_types[k]->rule_class & ACCESS_ANY_RULE)
				inherit_type(s, i, m, from, k);
		for (size_t k = from->n_uses; k-- > 0;)
			if (config_middleware_protects(from->uses[k]) && !uses(m, from->uses[k]))
				inherit_named(s, i, from->uses[k]);
	}
}

static void complete_site(const struct site *s)
{
	struct config_middleware *written = arena_array(s->reader->scratch, s->n, sizeof(*written));

	for (size_t i = 1; i < s->n; i++) {
		s->routes[i].nesting = (unsigned)i;
		s->routes[i].above = -(int)i;
		if (s->routes[i].middleware)
			written[i] = *s->routes[i].middleware;
		if (adds_rule(&s->routes[i]) || restores_rule(s, &s->routes[i]))
			config_route_ignore_case(s->reader, site_setting(s, i), &s->routes[i]);
		raise_block(s, i);
	}
	for (size_t i = 1; i < s->n; i++) {
		keep_rules_above(s, i, written);
		if (s->routes[0].middleware)
			inherit_middleware(s, i);
	}
	site_check_entries(s);
}

/* Steps to the next site. *s starts with `at` and `n` at 0. */
static bool next_site(struct site *s)
{
	s->at += s->n;
	s->routes += s->n;
	s->n = 1;
	while (s->at + s->n < s->listener->n_routes && config_site_of(site_setting(s, s->n)))
		s->n++;
	return s->at < s->listener->n_routes;
}

void config_inherit_from_sites(struct config_reader *r, const config_setting_t *list,
	const struct config_listener *l, struct config_route *routes)
{
	for (struct site s = {r, l, list, routes, 0, 0}; next_site(&s);)
		if (s.n > 1)
			complete_site(&s);
}
