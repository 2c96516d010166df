#include "config/routing/condition.h"

#include "base/redact.h"
#include "http/bytes.h"

#include <stdio.h>

/* Only counts if `buf` is NULL. */
struct line {
	char *buf;
	size_t n;
	bool redact;
};

static void put(struct line *line, const char *text)
{
	if (line->buf)
		memcpy(line->buf + line->n, text, strlen(text));
	line->n += strlen(text);
}

static void put_quoted(struct line *line, const char *text)
{
	put(line, " \"");
	for (; *text; text++) {
		uint8_t c = (uint8_t)*text;
		char spelled[8] = {*text};

		if (c < ' ' || c == 0x7f)
			snprintf(spelled, sizeof(spelled), "\\x%02x", c);
		else if (c == '"' || c == '\\')
			put(line, "\\");
		put(line, spelled);
	}
	put(line, "\"");
}

static void put_leaf(struct line *line, const struct config_condition *c)
{
	static const char *const subjects[] = {
		[CONDITION_ALL] = "all",
		[CONDITION_ANY] = "any",
		[CONDITION_NONE] = "not",
		[CONDITION_CLIENT] = "client in ",
		[CONDITION_METHOD] = "method",
		[CONDITION_HOST] = "host",
		[CONDITION_PATH] = "path",
		[CONDITION_HEADER] = "header",
		[CONDITION_COOKIE] = "cookie",
		[CONDITION_QUERY] = "query",
		[CONDITION_UP] = "servers up in",
	};
	static const char *const tests[] = {
		[CONDITION_EXISTS] = " exists",
		[CONDITION_EQUALS] = " is",
		[CONDITION_STARTS] = " starts with",
		[CONDITION_UNDER] = " under",
		[CONDITION_REGEX] = " matches",
	};
	char text[ADDR_TEXT_MAX];

	put(line, subjects[c->kind]);
	if (c->kind == CONDITION_CLIENT) {
		put(line, addr_format_ip(&c->network.addr, text));
		snprintf(text, sizeof(text), "/%u", (unsigned)c->network.bits);
		put(line, text);
		return;
	}
	if (c->name)
		put_quoted(line, c->name);
	if (c->kind == CONDITION_UP)
		snprintf(text, sizeof(text), " at least %u%s", c->at_least,
			c->value ? " named" : "");
	put(line, c->kind == CONDITION_UP ? text : tests[c->test]);
	if (c->variable && line->redact) { /* its value may be a secret */
		put(line, " ${");
		put(line, c->variable);
		put(line, "}");
	} else if (c->value && line->redact && c->name &&
		   redact_is_secret_name(span_str(c->name))) {
		put(line, " " REDACTED);
	} else if (c->value) {
		put_quoted(line, c->value);
	}
}

static void put_condition(struct line *line, const struct config_condition *c, bool nested)
{
	bool negated = c->kind == CONDITION_NONE;

	if (c->n_children == 0) {
		put_leaf(line, c);
		return;
	}
	if (nested || negated)
		put(line, negated ? "not (" : "(");
	for (size_t i = 0; i < c->n_children; i++) {
		if (i > 0)
			put(line, c->kind == CONDITION_ALL ? " and " : " or ");
		put_condition(line, &c->children[i], c->n_children > 1);
	}
	if (nested || negated)
		put(line, ")");
}

const char *condition_describe(struct arena *arena, const struct config_condition *c, bool redact)
{
	struct line line = {.redact = redact};

	put_condition(&line, c, false);
	line = (struct line){.buf = arena_alloc(arena, line.n + 1), .redact = redact};
	put_condition(&line, c, false);
	return line.buf;
}

bool condition_tests(const struct config_condition *c, enum condition_kind kind)
{
	for (size_t i = 0; i < c->n_children; i++)
		if (condition_tests(&c->children[i], kind))
			return true;
	return c->kind == kind;
}

bool condition_tests_client(const struct config_condition *c)
{
	return condition_tests(c, CONDITION_CLIENT) || condition_tests(c, CONDITION_HEADER) ||
	       condition_tests(c, CONDITION_COOKIE);
}

bool condition_tests_url(const struct config_condition *c)
{
	return condition_tests(c, CONDITION_HOST) || condition_tests(c, CONDITION_PATH);
}

bool condition_is_secret(const struct config_condition *c)
{
	struct span value = http_trim(span_str(c->value ? c->value + (c->value[0] == '^') : ""));

	if (!c->name || c->kind == CONDITION_UP)
		return false;
	return c->variable || (value.n > 0 && redact_is_secret_name(span_str(c->name)) &&
				      !http_is(value, "bearer") && !http_is(value, "basic"));
}

void condition_mark_backends(const struct config_condition *c, bool *used)
{
	for (size_t i = 0; i < c->n_children; i++)
		condition_mark_backends(&c->children[i], used);
	if (c->kind == CONDITION_UP)
		used[c->backend] = true;
}
