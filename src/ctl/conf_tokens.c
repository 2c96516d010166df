#include "config-build.h"

#include "ctl/conf_tokens.h"

#include <ctype.h>
#include <stdio.h>

static bool starts_with(struct span s, const char *prefix)
{
	return s.n >= strlen(prefix) && memcmp(s.p, prefix, strlen(prefix)) == 0;
}

static struct span from(struct span s, size_t offset)
{
	return span_of(s.p + offset, s.n - offset);
}

static struct span take(struct conf_tokens *t, size_t n)
{
	struct span taken = span_of(t->rest.p, n);

	t->rest = from(t->rest, n);
	return taken;
}

static bool is_word_byte(uint8_t c)
{
	return isalnum(c) || c == '_' || c == '-' || c == '*';
}

static bool is_key_end(struct span s)
{
	while (s.n > 0 && (isspace(s.p[0]) || s.p[0] == 0xc2 || s.p[0] == 0xa0))
		s = from(s, 1);
	return starts_with(s, "=") || starts_with(s, ":");
}

static struct span take_comment(struct conf_tokens *t)
{
	bool is_block = starts_with(t->rest, "/*");
	const uint8_t *end;
	struct span text;

	take(t, t->rest.p[0] == '#' ? 1 : 2);
	end = memmem(t->rest.p, t->rest.n, is_block ? "*/" : "\n", is_block ? 2 : 1);
	text = take(t, end ? (size_t)(end - t->rest.p) : t->rest.n);
	take(t, end && is_block ? 2 : 0);
	return text;
}

static struct span take_string(struct conf_tokens *t)
{
	struct span text = from(t->rest, 1);
	size_t n = 0;

	while (n < text.n && text.p[n] != '"' && text.p[n] != '\n')
		n += text.p[n] == '\\' && n + 1 < text.n && text.p[n + 1] != '\n' ? 2 : 1;
	take(t, 1 + n + (n < text.n));
	return span_of(text.p, n);
}

static struct span take_word(struct conf_tokens *t)
{
	size_t n = 0;

	while (n < t->rest.n && is_word_byte(t->rest.p[n]))
		n++;
	return take(t, n);
}

/* Takes ${NAME:-default} as a whole, because a default such as a URL may look like a comment. */
static struct span take_default(struct conf_tokens *t)
{
	size_t n = strlen("${");

	if (!starts_with(t->rest, "${"))
		return take(t, 0);
	while (n < t->rest.n && is_word_byte(t->rest.p[n]))
		n++;
	if (!starts_with(from(t->rest, n), ":-"))
		return take(t, 0);
	while (n < t->rest.n && !strchr("}$\n", t->rest.p[n]))
		n++;
	return take(t, starts_with(from(t->rest, n), "}") ? n + 1 : 0);
}

/* A list keeps the key and the section of its setting. */
static void open_bracket(struct conf_tokens *t, bool is_group)
{
	struct conf_token inner = t->levels[t->depth];

	if (is_group)
		inner = (struct conf_token){.section = t->levels[t->depth].key};
	if (t->depth + 1 < CONF_DEPTH_MAX)
		t->levels[++t->depth] = inner;
}

static bool found(
	struct conf_tokens *t, enum conf_token_kind kind, struct span text, struct conf_token *ret)
{
	struct conf_token *level = &t->levels[t->depth];

	if (kind == CONF_KEY)
		level->key = text;
	if (kind == CONF_STRING && span_eq(level->key, span_str("name")))
		level->name = text;
	*ret = *level;
	ret->kind = kind;
	ret->text = text;
	return true;
}

bool conf_next_token(struct conf_tokens *t, struct conf_token *ret)
{
	while (t->rest.n > 0) {
		uint8_t c = t->rest.p[0];
		struct span word;

		if (starts_with(t->rest, "#@admin_keys")) { /* a key: see config/reader/scan.h */
			take(t, strlen("#@"));
			continue;
		}
		if (c == '#' || starts_with(t->rest, "//") || starts_with(t->rest, "/*"))
			return found(t, CONF_COMMENT, take_comment(t), ret);
		if (c == '$' && (word = take_default(t)).n > 0)
			return found(t, CONF_WORD, word, ret);
		if (c == '"')
			return found(t, CONF_STRING, take_string(t), ret);
		if (is_word_byte(c)) {
			word = take_word(t);
			return found(t, is_key_end(t->rest) ? CONF_KEY : CONF_WORD, word, ret);
		}
		word = take(t, 1);
		if (c == '{' || c == '(' || c == '[')
			open_bracket(t, c == '{');
		if (c == '}' || c == ')' || c == ']') {
			t->depth -= t->depth > 0;
			return found(t, CONF_CLOSE, word, ret);
		}
	}
	return false;
}

bool conf_is_one_of(struct span word, const char *words)
{
	char padded[40];

	if (word.n == 0 || word.n + 3 > sizeof(padded))
		return false;
	snprintf(padded, sizeof(padded), " %.*s ", (int)word.n, (const char *)word.p);
	return strstr(words, padded) != NULL;
}
