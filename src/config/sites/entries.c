#include "config/sites/entries.h"

#include "config/middleware/settings.h"
#include "config/routing/condition.h"
#include "config/schema/hosts.h"
#include "http/path.h"

#include <string.h>

bool site_entry_sets(const struct site *s, size_t i, const char *key)
{
	const config_setting_t *member = config_member(site_setting(s, i), key);

	return member && !config_note(s->reader, member)->is_dropped;
}

bool site_is_within(const struct config_route *entry, const struct config_route *outer)
{
	return (entry->exact || !outer->exact) &&
	       http_path_matches(span_str(entry->path[0] ? entry->path : "/"),
		       (struct http_path_rule){span_str(outer->path), outer->exact,
			       outer->all_endings, outer->any_case});
}

static struct precedence precedence_of(const struct site *s, size_t i)
{
	const struct config_route *r = &s->routes[i];

	return (struct precedence){r->path, config_route_reach(r), site_entry_sets(s, i, "match")};
}

static bool is_narrower(const struct site *s, size_t a, size_t b)
{
	return precedence_compare(precedence_of(s, a), precedence_of(s, b)) < 0;
}

size_t site_entry_above(const struct site *s, size_t i)
{
	size_t found = 0;

	for (size_t k = 1; k < s->n; k++)
		if (site_is_within(&s->routes[i], &s->routes[k]) &&
			!site_entry_sets(s, k, "match") && is_narrower(s, i, k) &&
			(found == 0 || is_narrower(s, k, found)))
			found = k;
	return found;
}

/* --- checks --- */

/* As with unprotected routes, a star never keeps a file from loading. */
static void report_case(const struct site *s, const struct config_route *entry, size_t other)
{
	bool has_star = entry->is_starred || s->routes[other].is_starred;

	(has_star ? config_warning : config_error)(s->reader, site_setting(s, other),
		"differs only in letter case from the entry at line %d, whose access rules cover "
		"both; remove one of them",
		entry->line);
}

static void check_entry(const struct site *s, size_t i)
{
	const struct config_middleware *chain[CONFIG_CHAIN_MAX];
	const struct config_route *entry = &s->routes[i];
	const config_setting_t *at = site_setting(s, i);
	const config_setting_t *path =
		config_member(at, entry->all_endings ? "path_prefix" : "path");

	if (!site_is_within(entry, s->routes))
		config_error(s->reader, path ? path : at,
			"is outside the site's path; write the full path, which begins with the "
			"site's");
	for (size_t k = 1; entry->any_case && k < s->n; k++)
		if (strcasecmp(entry->path, s->routes[k].path) == 0 &&
			strcmp(entry->path, s->routes[k].path) != 0)
			report_case(s, entry, k);
	for (size_t k = config_middleware_chain(s->listener, NULL, chain); k-- > 0;)
		if (entry->is_public && config_middleware_classes(chain[k]) & ACCESS_LOGIN)
			config_warning(s->reader, config_member(at, "public"),
				"does not drop the login of listener %s; move that login to the "
				"sites",
				s->listener->name);
}

static bool sets_action(const struct site *s, size_t i)
{
	const char *key;

	for (size_t k = 0; (key = config_action_key(k)) != NULL; k++)
		if (site_entry_sets(s, i, key))
			return true;
	return false;
}

static void check_servers(const struct site *s, size_t i)
{
	const struct config_route *entry = &s->routes[i],
				  *above = &s->routes[site_entry_above(s, i)];

	if (config_route_has_backends(entry) && config_route_has_backends(above) &&
		entry->backend != above->backend && !sets_action(s, i))
		config_warning(s->reader, site_setting(s, i),
			"goes to the site's servers, not to those of the entry at line %d; set "
			"servers or backend here",
			above->line);
}

/* Tests whether the path alone meets a block's condition, whose literal paths have become expressions. */
static bool always_blocks(const struct config_condition *c, const char *path)
{
	size_t n = 0;

	for (size_t i = 0; i < c->n_children; i++)
		n += always_blocks(&c->children[i], path);
	if (c->kind == CONDITION_PATH)
		return c->regex && regex_match(c->regex, span_str(path)) == REGEX_MATCH;
	return c->kind == CONDITION_ALL ? n == c->n_children : c->kind == CONDITION_ANY && n > 0;
}

static void check_block(const struct site *s, const struct config_route *block)
{
	for (size_t i = 1; i < s->n; i++) {
		const struct config_route *entry = &s->routes[i];

		if (entry->priority < block->priority && !config_route_refuses(entry) &&
			site_is_within(entry, block) && always_blocks(block->match, entry->path))
			config_warning(s->reader, site_setting(s, i),
				"has a path that the entry at line %d blocks; to make an "
				"exception, set priority = %d and public = true here, and repeat "
				"the inherited access rules that should stay",
				block->line, block->priority);
	}
}

void site_check_entries(const struct site *s)
{
	for (size_t i = 1; i < s->n; i++) {
		check_entry(s, i);
		check_servers(s, i);
		if (config_route_refuses(&s->routes[i]) && s->routes[i].match)
			check_block(s, &s->routes[i]);
	}
}
