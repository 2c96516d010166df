#include "config-build.h"

#include "config/reader/reader.h"

#include "base/escape.h"
#include "base/redact.h"
#include "config/reader/guesses.h"
#include "config/reader/variables.h"
#include "config/reader/written.h"
#include "paths/paths.h"

#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

enum { FOUND_MAX = CONFIG_QUOTED_MAX + 32 };

void config_try(struct config_reader *r, void (*fn)(void *), void *arg)
{
	if (!arena_try_both(r->arena, r->scratch, fn, arg))
		config_errors_out_of_memory(r->errors);
}

struct config_note *config_note(struct config_reader *r, const config_setting_t *s)
{
	if (!config_setting_get_hook(s))
		config_setting_set_hook((config_setting_t *)(uintptr_t)s,
			arena_alloc(r->scratch, sizeof(struct config_note)));
	return config_setting_get_hook(s);
}

config_setting_t *config_add(const config_setting_t *parent, const char *key, int type)
{
	config_setting_t *s = config_setting_add((config_setting_t *)(uintptr_t)parent, key, type);

	s->line = parent->line;
	return s;
}

static unsigned line_order(const config_setting_t *s)
{
	return (unsigned)config_setting_source_line(s);
}

/* libconfig gives a string in a list the line of the following token. Searches back for the real
 * line. The search is bounded, because short forms ask for the place of every element. */
static unsigned element_order(const struct config_reader *r, const config_setting_t *s)
{
	enum { LINES_MAX = 64, BYTES_MAX = 8192 };
	const config_setting_t *parent = config_setting_parent(s);
	const char *text = config_setting_get_string(s);
	unsigned last = line_order(s);
	size_t searched = 0;

	for (unsigned i = last; i >= line_order(parent) && i > 0 && last - i < LINES_MAX; i--) {
		struct span line = config_text_line(r->text, i);

		searched += line.n;
		if (searched > BYTES_MAX || memmem(line.p, line.n, text, strlen(text)))
			return i;
	}
	return last;
}

struct config_place config_place_of(const struct config_reader *r, const config_setting_t *s)
{
	unsigned order = line_order(s);

	if (!config_setting_name(s) && config_setting_type(s) == CONFIG_TYPE_STRING)
		order = element_order(r, s);
	return config_text_place(r->text, order);
}

bool config_is_shared(const struct config_reader *r, const config_setting_t *s)
{
	return config_text_is_shared(r->text, line_order(s));
}

const char *config_of_file(struct config_reader *r, const config_setting_t *s)
{
	return config_text_is_shared(r->text, UINT_MAX)
		       ? arena_printf(r->arena, " of %s", config_place_of(r, s).file)
		       : "";
}

/* Explains a "${NAME}" that was not expanded. The scanner's warning is not shown next to errors. */
static const char *variable_hint(const struct config_reader *r, const config_setting_t *s)
{
	const char *text = config_setting_get_string(s), *dollar = text ? strstr(text, "${") : NULL;

	while (dollar && !config_setting_name(s))
		s = config_setting_parent(s);
	if (!dollar || r->is_discovery ||
		config_quoted_dollar(config_setting_name(s), dollar) != CONFIG_DOLLAR_DOUBTFUL)
		return "";
	return "; in this key, put an environment variable outside the quotes";
}

const char *config_sandbox_hint(struct config_reader *r, const char *path)
{
	const char *hint = path ? paths_sandbox_hint(path) : "";

	return hint[0] ? arena_printf(r->scratch, "; %s", hint) : "";
}

/* Ends a message with an example, so that the rest of the line can be copied. The syntax of the file
 * would not help the author of a container's labels. */
static const char *with_example(struct config_reader *r, const char *text, const char *example)
{
	if (!example || r->is_discovery)
		return text;
	return arena_printf(
		r->scratch, "%s%s Example: %s", text, text_ends(text, "?") ? "" : ".", example);
}

static void add_message(struct config_reader *r, enum config_severity severity,
	const config_setting_t *at, const char *example, const char *fmt, va_list ap)
{
	bool is_error = config_is_error(severity);
	size_t *count = is_error ? &r->errors->n_errors : &r->errors->n_warnings;
	struct config_note *note = config_setting_get_hook(at);
	char path[CONFIG_PATH_TEXT_SIZE], own[1024];
	const char *where, *text;

	if (note && note->is_default) {
		note->is_dropped = true;
		return;
	}
	if (is_error && *count == 0)
		r->errors->first_error_at = at;
	if (*count >= CONFIG_MESSAGES_MAX) { /* finding the path takes linear time */
		++*count;
		return;
	}
	where = config_path_text(at, path);
	vsnprintf(own, sizeof(own), fmt, ap);
	text = arena_printf(r->scratch, "%s%s%s", own, is_error ? variable_hint(r, at) : "",
		config_sandbox_hint(r, note ? note->path : NULL));
	config_errors_add(r->errors, severity, config_place_of(r, at), "%s%s%s", where,
		*where ? ": " : "", with_example(r, text, example));
}

void config_error(struct config_reader *r, const config_setting_t *at, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	add_message(r, CONFIG_ERROR, at, NULL, fmt, ap);
	va_end(ap);
}

void config_warning(struct config_reader *r, const config_setting_t *at, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	add_message(r, CONFIG_WARNING, at, NULL, fmt, ap);
	va_end(ap);
}

void config_error_as(struct config_reader *r, enum config_severity severity,
	const config_setting_t *at, const char *example, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	add_message(r, severity, at, example, fmt, ap);
	va_end(ap);
}

const char *config_example(struct config_reader *r, const config_setting_t *s, const char *key)
{
	const char *value = config_setting_get_string(s);
	struct config_key_path path;
	const struct keydoc *doc;

	if (r->errors->n_errors >= CONFIG_MESSAGES_MAX)
		return NULL;
	path = config_key_path(s);
	doc = config_key_above(&path, 0);
	if (key)
		doc = keydoc_child(doc, key);
	if (!doc)
		return NULL;
	if (!key && config_guessed_line(r, s, doc))
		return config_guessed_line(r, s, doc);
	/* An example would not help if it is what the file has. */
	return !key && value &&
			       text_eq(doc->example, arena_printf(r->scratch, "%s = \"%s\";",
							     keydoc_name(doc), value))
		       ? NULL
		       : doc->example;
}

void config_warning_of_key_type(
	struct config_reader *r, const config_setting_t *at, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	add_message(r, CONFIG_WARNING_OF_KEY_TYPE, at, NULL, fmt, ap);
	va_end(ap);
}

void config_warning_unlisted(
	struct config_reader *r, const config_setting_t *at, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	add_message(r, CONFIG_WARNING_UNLISTED, at, NULL, fmt, ap);
	va_end(ap);
}

const char *config_quoted(const char *text, char buf[CONFIG_QUOTED_MAX])
{
	char redacted[CONFIG_QUOTED_MAX];
	size_t n;

	buf[0] = '"';
	text = escape_copy(
		buf + 1, CONFIG_QUOTED_MAX - 8, redact(text, redacted, sizeof(redacted)));
	n = strlen(buf);
	snprintf(buf + n, CONFIG_QUOTED_MAX - n, *text ? "...\"" : "\"");
	return buf;
}

const char *config_variable_in(const struct config_reader *r, const config_setting_t *s)
{
	const char *value = config_setting_get_string(s);

	if (!value)
		return NULL;
	while (!config_setting_name(s))
		s = config_setting_parent(s);
	return config_text_variable(r->text, line_order(s), value);
}

/* Detects the value in a group such as { name = "Authorization"; value = "..."; }. */
static bool is_credential(const config_setting_t *s)
{
	const char *key = config_setting_name(s), *name;

	return (text_eq(key, "value") || text_eq(key, "template") || text_eq(key, "regex")) &&
	       config_setting_lookup_string(config_setting_parent(s), "name", &name) &&
	       redact_is_secret_name(span_str(name));
}

/* Describes a value for a message: integer 5, "abc", a group. */
static const char *found(
	const struct config_reader *r, const config_setting_t *s, char buf[FOUND_MAX])
{
	const char *variable = config_variable_in(r, s);
	char quoted[CONFIG_QUOTED_MAX];

	if (variable) { /* its value may be a secret */
		snprintf(buf, FOUND_MAX, "%s value from ${%s}",
			*config_setting_get_string(s) ? "a" : "an empty", variable);
		return buf;
	}
	if (is_credential(s))
		return REDACTED;
	switch (config_setting_type(s)) {
	case CONFIG_TYPE_INT:
	case CONFIG_TYPE_INT64:
		snprintf(buf, FOUND_MAX, "integer %lld", config_setting_get_int64(s));
		break;
	case CONFIG_TYPE_FLOAT:
		snprintf(buf, FOUND_MAX, "number %g", config_setting_get_float(s));
		break;
	case CONFIG_TYPE_STRING:
		snprintf(buf, FOUND_MAX, "%s", config_quoted(config_setting_get_string(s), quoted));
		break;
	case CONFIG_TYPE_BOOL:
		snprintf(buf, FOUND_MAX, "%s", config_setting_get_bool(s) ? "true" : "false");
		break;
	case CONFIG_TYPE_GROUP:
		snprintf(buf, FOUND_MAX, "a group { ... }");
		break;
	default:
		if (config_setting_length(s) == 0)
			snprintf(buf, FOUND_MAX, "an empty list");
		else
			snprintf(buf, FOUND_MAX, "a list of %d", config_setting_length(s));
	}
	return buf;
}

const char *config_found(struct config_reader *r, const config_setting_t *s)
{
	char buf[FOUND_MAX];

	return arena_strdup(r->scratch, found(r, s, buf));
}

void config_error_found(struct config_reader *r, const config_setting_t *at, const char *expected)
{
	char buf[FOUND_MAX];

	config_error_as(r, CONFIG_ERROR, at, config_example(r, at, NULL), "found %s; expected %s",
		found(r, at, buf), expected);
}

void config_error_why(
	struct config_reader *r, const config_setting_t *at, const char *why, const char *expected)
{
	char buf[FOUND_MAX];

	config_error_as(r, CONFIG_ERROR, at, config_example(r, at, NULL),
		"found %s: %s; expected %s", found(r, at, buf), why, expected);
}

void config_error_too_many(struct config_reader *r, const config_setting_t *list, uint64_t limit)
{
	struct config_place at = config_place_of(r, list);
	char path[CONFIG_PATH_TEXT_SIZE];

	at.order = 0;
	config_errors_add(r->errors, CONFIG_ERROR, at, "%s: found %d elements; the limit is %llu",
		config_path_text(list, path), config_setting_length(list),
		(unsigned long long)limit);
}

static bool has_short_form(struct config_reader *r, const config_setting_t *list)
{
	for (int i = 0; i < config_setting_length(list); i++)
		if (config_note(r, config_setting_get_elem(list, (unsigned)i))->origin)
			return true;
	return false;
}

void config_error_too_many_of(
	struct config_reader *r, const config_setting_t *list, uint64_t limit, const char *counted)
{
	const config_setting_t *first = config_setting_get_elem(list, (unsigned)limit);
	char path[CONFIG_PATH_TEXT_SIZE];
	struct config_place at;

	if (!counted || !has_short_form(r, list))
		return config_error_too_many(r, list, limit);
	at = config_place_of(r, first);
	at.order = 0;
	config_errors_add(r->errors, CONFIG_ERROR, at, "%s: exceeds the limit of %llu %s",
		config_path_text(first, path), (unsigned long long)limit, counted);
}

void config_error_missing_with(struct config_reader *r, const config_setting_t *group,
	const char *key, const char *expected, const char *example)
{
	char path[CONFIG_PATH_TEXT_SIZE];
	const char *where = config_path_text(group, path);

	config_errors_add(r->errors, CONFIG_UNDEFINED, config_place_of(r, group),
		"%s%s%s: missing; expected %s", where, *where ? "." : "", key,
		with_example(r, expected, example));
}

void config_error_missing(struct config_reader *r, const config_setting_t *group, const char *key,
	const char *expected)
{
	config_error_missing_with(r, group, key, expected, config_example(r, group, key));
}
