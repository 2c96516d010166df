#include "config-build.h"

#include "config/reader/reader.h"

#include "base/escape.h"
#include "base/redact.h"
#include "config/reader/variables.h"

#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

enum { PATH_MAX_BYTES = 256, FOUND_MAX = CONFIG_QUOTED_MAX + 32 };

struct attempt {
	struct arena *scratch;
	void (*fn)(void *);
	void *arg;
	bool finished;
};

static void try_with_scratch(void *arg)
{
	struct attempt *a = arg;

	a->finished = arena_try(a->scratch, a->fn, a->arg);
}

void config_try(struct config_reader *r, void (*fn)(void *), void *arg)
{
	struct attempt a = {r->scratch, fn, arg, false};

	if (!arena_try(r->arena, try_with_scratch, &a) || !a.finished)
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

static const config_setting_t *origin_of(const config_setting_t *s)
{
	const struct config_note *note = config_setting_get_hook(s);

	return note && note->origin ? origin_of(note->origin) : s;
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

/* Returns an element's index in the file, where the entries of `paths` are not among the routes. */
static int written_index(const config_setting_t *s)
{
	const config_setting_t *other;
	int index = 0;

	for (unsigned i = 0; (other = config_setting_get_elem(s->parent, i)) != s; i++)
		index += !config_site_of(other);
	return index;
}

/* "listeners[0].timeouts.hello", built from its end. */
static const char *path_of(const config_setting_t *s, char buf[PATH_MAX_BYTES])
{
	size_t at = PATH_MAX_BYTES - 1;
	char part[PATH_MAX_BYTES];

	buf[at] = '\0';
	for (s = origin_of(s); !config_setting_is_root(s);
		s = origin_of(config_setting_parent(s))) {
		const char *name = config_setting_name(s);
		bool dot = name && !config_setting_is_root(config_setting_parent(s));
		int n = name ? snprintf(part, sizeof(part), "%s%s", dot ? "." : "", name)
			     : snprintf(part, sizeof(part), "[%d]", written_index(s));

		if (config_setting_is_list(s) && buf[at] == '.')
			at = PATH_MAX_BYTES - 1; /* a key that `sites` stands for */
		if (n < 0 || (size_t)n > at)
			break;
		at -= (size_t)n;
		memcpy(buf + at, part, (size_t)n);
	}
	return buf + at;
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

static void add_message(struct config_reader *r, enum config_severity severity,
	const config_setting_t *at, const char *fmt, va_list ap)
{
	char path[PATH_MAX_BYTES], text[1024];
	size_t *count = severity == CONFIG_ERROR ? &r->errors->n_errors : &r->errors->n_warnings;
	struct config_note *note = config_setting_get_hook(at);
	const char *where;

	if (note && note->is_default) {
		note->is_dropped = true;
		return;
	}
	if (severity == CONFIG_ERROR && *count == 0)
		r->errors->first_error_at = at;
	if (*count >= CONFIG_MESSAGES_MAX) { /* finding the path takes linear time */
		++*count;
		return;
	}
	where = path_of(at, path);
	vsnprintf(text, sizeof(text), fmt, ap);
	config_errors_add(r->errors, severity, config_place_of(r, at), "%s%s%s%s", where,
		*where ? ": " : "", text, severity == CONFIG_ERROR ? variable_hint(r, at) : "");
}

void config_error(struct config_reader *r, const config_setting_t *at, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	add_message(r, CONFIG_ERROR, at, fmt, ap);
	va_end(ap);
}

void config_warning(struct config_reader *r, const config_setting_t *at, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	add_message(r, CONFIG_WARNING, at, fmt, ap);
	va_end(ap);
}

void config_warning_of_key_type(
	struct config_reader *r, const config_setting_t *at, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	add_message(r, CONFIG_WARNING_OF_KEY_TYPE, at, fmt, ap);
	va_end(ap);
}

void config_warning_unlisted(
	struct config_reader *r, const config_setting_t *at, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	add_message(r, CONFIG_WARNING_UNLISTED, at, fmt, ap);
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

void config_error_found(struct config_reader *r, const config_setting_t *at, const char *expected)
{
	char buf[FOUND_MAX];

	config_error(r, at, "found %s; expected %s", found(r, at, buf), expected);
}

void config_error_why(
	struct config_reader *r, const config_setting_t *at, const char *why, const char *expected)
{
	char buf[FOUND_MAX];

	config_error(r, at, "found %s: %s; expected %s", found(r, at, buf), why, expected);
}

void config_error_too_many(struct config_reader *r, const config_setting_t *list, uint64_t limit)
{
	struct config_place at = config_place_of(r, list);
	char path[PATH_MAX_BYTES];

	at.order = 0;
	config_errors_add(r->errors, CONFIG_ERROR, at, "%s: found %d elements; the limit is %llu",
		path_of(list, path), config_setting_length(list), (unsigned long long)limit);
}

void config_error_missing(struct config_reader *r, const config_setting_t *group, const char *key,
	const char *expected)
{
	char path[PATH_MAX_BYTES];
	const char *where = path_of(group, path);

	config_errors_add(r->errors, CONFIG_ERROR, config_place_of(r, group),
		"%s%s%s: missing; expected %s", where, *where ? "." : "", key, expected);
}
