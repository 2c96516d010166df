#include "traefik/pairs.h"

#include "base/redact.h"
#include "base/textfile.h"
#include "traefik/spelling.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define BLANKS " \t\r\n"

/* --- text --- */

void traefik_append(struct arena *a, struct traefik_list *list, const char *item)
{
	if ((list->n & (list->n - 1)) == 0) {
		const char **grown = arena_array(a, 2 * list->n + 1, sizeof(*grown));

		for (size_t i = 0; i < list->n; i++)
			grown[i] = list->items[i];
		list->items = grown;
	}
	list->items[list->n++] = item;
}

const char *traefik_join(struct arena *a, struct traefik_list list, const char *separator)
{
	size_t size = 1;
	char *text, *at;

	for (size_t i = 0; i < list.n; i++)
		size += strlen(list.items[i]) + strlen(separator);
	at = text = arena_alloc(a, size);
	for (size_t i = 0; i < list.n; i++)
		at = stpcpy(stpcpy(at, i > 0 ? separator : ""), list.items[i]);
	return text;
}

const char *traefik_quote(struct arena *a, const char *text)
{
	char *quoted = arena_alloc(a, 4 * strlen(text) + 3), *at = quoted;

	*at++ = '"';
	for (; *text; text++) {
		uint8_t c = (uint8_t)*text;

		/* "${" would read an environment variable. */
		if (c < ' ' || c >= 0x7f || (c == '$' && (text[1] == '{' || text[1] == '$'))) {
			at += snprintf(at, 5, "\\x%02x", c);
			continue;
		}
		if (c == '"' || c == '\\')
			*at++ = '\\';
		*at++ = *text;
	}
	*at = '"';
	return quoted;
}

const char *traefik_quote_list(struct arena *a, struct traefik_list list)
{
	struct traefik_list quoted = {0};

	for (size_t i = 0; i < list.n; i++)
		traefik_append(a, &quoted, traefik_quote(a, list.items[i]));
	return arena_printf(a, "[%s]", traefik_join(a, quoted, ", "));
}

const char *traefik_network(struct arena *a, const char *text)
{
	int family = strchr(text, ':') ? AF_INET6 : AF_INET, n = (int)strcspn(text, "/");
	size_t size = family == AF_INET ? 32 : 128, bits;
	char address[INET6_ADDRSTRLEN], *end;
	uint8_t bytes[16];

	if (!text[n] || inet_pton(family, arena_printf(a, "%.*s", n, text), bytes) != 1)
		return text;
	bits = strtoul(text + n + 1, &end, 10);
	if (*end || end == text + n + 1)
		return text;
	for (size_t i = bits; i < size; i++)
		bytes[i / 8] &= (uint8_t) ~(0x80 >> (i % 8));
	return arena_printf(
		a, "%s%s", inet_ntop(family, bytes, address, sizeof(address)), text + n);
}

static const char *trim(struct arena *a, const char *text, size_t n)
{
	struct span rest = textfile_skip_bom(span_of(text, n));

	text = (const char *)rest.p;
	n = rest.n;
	for (; n > 0 && strchr(BLANKS, *text); n--)
		text++;
	while (n > 0 && strchr(BLANKS, text[n - 1]))
		n--;
	return arena_printf(a, "%.*s", (int)n, text);
}

/* --- lookup --- */

const char *traefik_below(const char *key, const char *prefix)
{
	size_t n = strlen(prefix);

	return strncasecmp(key, prefix, n) == 0 && key[n] == '.' ? key + n + 1 : NULL;
}

/* Returns what follows PREFIX.KEY in pair i: "", ".…" or "[…". NULL: the pair has another key. */
static const char *suffix_of(const struct traefik_object *o, size_t i, const char *key)
{
	const char *rest = traefik_below(o->pairs[i].key, o->prefix);
	size_t n = strlen(key);

	return rest && strncasecmp(rest, key, n) == 0 && strchr(".[", rest[n]) ? rest + n : NULL;
}

static struct traefik_pair *find(const struct traefik_object *o, const char *key)
{
	for (size_t i = 0; i < o->n; i++) {
		const char *suffix = suffix_of(o, i, key);

		if (suffix && !suffix[0])
			return &o->pairs[i];
	}
	return NULL;
}

static void fail(struct traefik_object *o, const char *key, const char *message)
{
	const char *name = traefik_quote(o->arena, arena_printf(o->arena, "%.200s", key));

	if (o->why)
		return;
	o->why = arena_printf(o->arena, "%.*s: %s", (int)strlen(name) - 2, name + 1, message);
	o->why_key = key;
}

void traefik_reject(struct traefik_object *o, const char *key, const char *expected)
{
	const struct traefik_pair *p = find(o, key);
	struct arena *a = o->arena;
	char shown[101];

	if (!p)
		p = find(o, arena_printf(a, "%s[0]", key));
	fail(o, p ? p->key : arena_printf(a, "%s.%s", o->prefix, key),
		arena_printf(a, "found %s; expected %s",
			p ? traefik_quote(a, redact(p->value, shown, sizeof(shown))) : "nothing",
			expected));
}

void traefik_fail(struct traefik_object *o, const char *key, const char *message)
{
	fail(o, arena_printf(o->arena, "%s.%s", o->prefix, key), message);
}

bool traefik_finish(struct traefik_object *o)
{
	/* The value is left out, because it may be a secret. */
	for (size_t i = 0; i < o->n && !o->why; i++)
		if (!o->pairs[i].used && traefik_below(o->pairs[i].key, o->prefix))
			fail(o, o->pairs[i].key, traefik_why_unread(o->pairs[i].key));
	return !o->why;
}

void traefik_note(struct traefik_object *o, const char *key, const char *note)
{
	for (size_t i = 0; i < o->n; i++)
		if (suffix_of(o, i, key)) {
			o->pairs[i].used = true;
			o->pairs[i].note = note;
		}
}

void traefik_differs(struct traefik_object *o, const char *key, const char *note)
{
	traefik_note(o, key, note);
	for (size_t i = 0; i < o->n; i++)
		o->pairs[i].differs |= suffix_of(o, i, key) != NULL;
}

void traefik_unnecessary(struct traefik_object *o, const char *key, const char *note)
{
	traefik_note(o, key, note);
	for (size_t i = 0; i < o->n; i++)
		o->pairs[i].is_unnecessary |= suffix_of(o, i, key) != NULL;
}

/* --- values --- */

static const char *use(struct traefik_object *o, struct traefik_pair *p)
{
	p->used = true;
	if (strlen(p->value) <= TRAEFIK_VALUE_MAX)
		return trim(o->arena, p->value, strlen(p->value));
	fail(o, p->key, "the value exceeds 16 KiB");
	return "";
}

const char *traefik_string(struct traefik_object *o, const char *key)
{
	struct traefik_pair *p = find(o, key);

	return p ? use(o, p) : "";
}

const char *traefik_data(struct traefik_object *o, const char *key)
{
	struct traefik_pair *p = find(o, key);

	if (p)
		use(o, p);
	return p && !o->why ? p->value : "";
}

bool traefik_flag(struct traefik_object *o, const char *key, bool unset)
{
	static const char *const words[] = {"false", "true", "0", "1", "f", "t"};
	const char *text = traefik_string(o, key);

	for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++)
		if (strcasecmp(text, words[i]) == 0)
			return i % 2;
	if (text[0])
		traefik_reject(o, key, "true or false");
	return unset;
}

int64_t traefik_number(struct traefik_object *o, const char *key, int64_t unset)
{
	const char *text = traefik_string(o, key);
	int64_t value;
	char *end;

	if (!text[0])
		return unset;
	errno = 0;
	value = strtoll(text, &end, 10);
	if (errno == 0 && !*end)
		return value;
	traefik_reject(o, key, "an integer");
	return unset;
}

/* Consumes one number and its unit. Returns milliseconds, or -1. */
static double take_duration(const char **text)
{
	static const struct {
		const char *name;
		double ms;
	} units[] = {{"ns", 1e-6}, {"us", 1e-3}, {"ms", 1}, {"s", 1e3}, {"m", 6e4}, {"h", 36e5},
		{"", 1e3}};
	size_t i = 0;
	char *end;
	double value = strtod(*text, &end);

	if (end == *text || end != *text + strspn(*text, "0123456789."))
		return -1;
	while (units[i].name[0] && strncmp(end, units[i].name, strlen(units[i].name)) != 0)
		i++;
	*text = end + strlen(units[i].name);
	return value * units[i].ms;
}

int64_t traefik_ms(struct traefik_object *o, const char *key, int64_t unset)
{
	const char *text = traefik_string(o, key);
	double sum = 0;

	if (!text[0])
		return unset;
	while (*text) {
		double part = take_duration(&text);

		if (part < 0 || part > 1e12) {
			traefik_reject(o, key, "a duration such as 1m30s");
			return unset;
		}
		sum += part;
	}
	return (int64_t)sum;
}

struct traefik_list traefik_list(struct traefik_object *o, const char *key)
{
	struct traefik_list list = {0};

	for (const char *text = traefik_string(o, key); *text;) {
		size_t n = strcspn(text, ",");
		const char *item = trim(o->arena, text, n);

		if (item[0])
			traefik_append(o->arena, &list, item);
		text += n + (text[n] == ',');
	}
	for (size_t i = 0; i <= TRAEFIK_LIST_MAX; i++) {
		struct traefik_pair *p = find(o, arena_printf(o->arena, "%s[%zu]", key, i));

		if (!p)
			break;
		traefik_append(o->arena, &list, use(o, p));
	}
	if (list.n <= TRAEFIK_LIST_MAX)
		return list;
	fail(o, o->prefix, "a list has more than 256 entries");
	return (struct traefik_list){0};
}

bool traefik_section(struct traefik_object *o, const char *key)
{
	bool exists = false;

	for (size_t i = 0; i < o->n && !exists; i++)
		exists = suffix_of(o, i, key) != NULL;
	return traefik_flag(o, key, exists);
}

const char *traefik_entry(struct traefik_object *o, const char *key, size_t *at, const char **value)
{
	while (*at < o->n) {
		size_t i = (*at)++;
		const char *suffix = suffix_of(o, i, key);

		if (suffix && suffix[0] == '.') {
			*value = use(o, &o->pairs[i]);
			return suffix + 1;
		}
	}
	return NULL;
}
