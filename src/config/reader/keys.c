#include "config/reader/keys.h"

#include "base/bug.h"
#include "base/nearest.h"
#include "config/reader/misspelt.h"
#include "config/reader/units.h"
#include "config/reader/unknown.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static bool is_integer(const config_setting_t *s)
{
	int type = config_setting_type(s);

	return type == CONFIG_TYPE_INT || type == CONFIG_TYPE_INT64;
}

static bool is_list(const config_setting_t *s)
{
	int type = config_setting_type(s);

	return type == CONFIG_TYPE_ARRAY || type == CONFIG_TYPE_LIST;
}

const config_setting_t *config_element(const config_setting_t *list, size_t i)
{
	return is_list(list) ? config_setting_get_elem(list, (unsigned)i) : list;
}

const char *config_scalar_text(struct config_reader *r, const config_setting_t *s)
{
	return is_integer(s) ? arena_printf(r->scratch, "%lld", config_setting_get_int64(s))
			     : config_setting_get_string(s);
}

long long config_integer(const config_setting_t *s)
{
	const char *text = config_setting_get_string(s);
	size_t digits = text ? strspn(text, "0123456789") : 0;

	if (digits > 0 && digits <= 18 && !text[digits])
		return strtoll(text, NULL, 10);
	return is_integer(s) ? config_setting_get_int64(s) : -1;
}

const char *config_read_text(
	struct config_reader *r, const config_setting_t *s, size_t max, const char *expected)
{
	const char *text = config_setting_get_string(s);

	if (!text) {
		config_error_found(r, s, expected);
		return NULL;
	}
	if (strlen(text) > max) {
		config_error_as(r, CONFIG_ERROR, s, config_example(r, s, NULL),
			"found a string of %zu bytes; expected at most %zu", strlen(text), max);
		return NULL;
	}
	return arena_strdup(r->arena, text);
}

static const char *absolute_path(struct arena *a, const char *path)
{
	char cwd[PATH_MAX];

	if (path[0] == '/' || !getcwd(cwd, sizeof(cwd)))
		return arena_strdup(a, path);
	return arena_printf(a, "%s/%s", cwd[1] ? cwd : "", path);
}

bool config_refuse_discovered(struct config_reader *r, const config_setting_t *s)
{
	if (r->is_discovery)
		config_error(r, s, "skipped: discovery does not write such entries");
	return r->is_discovery;
}

static const char *beside(struct arena *a, const char *file, const char *path)
{
	const char *slash = strrchr(file, '/');

	return path[0] != '/' && slash ? arena_printf(a, "%.*s/%s", (int)(slash - file), file, path)
				       : path;
}

const char *config_full_path(struct config_reader *r, const config_setting_t *s, const char *path)
{
	struct arena *a = r->arena;
	const char *file = config_place_of(r, s).file;

	BUG_ON(r->is_discovery);
	while (strncmp(path, "./", 2) == 0 && path[2] != '/')
		path += 2;
	path = beside(a, file, path);
	/* A shared file counts as lying beside the node's own file. */
	if (config_is_shared(r, s))
		path = beside(a, config_text_place(r->text, 0).file, path);
	return config_note(r, s)->path = absolute_path(a, path);
}

const char *config_resolve_path(
	struct config_reader *r, const config_setting_t *s, const char *path)
{
	path = config_full_path(r, s, path);
	config_need(r->errors, NEED_READ, path);
	return path;
}

void config_read_path(struct config_reader *r, const config_setting_t *s, size_t max,
	const char *expected, void *to)
{
	const char *path = config_read_text(r, s, max, expected);

	if (!path || config_refuse_discovered(r, s))
		return;
	if (strncmp(path, "unix:///", 8) == 0)
		path += strlen("unix://");
	if (!path[0] || strstr(path, "://") || strncmp(path, "~/", 2) == 0) {
		config_error_found(r, s, expected);
		return;
	}
	path = config_resolve_path(r, s, path);
	if (strlen(path) > max)
		config_error(r, s, "the full path has %zu bytes; expected at most %zu",
			strlen(path), max);
	else
		memcpy(to, &path, sizeof(path));
}

static void read_name(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const char expected[] = "a name of up to 63 letters, digits, '-', '_', '.' and ':'";
	const char *name = config_setting_get_string(s);

	if (!name || !config_name(name)) {
		config_error_found(r, s, expected);
		return;
	}
	name = arena_strdup(r->arena, name);
	memcpy(to, &name, sizeof(name));
}

static void read_valid_text(
	struct config_reader *r, const config_setting_t *s, const struct config_key *k, void *to)
{
	const char *text = config_read_text(r, s, k->max, k->expected);

	if (text && k->is_valid(text))
		memcpy(to, &text, sizeof(text));
	else if (text)
		config_error_found(r, s, k->expected);
}

static void store_number(void *to, size_t size, uint64_t v)
{
	uint16_t v16 = (uint16_t)v;
	uint32_t v32 = (uint32_t)v;

	switch (size) {
	case sizeof(v16):
		memcpy(to, &v16, size);
		break;
	case sizeof(v32):
		memcpy(to, &v32, size);
		break;
	default:
		BUG_ON(size != sizeof(v));
		memcpy(to, &v, size);
	}
}

const char *config_show_string(const void *member, char buf[CONFIG_SHOW_MAX])
{
	(void)buf;
	return *(const char *const *)member;
}

static const char *or_off(const struct config_key *k)
{
	return k->can_be_off ? ", or \"off\"" : "";
}

static void read_number(
	struct config_reader *r, const config_setting_t *s, const struct config_key *k, void *to)
{
	long long v = config_integer(s);

	if (v < 0 || (uint64_t)v < k->min || (uint64_t)v > k->max) {
		char expected[96];

		snprintf(expected, sizeof(expected), "an integer from %llu to %llu%s",
			(unsigned long long)k->min, (unsigned long long)k->max, or_off(k));
		config_error_found(r, s, expected);
		return;
	}
	store_number(to, k->size, (uint64_t)v);
}

/* Formats a size in the largest unit that divides it. */
static const char *size_text(unsigned long long n, char buf[32])
{
	int unit = 0;

	for (; n > 0 && n % 1024 == 0 && unit < 4; unit++)
		n /= 1024;
	if (unit == 0)
		snprintf(buf, 32, "%llu", n);
	else
		snprintf(buf, 32, "\"%llu%c\"", n, "kMGT"[unit - 1]);
	return buf;
}

static void read_size(
	struct config_reader *r, const config_setting_t *s, const struct config_key *k, void *to)
{
	const char *text = config_setting_get_string(s);
	uint64_t v = (uint64_t)config_setting_get_int64(s);
	char expected[96], from[32], until[32];

	if (text ? !config_size(text, &v) : !is_integer(s)) {
		config_error_found(r, s, "a size such as 4096, \"64k\" or \"10MB\"");
	} else if (v < k->min || v > k->max) {
		snprintf(expected, sizeof(expected), "a size from %s to %s%s",
			size_text(k->min, from), size_text(k->max, until), or_off(k));
		config_error_found(r, s, expected);
	} else {
		store_number(to, k->size, v);
	}
}

int config_boolean(const config_setting_t *s)
{
	static const struct config_word words[] = {
		{"true", 1}, {"yes", 1}, {"on", 1}, {"false", 0}, {"no", 0}, {"off", 0}, {0}};
	const struct config_word *word = config_find_word(words, config_setting_get_string(s));

	if (word)
		return word->value;
	return config_setting_type(s) == CONFIG_TYPE_BOOL ? config_setting_get_bool(s) : -1;
}

static void read_flag(
	struct config_reader *r, const config_setting_t *s, const struct config_key *k, void *to)
{
	bool v = config_boolean(s) > 0;

	BUG_ON(k->size != sizeof(v));
	if (config_boolean(s) >= 0)
		memcpy(to, &v, sizeof(v));
	else
		config_error_found(r, s, "true or false");
}

/* Zero needs no unit; any other bare number does. */
static bool duration_of(const config_setting_t *s, uint64_t *ret)
{
	const char *text = config_setting_get_string(s);

	if (text)
		return config_duration(text, ret);
	*ret = 0;
	return is_integer(s) && config_setting_get_int64(s) == 0;
}

bool config_was_read_as_duration(const config_setting_t *s)
{
	const struct config_note *note = config_setting_get_hook(s);

	return note && note->is_duration;
}

static void read_duration(
	struct config_reader *r, const config_setting_t *s, const struct config_key *k, void *to)
{
	char expected[96], from[32], until[32];
	uint64_t v;

	BUG_ON(k->size != sizeof(v));
	config_note(r, s)->is_duration = true;
	if (!duration_of(s, &v)) {
		config_error_found(r, s, k->expected ? k->expected : "a duration");
	} else if (v < k->min || v > k->max) {
		snprintf(expected, sizeof(expected), "a duration from %s to %s%s",
			config_duration_text(k->min, from), config_duration_text(k->max, until),
			or_off(k));
		config_error_found(r, s, expected);
	} else {
		memcpy(to, &v, sizeof(v));
	}
}

static void append(char *buf, size_t size, const char *text)
{
	size_t n = strlen(buf);

	snprintf(buf + n, size - n, "%s", text);
}

/* Formats the choices as `"a", "b" or "c"`. */
static void list_words(const struct config_word *words, char *buf, size_t size)
{
	buf[0] = '\0';
	for (const struct config_word *w = words; w->name; w++) {
		if (buf[0])
			append(buf, size, w[1].name ? ", " : " or ");
		append(buf, size, "\"");
		append(buf, size, w->name);
		append(buf, size, "\"");
	}
}

static void refuse_word(
	struct config_reader *r, const config_setting_t *s, const struct config_word *words)
{
	const char *text = config_setting_get_string(s);
	struct nearest near = nearest_to(text ? text : "");
	char expected[256];

	list_words(words, expected, sizeof(expected));
	for (; text && words->name; words++)
		nearest_try(&near, words->name);
	if (near.best) {
		append(expected, sizeof(expected), "; did you mean \"");
		append(expected, sizeof(expected), near.best);
		append(expected, sizeof(expected), "\"?");
	}
	config_error_found(r, s, expected);
}

/* Compares without regard to case and separators, so that "least_conn" is "leastconn". */
static bool is_word(const char *text, const char *word)
{
	for (; *text; text++) {
		if (strncasecmp(text, word, 1) == 0)
			word++;
		else if (*text != '-' && *text != '_')
			return false;
	}
	return !*word;
}

const struct config_word *config_find_word(const struct config_word *words, const char *text)
{
	for (; text && words->name; words++)
		if (is_word(text, words->name))
			return words;
	return NULL;
}

static void read_choice(
	struct config_reader *r, const config_setting_t *s, const struct config_key *k, void *to)
{
	const char *text = config_setting_get_string(s);
	const struct config_word *w;

	BUG_ON(k->size != sizeof(w->value));
	if (config_setting_type(s) == CONFIG_TYPE_FLOAT) /* min_version = 1.2 */
		text = arena_printf(r->scratch, "%g", config_setting_get_float(s));
	w = config_find_word(k->words, text);
	if (!w)
		refuse_word(r, s, k->words);
	else
		memcpy(to, &w->value, sizeof(w->value));
}

static void read_list(
	struct config_reader *r, const config_setting_t *s, const struct config_key *k, void *to)
{
	size_t n = is_list(s) ? (size_t)config_setting_length(s) : 1;
	char *elements;

	if (!is_list(s) && config_text_is_joined(r->text, config_setting_source_line(s), k->name)) {
		config_error(
			r, s, "missing comma and brackets; write several values as [\"a\", \"b\"]");
		return;
	}
	if (!is_list(s) && k->needs_brackets) {
		config_error_found(r, s, k->expected);
		return;
	}
	if (n > k->max) {
		config_error_too_many_of(r, s, k->max, k->counted);
		return;
	}
	if (n < k->min) {
		config_error_found(r, s, k->expected);
		return;
	}
	elements = arena_array(r->arena, n, k->size);
	memcpy((char *)to + k->offset, &elements, sizeof(elements));
	memcpy((char *)to + k->count_offset, &n, sizeof(n));
	for (size_t i = 0; i < n; i++)
		k->read(r, config_element(s, i), elements + i * k->size);
	if (k->index) {
		const void *index = k->index(r->arena, elements, n);

		memcpy((char *)to + k->index_offset, &index, sizeof(index));
	}
}

/* Returns the `mode` of an enclosing group, or NULL. */
static const char *written_mode(const config_setting_t *s)
{
	while (s && !(config_setting_is_group(s) && config_setting_get_member(s, "mode")))
		s = config_setting_parent(s);
	return s ? config_setting_get_string(config_setting_get_member(s, "mode")) : NULL;
}

static void refuse_in_mode(struct config_reader *r, const config_setting_t *s,
	const struct config_key *k, const char *belongs, const char *mode)
{
	if (written_mode(s))
		config_error(r, s, "requires mode = \"%s\"; this listener has mode = \"%s\"%s%s",
			belongs, written_mode(s), k->expected ? ": " : "",
			k->expected ? k->expected : "");
	else
		config_error_as(r, CONFIG_UNDEFINED, s, NULL,
			"requires mode = \"%s\"; the default mode is \"%s\": add mode = \"%s\"; to "
			"the listener%s%s",
			belongs, mode, belongs, k->expected ? ", or " : "",
			k->expected ? k->expected : "");
}

void config_read_key(
	struct config_reader *r, const config_setting_t *s, const struct config_key *k, void *to)
{
	char *member = (char *)to + k->offset;

	if (k->file_only && config_refuse_discovered(r, s))
		return;
	if (k->can_be_off && config_boolean(s) == 0) {
		if (k->type != CONFIG_OWN && k->type != CONFIG_LIST) /* these types stay unset */
			store_number(member, k->size, k->off);
		return;
	}
	switch (k->type) {
	case CONFIG_NAME:
		read_name(r, s, member);
		break;
	case CONFIG_TEXT:
		read_valid_text(r, s, k, member);
		break;
	case CONFIG_PATH:
		config_read_path(r, s, k->max, k->expected, member);
		break;
	case CONFIG_NUMBER:
		read_number(r, s, k, member);
		break;
	case CONFIG_SIZE:
		read_size(r, s, k, member);
		break;
	case CONFIG_FLAG:
		read_flag(r, s, k, member);
		break;
	case CONFIG_DURATION:
		read_duration(r, s, k, member);
		break;
	case CONFIG_CHOICE:
		read_choice(r, s, k, member);
		break;
	case CONFIG_GROUP:
		config_read_group(r, s, k->keys, member);
		break;
	case CONFIG_LIST:
		read_list(r, s, k, to);
		break;
	case CONFIG_OWN:
		k->read(r, s, member);
		break;
	case CONFIG_HTTP:
		refuse_in_mode(r, s, k, "http", "passthrough");
		break;
	case CONFIG_PASSTHROUGH:
		refuse_in_mode(r, s, k, "passthrough\" or \"tcp", "http");
		break;
	}
}

void config_copy_key(const struct config_key *k, void *to, const void *from)
{
	bool is_array = k->type == CONFIG_LIST;

	BUG_ON(k->size == 0);
	memcpy((char *)to + k->offset, (const char *)from + k->offset,
		is_array ? sizeof(void *) : k->size);
	if (is_array)
		memcpy((char *)to + k->count_offset, (const char *)from + k->count_offset,
			sizeof(size_t));
	if (k->index)
		memcpy((char *)to + k->index_offset, (const char *)from + k->index_offset,
			sizeof(void *));
}

static bool is_known(const struct config_key *keys, const char *name)
{
	for (const struct config_key *k = keys; k->name; k++)
		if (strcmp(k->name, name) == 0)
			return true;
	return false;
}

void config_read_group(struct config_reader *r, const config_setting_t *group,
	const struct config_key *keys, void *to)
{
	if (config_setting_type(group) != CONFIG_TYPE_GROUP) {
		config_refuse_non_group(r, group, keys);
		return;
	}
	for (int i = 0; i < config_setting_length(group); i++) {
		const config_setting_t *s = config_setting_get_elem(group, (unsigned)i);

		if (!is_known(keys, config_setting_name(s)))
			config_refuse_unknown(r, s, keys);
	}
	for (const struct config_key *k = keys; k->name; k++) {
		const config_setting_t *s = config_setting_get_member(group, k->name);

		if (s)
			config_read_key(r, s, k, to);
		else if (k->required && !config_is_misspelt(r, group, k->name))
			config_error_missing(r, group, k->name, k->expected);
	}
	if (r->after_group && !r->is_discovery)
		r->after_group(r, group, keys, to);
}
