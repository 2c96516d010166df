#include "config/routing/any_case.h"

#include "config/digest.h"
#include "config/routing/condition.h"

#include <ctype.h>

#define PARAMETERS "(?:;[^/]*)?"

/* Returns an expression that matches what the test does (http/path.h), in any case. Members of every
 * release can evaluate an expression. */
static const char *expression_of(struct arena *arena, const struct config_condition *c)
{
	size_t size = (strlen(c->value) + 4) * sizeof(PARAMETERS "\\/");
	char *text = arena_alloc(arena, size);
	struct wire_writer w = wire_write(text, size - 1);

	wire_put_bytes(&w, span_str("(?i)^"));
	for (const char *p = c->value; *p; p++) {
		wire_put_bytes(&w, span_str(*p == '/' && p > c->value ? PARAMETERS : ""));
		wire_put_bytes(&w, span_str(ispunct((unsigned char)*p) ? "\\" : ""));
		wire_put_u8(&w, (uint8_t)*p);
	}
	if (c->test == CONDITION_EQUALS)
		wire_put_bytes(&w, span_str(PARAMETERS "$"));
	else if (c->test == CONDITION_UNDER && !text_ends(c->value, "/"))
		wire_put_bytes(&w, span_str("(?:$|[/;])"));
	return text;
}

/* Returns whether *c has changed. A path under `not` is an exception to the access rule, and stays narrow. */
static bool widen(struct config_reader *r, const config_setting_t *s, struct config_condition *c)
{
	struct config_condition *children;
	char error[REGEX_ERROR_SIZE];
	bool has_changed = false;

	if (c->kind == CONDITION_PATH && c->test != CONDITION_REGEX) {
		c->literal = c->value;
		c->value = expression_of(r->arena, c);
		c->test = CONDITION_REGEX;
		c->regex = regex_compile(r->arena, c->value, 0, error);
		if (!c->regex)
			config_error(r, s, "has a path in match that is too long: %s", error);
		return true;
	}
	if (c->kind != CONDITION_ALL && c->kind != CONDITION_ANY)
		return false;
	children = arena_array(r->arena, c->n_children, sizeof(*children));
	for (size_t i = 0; i < c->n_children; i++) {
		children[i] = c->children[i];
		has_changed |= widen(r, s, &children[i]);
	}
	c->children = children;
	return has_changed;
}

void config_route_ignore_case(
	struct config_reader *r, const config_setting_t *s, struct config_route *route)
{
	struct config_condition *match;

	route->any_case = route->path[0] != '\0';
	if (!route->match)
		return;
	match = arena_alloc(r->arena, sizeof(*match));
	*match = *route->match;
	if (!widen(r, s, match))
		return;
	route->match = match;
	route->match_digest = config_hash("match in any case", route->match_text) | 1;
}
