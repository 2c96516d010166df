#include "traefik/internal.h"

#include <ctype.h>

/* The configuration reader allows 32 nested brackets, of which the route needs some. */
enum { NESTING_MAX = 24 };

struct parser {
	struct arena *arena;
	const char *at;
	enum traefik_syntax syntax;
	const char *syntax_error, *unsupported;
	int n_double_wildcards;
};

static struct traefik_term everywhere(struct parser *p, const char *condition)
{
	struct traefik_place *place = arena_alloc(p->arena, sizeof(*place));

	*place = (struct traefik_place){"", "", false};
	return (struct traefik_term){.places = place, .n = 1, .condition = condition};
}

static void add_place(struct traefik_term *t, struct traefik_place place)
{
	for (size_t i = 0; i < t->n; i++)
		if (strcasecmp(t->places[i].host, place.host) == 0 &&
			strcmp(t->places[i].path, place.path) == 0 &&
			t->places[i].exact == place.exact)
			return;
	t->places[t->n++] = place;
}

static struct traefik_term either(struct parser *p, struct traefik_term a, struct traefik_term b)
{
	struct traefik_term t = {.places = arena_array(p->arena, a.n + b.n, sizeof(*t.places)),
		.is_simple = a.is_simple && b.is_simple};

	for (size_t i = 0; i < a.n + b.n; i++)
		add_place(&t, i < a.n ? a.places[i] : b.places[i - a.n]);
	return t.n <= TRAEFIK_PLACES_MAX ? t : everywhere(p, "");
}

static struct traefik_term both(struct parser *p, struct traefik_term a, struct traefik_term b)
{
	struct traefik_term t = {.is_simple = a.is_simple && b.is_simple};

	if (a.n * b.n > TRAEFIK_PLACES_MAX) { /* one side alone covers the result */
		t = a.places[0].host[0] ? a : b;
		t.is_simple = false;
		return t;
	}
	t.places = arena_array(p->arena, a.n * b.n, sizeof(*t.places));
	for (const struct traefik_place *x = a.places; x < a.places + a.n; x++)
		for (const struct traefik_place *y = b.places; y < b.places + b.n; y++) {
			bool has_path = x->path[0] || x->exact;
			struct traefik_place place = has_path ? *x : *y;

			if ((x->host[0] && y->host[0]) || (has_path && (y->path[0] || y->exact)))
				t.is_simple = false;
			place.host = x->host[0] ? x->host : y->host;
			add_place(&t, place);
		}
	return t;
}

static bool take(struct parser *p, const char *token)
{
	p->at += strspn(p->at, " \t\r\n");
	if (p->syntax_error || strncmp(p->at, token, strlen(token)) != 0)
		return false;
	p->at += strlen(token);
	return true;
}

static struct traefik_term fail(struct parser *p, const char *expected)
{
	if (!p->syntax_error)
		p->syntax_error = expected;
	return everywhere(p, "");
}

/* Reads `text` or "text". Returns NULL if there is none. */
static const char *take_string(struct parser *p)
{
	bool is_raw = take(p, "`");
	char text[TRAEFIK_RULE_MAX];
	int n = 0;

	if (!is_raw && !take(p, "\""))
		return NULL;
	for (; *p->at && *p->at != (is_raw ? '`' : '"'); p->at++) {
		if (!is_raw && *p->at == '\\') {
			if (p->at[1] != '\\' && p->at[1] != '"')
				return NULL;
			p->at++;
		}
		text[n++] = *p->at;
	}
	text[n] = '\0';
	return take(p, is_raw ? "`" : "\"") ? arena_strdup(p->arena, text) : NULL;
}

static struct traefik_term take_matcher(struct parser *p)
{
	struct traefik_list args = {0};
	const char *name = p->at;
	struct traefik_term t;

	while (isalpha((uint8_t)*p->at))
		p->at++;
	name = arena_printf(p->arena, "%.*s", (int)(p->at - name), name);
	if (!name[0] || !take(p, "("))
		return fail(p, "a matcher such as Host(`example.com`)");
	do {
		const char *arg = take_string(p);

		if (!arg)
			return fail(p, "a string in backticks");
		traefik_append(p->arena, &args, arg);
		if (!take(p, ",") && *p->at != ')')
			return fail(p, "\")\"");
	} while (!take(p, ")"));
	if (traefik_matcher(p->arena, name, args, p->syntax, &t)) {
		p->n_double_wildcards += t.n_double_wildcards;
		return t.n <= TRAEFIK_PLACES_MAX ? t : everywhere(p, t.condition);
	}
	p->unsupported = arena_printf(
		p->arena, "a supported matcher and arguments in place of %.40s()", name);
	return everywhere(p, "");
}

static struct traefik_term take_list(struct parser *p, bool is_or, int depth);

static struct traefik_term take_operand(struct parser *p, int depth)
{
	struct traefik_term t;

	if (depth > TRAEFIK_DEPTH_MAX)
		return fail(p, "at most 16 nested parentheses and negations");
	if (take(p, "!"))
		return everywhere(p, arena_printf(p->arena, "{ not = %s; }",
					     take_operand(p, depth + 1).condition));
	if (!take(p, "("))
		return take_matcher(p);
	t = take_list(p, true, depth + 1);
	return take(p, ")") ? t : fail(p, "\")\"");
}

/* Reads terms that are joined by ||, or by &&, which binds tighter. */
static struct traefik_term take_list(struct parser *p, bool is_or, int depth)
{
	struct traefik_term t = is_or ? take_list(p, false, depth) : take_operand(p, depth);
	struct traefik_list all = {0};

	traefik_append(p->arena, &all, t.condition);
	while (take(p, is_or ? "||" : "&&")) {
		struct traefik_term next =
			is_or ? take_list(p, false, depth) : take_operand(p, depth);

		traefik_append(p->arena, &all, next.condition);
		t = is_or ? either(p, t, next) : both(p, t, next);
	}
	if (all.n > 1)
		t.condition = arena_printf(p->arena, "{ %s = ( %s ); }", is_or ? "any" : "all",
			traefik_join(p->arena, all, ", "));
	return t;
}

static bool is_too_deep(const char *condition)
{
	bool quoted = false;
	int depth = 0;

	for (const char *c = condition; *c && depth <= NESTING_MAX; c++) {
		if (*c == '\\')
			c++;
		else if (*c == '"')
			quoted = !quoted;
		else if (!quoted)
			depth += (*c == '{' || *c == '(') - (*c == '}' || *c == ')');
	}
	return depth > NESTING_MAX;
}

void traefik_rule_parse(
	struct arena *a, const char *text, enum traefik_syntax syntax, struct traefik_rule *ret)
{
	struct parser p = {.arena = a, .at = text, .syntax = syntax};
	struct traefik_term t = strlen(text) <= TRAEFIK_RULE_MAX
					? take_list(&p, true, 0)
					: fail(&p, "a rule of at most 8192 bytes");

	if (*p.at)
		fail(&p, "&& or ||");
	*ret = (struct traefik_rule){.expected = p.syntax_error};
	if (p.syntax_error)
		return;
	*ret = (struct traefik_rule){.places = t.places, .n = t.n, .expected = p.unsupported};
	ret->length = (int64_t)strlen(text) - 2 * (int64_t)p.n_double_wildcards;
	if (t.is_simple || ret->expected)
		return;
	if (syntax == TRAEFIK_TCP)
		ret->expected = "up to 64 HostSNI matchers joined by ||";
	else if (is_too_deep(t.condition))
		ret->expected = "fewer nested operators";
	else
		ret->match = t.condition;
}

const char *traefik_rule_keys(struct arena *a, const struct traefik_rule *rule, size_t i)
{
	const struct traefik_place *place = &rule->places[i];
	const char *keys = "";

	if (place->host[0])
		keys = arena_printf(a, "host = [%s]; ", traefik_quote(a, place->host));
	if (place->path[0])
		keys = arena_printf(a, "%s%s = %s; ", keys, place->exact ? "path" : "path_prefix",
			traefik_quote(a, place->path));
	if (place->exact)
		keys = arena_printf(a, "%sexact = true; ", keys);
	return rule->match ? arena_printf(a, "%smatch = %s; ", keys, rule->match) : keys;
}

bool traefik_rule_has_host(const struct traefik_rule *rule, const char *host)
{
	for (size_t i = 0; i < rule->n; i++)
		if (strcasecmp(rule->places[i].host, host) == 0)
			return true;
	return false;
}
