#include "config-build.h"

#include "config/reader/parse.h"

#include "base/redact.h"
#include "config/reader/reader.h"
#include "config/reader/scan.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static bool is_key_byte(uint8_t c)
{
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
	       c == '_' || c == '-' || c == '*';
}

static struct span without_blanks(struct span line)
{
	while (line.n > 0 && line.p[0] <= ' ')
		line = span_of(line.p + 1, line.n - 1);
	while (line.n > 0 && line.p[line.n - 1] <= ' ')
		line.n--;
	return line;
}

static size_t skip_blanks(struct span s, size_t i)
{
	while (i < s.n && s.p[i] <= ' ')
		i++;
	return i;
}

/* Returns the length of the string at the start of s, including its quotes. */
static size_t text_length(struct span s)
{
	size_t n = 1;

	while (n < s.n && s.p[n] != '"')
		n += s.p[n] == '\\' ? 2 : 1;
	return n < s.n ? n + 1 : s.n;
}

/* Skips a string or one byte. `depth` counts open brackets, and stays negative once the group has
 * ended. */
static size_t skip(struct span s, int *depth)
{
	uint8_t c = s.p[0];

	if (c == '"')
		return text_length(s);
	if (*depth >= 0)
		*depth += (c == '(' || c == '{' || c == '[') - (c == ')' || c == '}' || c == ']');
	return 1;
}

/* Returns the next word followed by "=" or ":" and advances `rest`. The result is empty at the
 * end. */
static struct span next_key(struct span *rest, int *depth)
{
	while (rest->n > 0) {
		struct span from = *rest;
		size_t n = 0, after;

		while (n < from.n && is_key_byte(from.p[n]))
			n++;
		after = skip_blanks(from, n);
		if (n > 0 && after < from.n && (from.p[after] == '=' || from.p[after] == ':')) {
			*rest = span_of(from.p + n, from.n - n);
			return span_of(from.p, n);
		}
		if (n == 0)
			n = skip(from, depth);
		*rest = span_of(from.p + n, from.n - n);
	}
	return span_of("", 0);
}

/* Returns whether the key occurs in the rest of the current group. */
static bool is_among_keys(struct span key, struct span rest)
{
	struct span other;
	int depth = 0;

	while ((other = next_key(&rest, &depth)).n > 0 && depth >= 0)
		if (depth == 0 && span_eq(key, other))
			return true;
	return false;
}

/* libconfig reports only the line of a duplicate. Returns the line's repeated key, or its only
 * key. */
static struct span duplicate_key(struct span line)
{
	struct span rest = line, key, only = span_of("", 0);
	unsigned n = 0;
	int depth = 0;

	while ((key = next_key(&rest, &depth)).n > 0) {
		if (is_among_keys(key, rest))
			return key;
		only = key;
		n++;
	}
	return n == 1 ? only : span_of("", 0);
}

static void refuse_duplicate(struct config_errors *errors, struct config_place at, struct span line)
{
	struct span key = duplicate_key(line);

	if (key.n > 0)
		config_errors_add(errors, CONFIG_ERROR, at,
			"%.*s: set twice in the same group; merge the two", (int)key.n,
			(const char *)key.p);
	else
		config_errors_add(errors, CONFIG_ERROR, at,
			"a key on this line is set twice in the same group; merge the two");
}

/* Errors quote the line. If it has a key that can hold a secret, they quote only that key. */
static struct span without_secrets(struct span line)
{
	static const char *const keys[] = {
		"password", "token", "value", "template", "entries", "command", "send"};
	struct span rest = line, key;
	int depth = 0;

	for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++)
		if (memmem(line.p, line.n, keys[i], strlen(keys[i])))
			return span_str(keys[i]);
	/* A header's name can be a key too. Our own keys have neither capitals nor hyphens. */
	while ((key = next_key(&rest, &depth)).n > 0)
		if ((isupper(key.p[0]) || memchr(key.p, '-', key.n)) && redact_is_secret_name(key))
			return key;
	return line;
}

static void refuse(
	const struct config_text *text, const config_t *parsed, struct config_errors *errors)
{
	unsigned order = (unsigned)config_error_line(parsed);
	struct config_place at = config_text_place(text, order);
	struct span line = without_blanks(config_text_line(text, order));
	const char *reason = config_error_text(parsed);
	char near[4096], quoted[CONFIG_QUOTED_MAX];

	if (strcmp(reason, "duplicate setting name") == 0) {
		refuse_duplicate(errors, at, line);
		return;
	}
	line = without_secrets(line);
	snprintf(near, sizeof(near), "%.*s",
		line.n < sizeof(near) ? (int)line.n : (int)sizeof(near), (const char *)line.p);
	config_quoted(near, quoted);
	config_errors_add(errors, CONFIG_ERROR, at,
		"%s near %s; expected KEY = VALUE, with strings in double quotes and booleans as "
		"true or false; check this line and the one before",
		reason, quoted);
}

/* libconfig crashes or exits when malloc fails. This allocates more than parsing will need, in pieces of
 * similar size, and frees it again. Another thread can still take the memory in between. */
static bool has_memory_to_parse(const struct config_text *text)
{
	enum { BYTES_PER_TOKEN = 136, TEXT_COPIES = 4, SPARE_BYTES = 64 << 10 };
	size_t size = TEXT_COPIES * strlen(config_text_string(text)) + SPARE_BYTES;
	size_t missing = config_text_tokens(text) + 1;
	void **volatile chain =
		NULL; /* volatile keeps the compiler from removing the allocations */
	void **piece;

	for (; missing > 0 && (piece = malloc(size)) != NULL; missing--) {
		*piece = chain;
		chain = piece;
		size = BYTES_PER_TOKEN;
	}
	while ((piece = chain) != NULL) {
		chain = *piece;
		free(piece);
	}
	return missing == 0;
}

/* libconfig has no call that moves a setting, so each element changes places with a new, empty one. */
static void move_elements(config_setting_t *from, config_setting_t *to)
{
	for (int i = 0; i < config_setting_length(from); i++) {
		config_setting_t *moved = config_setting_get_elem(from, (unsigned)i);
		config_setting_t *empty = config_setting_add(to, NULL, CONFIG_TYPE_INT);

		to->value.list->elements[config_setting_length(to) - 1] = moved;
		moved->parent = to;
		from->value.list->elements[i] = empty;
		empty->parent = from;
	}
}

/* Concatenates top-level lists that several files set. Any other repeated key is an error. */
static bool merge_repeated_keys(
	const struct config_text *text, config_setting_t *root, struct config_errors *errors)
{
	size_t errors_before = errors->n_errors;
	config_setting_t *s;

	for (unsigned i = 0; (s = config_setting_get_elem(root, i)) != NULL;) {
		const char *name = config_setting_name(s),
			   *mark = strstr(name, CONFIG_REPEATED_KEY_MARK);
		config_setting_t *first;
		char key[CONFIG_KEY_MAX + 1];
		struct config_place at;

		snprintf(key, sizeof(key), "%.*s", mark ? (int)(mark - name) : 0, name);
		first = key[0] ? config_setting_get_member(root, key) : NULL;
		if (!first || first == s) {
			i++;
			continue;
		}
		at = config_text_place(text, config_setting_source_line(first));
		if (config_setting_is_list(first) && config_setting_is_list(s))
			move_elements(s, first);
		else
			config_errors_add(errors, CONFIG_ERROR,
				config_text_place(text, config_setting_source_line(s)),
				"%s: already set at %s:%u; only lists can be continued in another "
				"file",
				key, at.file, at.line);
		config_setting_remove_elem(root, i);
	}
	return errors->n_errors == errors_before;
}

bool config_parse(const struct config_text *text, config_t *parsed, struct config_errors *errors)
{
	config_setting_t *shared;

	if (!has_memory_to_parse(text)) {
		config_errors_out_of_memory(errors);
		return false;
	}
	config_init(parsed);
	if (config_read_string(parsed, config_text_string(text)) != CONFIG_TRUE) {
		refuse(text, parsed, errors);
		return false;
	}
	shared = config_member(config_root_setting(parsed), CONFIG_SHARED_GROUP);
	return merge_repeated_keys(text, config_root_setting(parsed), errors) &&
	       (!shared || merge_repeated_keys(text, shared, errors));
}

void config_parsed_release(config_t *parsed)
{
	if (config_root_setting(parsed))
		config_destroy(parsed);
}
