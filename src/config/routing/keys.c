#include "config/routing/keys.h"

#include "config/digest.h"
#include "config/routing/condition.h"
#include "config/routing/internal.h"
#include "config/schema/listener.h"

#include <stdlib.h>

enum { PRIORITY_MAX = 1000000000, WEIGHT_MAX = 10000 };

/* An invalid path stays NULL, which conflicts with no other route. */
static void set_path(struct config_route *route, const char *path)
{
	route->path = text_eq(path, "/") ? "" : path;
}

static void read_path(struct config_reader *r, const config_setting_t *s, bool raw_prefix,
	struct config_route *route)
{
	const char *variable = config_variable_in(r, s);

	set_path(route, config_read_url_path(r, s, raw_prefix));
	route->private_path = variable ? config_hash("path", variable) | 1 : 0;
}

static bool tests_servers(const struct config_condition *c)
{
	for (size_t i = 0; i < c->n_children; i++)
		if (tests_servers(&c->children[i]))
			return true;
	return c->kind == CONDITION_UP;
}

void config_read_route_path(struct config_reader *r, const config_setting_t *s, void *to)
{
	read_path(r, s, false, to);
}

void config_read_route_prefix(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_route *route = to;

	if (route->exact || config_setting_get_member(config_setting_parent(s), "path"))
		config_error(r, s, "cannot be combined with path or exact; keep one of them");
	read_path(r, s, true, route);
	route->all_endings = true;
	route->selector = "*";
}

void config_read_route_match(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_condition *condition = arena_alloc(r->arena, sizeof(*condition));
	size_t errors = r->errors->n_errors;
	struct config_route *route = to;
	const char *whole;

	config_read_condition(r, s, condition);
	if (r->errors->n_errors > errors) {
		set_path(route, NULL);
		return;
	}
	route->match = condition;
	route->match_text = condition_describe(r->arena, condition, true);
	route->match_digest = config_hash("match", route->match_text) | 1;
	whole = condition_describe(r->scratch, condition, false);
	route->has_private_match =
		strcmp(whole, route->match_text) != 0 || tests_servers(condition);
	route->selector = arena_printf(r->arena, "%s%s", route->all_endings ? "*" : "", whole);
}

void config_read_route_priority(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_scalar_text(r, s);
	struct config_route *route = to;
	char *end = NULL;
	long long n = text ? strtoll(text, &end, 10) : 0;

	if (!text || end == text || *end || n < -PRIORITY_MAX || n > PRIORITY_MAX)
		config_error_found(r, s, "an integer from -1000000000 to 1000000000");
	else
		route->priority = (int32_t)n;
}

void config_read_route_node(struct config_reader *r, const config_setting_t *s, void *to)
{
	config_read_key(r, s, &(const struct config_key){.type = CONFIG_NAME}, to);
}

/* --- weighted splits --- */

static const struct config_key share_keys[] = {
	CONFIG_KEY("backend", CONFIG_OWN, config_share, backend, .read = config_read_backend_name,
		.required = true, .expected = "the name of a backend"),
	CONFIG_KEY_NUMBER("weight", config_share, weight, 0, WEIGHT_MAX),
	{0},
};

static void check_split(
	struct config_reader *r, const config_setting_t *s, const struct config_split *split)
{
	size_t total = 0, sticky = 0;

	for (size_t i = 0; i < split->n_shares; i++) {
		const struct config_backend *b = &r->config->backends[split->shares[i].backend];

		total += split->shares[i].weight;
		sticky += b->sticky.cookie != NULL;
		for (size_t k = 0; k < i; k++)
			if (split->shares[k].backend == split->shares[i].backend) {
				config_error(r, config_element(s, i),
					"backend \"%s\" is listed twice; remove one", b->name);
				break;
			}
	}
	if (total == 0)
		config_error_as(r, CONFIG_ERROR, s, config_example(r, s, NULL),
			"every weight is 0; expected at least one backend with a weight");
	if (sticky > 0 && sticky < split->n_shares)
		config_warning(r, s,
			"only some of these backends are sticky, so returning clients collect "
			"there; set sticky on all of them or on none");
}

void config_read_route_split(struct config_reader *r, const config_setting_t *s, void *to)
{
	size_t n = config_setting_is_list(s) ? (size_t)config_setting_length(s) : 0;
	struct config_route *route = to;
	struct config_split *split;
	bool resolved = true;

	route->action = ACTION_BACKEND;
	if (n == 0) {
		config_error_found(r, s, "a list of groups");
		return;
	}
	if (n > CONFIG_SHARES_MAX) {
		config_error_too_many(r, s, CONFIG_SHARES_MAX);
		return;
	}
	split = arena_alloc(r->arena, sizeof(*split) + n * sizeof(*split->shares));
	split->n_shares = n;
	for (size_t i = 0; i < n; i++) {
		split->shares[i] = (struct config_share){CONFIG_NO_BACKEND, 1};
		config_read_group(r, config_element(s, i), share_keys, &split->shares[i]);
		resolved &= split->shares[i].backend != CONFIG_NO_BACKEND;
	}
	if (!resolved)
		return;
	check_split(r, s, split);
	route->split = split;
	route->backend = split->shares[0].backend;
}
