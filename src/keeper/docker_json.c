#include "keeper/docker_json.h"

#include "base/span.h"

#include <stdbool.h>
#include <string.h>
#include <strings.h>

enum { ESCAPE_SIZE = 6 }; /* \uXXXX */

/* A parsed value takes up to 250 bytes, however short its text. */
enum { DOCUMENT_VALUES_MAX = 1 << 18, LIST_VALUES_MAX = 1 << 20, LISTED_MAX = 16384 };

static bool is_surrogate(const char *at, const char *end, const char *second_digits)
{
	return end - at >= ESCAPE_SIZE && strncasecmp(at, "\\ud", 3) == 0 && at[3] &&
	       strchr(second_digits, at[3]);
}

static void replace_escapes(char *text, size_t n)
{
	static const char high[] = "89abAB", low[] = "cdefCDEF",
			  replacement[] = {'f', 'f', 'f', 'd'};

	for (size_t i = 0; i + ESCAPE_SIZE <= n; i++) {
		char *at = text + i, *end = text + n;

		if (*at != '\\')
			continue;
		if (is_surrogate(at, end, high) && is_surrogate(at + ESCAPE_SIZE, end, low))
			i += ESCAPE_SIZE;
		else if (is_surrogate(at, end, high) || is_surrogate(at, end, low) ||
			 memcmp(at, "\\u0000", ESCAPE_SIZE) == 0)
			memcpy(at + 2, replacement, sizeof(replacement));
		i++; /* the escaped character may itself be a backslash */
	}
}

/* Advances *at to the comma or bracket that follows a value. Returns about how many values it has. */
static size_t skip_value(const char *text, size_t n, size_t *at)
{
	size_t values = 1, depth = 0, i;
	bool quoted = false;

	for (i = *at; i < n; i++) {
		char c = text[i];
		bool opens = c == '{' || c == '[', closes = c == '}' || c == ']';

		if (quoted || c == '"') {
			quoted ^= c == '"';
			i += c == '\\' && i + 1 < n;
		} else if (depth == 0 && (closes || c == ',')) {
			break;
		} else {
			depth = depth + opens - closes;
			values += opens || c == ',';
		}
	}
	*at = i;
	return values;
}

json_t *docker_json_parse(char *text, size_t n)
{
	replace_escapes(text, n);
	return skip_value(text, n, &(size_t){0}) <= DOCUMENT_VALUES_MAX
		       ? json_loadb(text, n, 0, NULL)
		       : NULL;
}

/* Returns the number of labels that it dropped. */
static size_t drop_unused(json_t *container)
{
	json_t *labels = json_object_get(container, "Labels"), *value;
	size_t before = json_object_size(labels);
	const char *name;
	void *next;

	json_object_del(container, "Mounts");
	json_object_del(container, "Command");
	json_object_foreach_safe(labels, next, name, value)
	{
		if (strncasecmp(name, "traefik.", strlen("traefik.")) != 0 &&
			strncasecmp(name, "aegislb.", strlen("aegislb.")) != 0 &&
			strncasecmp(name, "com.docker.compose.", strlen("com.docker.compose.")) !=
				0)
			json_object_del(labels, name);
	}
	return before - json_object_size(labels);
}

static bool has_exited(const json_t *container)
{
	return text_eq(json_string_value(json_object_get(container, "State")), "exited");
}

/* Compose runs a pre_start hook in a container of its own, which has labels of the service. */
static bool is_hook(const json_t *container)
{
	const json_t *labels = json_object_get(container, "Labels");

	return json_string_length(json_object_get(labels, "com.docker.compose.hook")) > 0;
}

/* Skips white space, and then `c` if it comes next. */
static bool skip(const char *text, size_t n, size_t *at, char c)
{
	while (*at < n && memchr(" \t\r\n", text[*at], 4))
		++*at;
	if (*at == n || text[*at] != c)
		return false;
	++*at;
	return true;
}

static bool parse_elements(json_t *list, const char *text, size_t n)
{
	size_t at = 0, total = 0;

	if (!skip(text, n, &at, '['))
		return false;
	if (skip(text, n, &at, ']'))
		return true;
	do {
		size_t start = at, values = skip_value(text, n, &at);
		/* Stopped containers must leave room for the running ones. */
		bool is_crowded =
			total > LIST_VALUES_MAX / 4 || json_array_size(list) > LISTED_MAX / 4;
		json_t *container;

		if (values > DOCUMENT_VALUES_MAX) {
			container = json_pack("{s:s,s:s,s:{s:s}}", "Id", "unknown", "State",
				"too large to read", "Labels", "traefik.enable", "true");
			values = 1;
		} else {
			container = json_loadb(text + start, at - start, JSON_DECODE_ANY, NULL);
			values -= drop_unused(container);
		}
		if (is_hook(container) || (is_crowded && has_exited(container))) {
			json_decref(container);
			continue;
		}
		total += values;
		if (json_array_append_new(list, container) < 0 || total > LIST_VALUES_MAX ||
			json_array_size(list) > LISTED_MAX)
			return false;
	} while (skip(text, n, &at, ','));
	return skip(text, n, &at, ']');
}

json_t *docker_json_list(char *text, size_t n)
{
	json_t *list = json_array();

	replace_escapes(text, n);
	if (parse_elements(list, text, n))
		return list;
	json_decref(list);
	return NULL;
}
