#include "config-build.h"

#include "config/print.h"

#include "base/escape.h"
#include "base/redact.h"
#include "config/forms/headers.h"
#include "config/reader/scan.h"
#include "config/reader/units.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

/* A well-formed hash that no password matches. */
#define MASKED_HASH "$5$masked$..........................................."
#define MASKED_REGEX "[*]{3}"
#define MASKED_HEX "2a2a2a"

#define WORD "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"
#define URL_END " \t\r\n\"'<>"

enum { TOKEN_MIN = 24 };      /* a word of this length in a URL's path may be a token */
enum { DISTINCTIVE_MIN = 8 }; /* a variable's value of this length is recognised in any key */

/* --- defaults --- */

static uint64_t number_at(const void *member, size_t size)
{
	if (size == sizeof(uint16_t))
		return *(const uint16_t *)member;
	return size == sizeof(uint32_t) ? *(const uint32_t *)member : *(const uint64_t *)member;
}

/* Returns NULL if the member is unset, which a value outside the key's range also means. */
static const char *default_text(
	const struct config_key *k, const void *member, char buf[CONFIG_SHOW_MAX])
{
	const struct config_word *word = k->words;
	const char *text;
	uint64_t n;

	switch (k->type) {
	case CONFIG_NAME:
	case CONFIG_TEXT:
	case CONFIG_PATH:
		text = *(const char *const *)member;
		return text && text[0] && (k->type != CONFIG_NAME || config_name(text)) ? text
											: NULL;
	case CONFIG_FLAG:
		return *(const bool *)member ? "true" : "false";
	case CONFIG_CHOICE:
		while (word->name && word->value != *(const int *)member)
			word++;
		return word->name;
	case CONFIG_NUMBER:
	case CONFIG_SIZE:
	case CONFIG_DURATION:
		n = number_at(member, k->size);
		if (k->can_be_off && n == k->off)
			return "off";
		if (n < k->min || n > k->max)
			return NULL;
		snprintf(buf, CONFIG_SHOW_MAX, "%" PRIu64, n);
		return k->type == CONFIG_DURATION ? config_duration_text(n, buf) : buf;
	default:
		return k->print ? k->print(member, buf) : NULL;
	}
}

static config_setting_t *add_default(
	struct config_reader *r, const config_setting_t *parent, const char *key, int type)
{
	config_setting_t *s = config_add(parent, key, type);

	config_note(r, s)->is_default = true;
	return s;
}

static void add_value(struct config_reader *r, const config_setting_t *group,
	const struct config_key *k, const char *text)
{
	config_setting_t *s = add_default(r, group, k->name, CONFIG_TYPE_NONE);

	if (k->type == CONFIG_FLAG)
		config_setting_set_bool(s, strcmp(text, "true") == 0);
	else if ((k->type == CONFIG_NUMBER || k->type == CONFIG_SIZE) && strcmp(text, "off") != 0)
		config_setting_set_int64(s, strtoll(text, NULL, 10));
	else
		config_setting_set_string(s, text);
}

static void add_list(struct config_reader *r, const config_setting_t *group,
	const struct config_key *k, const char *to)
{
	const char *elements = *(const char *const *)(const void *)(to + k->offset);
	size_t n = k->print ? number_at(to + k->count_offset, sizeof(size_t)) : 0;
	config_setting_t *list = n > 0 ? add_default(r, group, k->name, CONFIG_TYPE_LIST) : NULL;
	char buf[CONFIG_SHOW_MAX];

	for (size_t i = 0; i < n; i++)
		config_setting_set_string_elem(list, -1, k->print(elements + i * k->size, buf));
}

void config_add_defaults(struct config_reader *r, const config_setting_t *group,
	const struct config_key *keys, void *to)
{
	char buf[CONFIG_SHOW_MAX];
	const char *text;

	for (const struct config_key *k = keys; k->name; k++) {
		if (k->hides_default || config_setting_get_member(group, k->name))
			continue;
		if (k->is_implied)
			config_read_key(
				r, add_default(r, group, k->name, CONFIG_TYPE_GROUP), k, to);
		else if (k->type == CONFIG_LIST)
			add_list(r, group, k, to);
		else if ((text = default_text(k, (char *)to + k->offset, buf)) != NULL)
			add_value(r, group, k, text);
	}
}

/* --- secrets --- */

/* Returns the setting itself, or for an element the list around it. Returns NULL for the root. */
static const config_setting_t *named(const config_setting_t *s)
{
	while (s && !config_setting_name(s))
		s = config_setting_parent(s);
	return s;
}

/* Tests whether the key of a setting has one of the SECRET_ flags. */
static bool is_marked(const config_setting_t *s, unsigned flags)
{
	const config_setting_t *key = named(s);
	const config_setting_t *group = key ? named(config_setting_parent(key)) : NULL;

	return key && (flags & secret_key_flags(span_str(config_setting_name(key)),
				       span_str(group ? config_setting_name(group) : ""))) != 0;
}

static bool has_scheme(const char *text, const char *scheme)
{
	return strncasecmp(text, scheme, strlen(scheme)) == 0 && text[strlen(scheme)];
}

static bool is_secret_hex(const char *hex)
{
	uint8_t bytes[REDACT_QUOTE_MAX];
	size_t n;

	return sodium_hex2bin(bytes, sizeof(bytes), hex, strlen(hex), " :", &n, NULL) < 0 ||
	       redact_is_secret_name(span_of(bytes, n));
}

/* Tests whether a free-form string may hold a credential. */
static bool is_secret(const config_setting_t *s, const char *text)
{
	const config_setting_t *group = s;
	const char *name;

	while (!config_setting_is_group(group))
		group = config_setting_parent(group);
	if (is_marked(s, SECRET_NAMED) && !is_marked(s, SECRET_NOT_BY_NAME) &&
		config_setting_lookup_string(group, "name", &name))
		return redact_is_secret_name(span_str(name)) || has_scheme(text, "Bearer ") ||
		       has_scheme(text, "Basic ");
	if (is_marked(s, SECRET_BY_CONTENT))
		return is_marked(s, SECRET_IS_HEX) ? is_secret_hex(text)
						   : redact_is_secret_name(span_str(text));
	return is_marked(s, SECRET_ALWAYS);
}

static bool is_source_of(const struct config_expansion *e, const config_setting_t *s)
{
	if (config_short_header(s))
		s = config_short_header(s);
	for (; s; s = config_setting_parent(s))
		if (config_setting_source_line(s) == e->key_order &&
			text_eq(config_setting_name(s), e->key))
			return true;
	return strlen(e->value) >= DISTINCTIVE_MIN;
}

/* Returns the variable with the longest value that starts at p in the string of `s`, or NULL. */
static const struct config_expansion *variable_at(
	struct config_reader *r, const config_setting_t *s, const char *p)
{
	const struct config_expansion *best = NULL;

	for (const struct config_expansion *e = config_text_expansions(r->text); e; e = e->next)
		if (e->value[0] == *p && strncmp(p, e->value, strlen(e->value)) == 0 &&
			is_source_of(e, s) && (!best || strlen(e->value) > strlen(best->value)))
			best = e;
	return best;
}

/* Keeps only the program. The quotes stop a shell from expanding the mask to file names. */
static const char *masked_command(struct config_reader *r, const char *text)
{
	int n = (int)strspn(text, WORD "./");

	if (!text[n])
		return text;
	return arena_printf(r->scratch, "%.*s'" REDACTED "'", text[n] == ' ' ? n + 1 : 0, text);
}

/* Replaces a string that is secret as a whole. The result is still valid for its key. */
static const char *masked(struct config_reader *r, const config_setting_t *s, const char *text)
{
	const struct config_expansion *variable = text[0] ? variable_at(r, s, text) : NULL;

	if (variable && strcmp(variable->value, text) == 0)
		return text;
	if (is_secret(s, text))
		return is_marked(s, SECRET_IS_REGEX) ? MASKED_REGEX
		       : is_marked(s, SECRET_IS_HEX) ? MASKED_HEX
						     : REDACTED;
	if (is_marked(s, SECRET_HASH))
		return arena_printf(r->scratch, "%.*s:" MASKED_HASH, (int)strcspn(text, ":"), text);
	return is_marked(s, SECRET_ARGUMENTS) ? masked_command(r, text) : text;
}

/* Marks the credentials of the URL whose authority is at `host`. A password may contain a slash.
 * Also marks each word of the path that has at least `token_min` bytes, or with 0 all of it. */
static void hide_url(const char *host, size_t token_min, bool *hidden)
{
	size_t end = strcspn(host, URL_END), path = strcspn(host, "/?" URL_END);
	const char *at = memrchr(host, '@', memchr(host, ':', path) ? end : path);

	if (at) {
		memset(hidden, true, (size_t)(at - host));
		path = (size_t)(at - host) + strcspn(at, "/?" URL_END);
	}
	for (size_t i = path + 1, n; i < end; i += n + 1) {
		n = token_min ? strspn(host + i, WORD) : strlen(host + i);
		memset(hidden + i, n >= token_min, n);
	}
}

/* Marks the values of the query at `query`, apart from placeholders such as {url} and $1. */
static void hide_query(const char *query, bool *hidden)
{
	for (const char *p = query; *p == '?' || *p == '&';) {
		const char *value = p + 1 + strcspn(p + 1, "=&" URL_END);
		size_t n = *value == '=' ? strcspn(++value, "&" URL_END) : 0;

		if (n > 0 && !(strchr("{$", *value) && (n == 2 || value[n - 1] == '}')))
			memset(hidden + (value - query), true, n);
		p = value + n;
	}
}

/* Returns a flag for each byte of `text` that is a secret part of a URL. */
static const bool *hidden_bytes(
	struct config_reader *r, const config_setting_t *s, const char *text)
{
	bool *hidden = arena_alloc(r->scratch, strlen(text) + 1);
	size_t token_min = is_marked(s, SECRET_URL_TOKENS) ? TOKEN_MIN : SIZE_MAX;

	if (is_marked(s, SECRET_IS_REGEX))
		return hidden;
	if (is_marked(s, SECRET_URL_PATH))
		token_min = 0; /* any part of a webhook's path can be its secret */
	for (const char *p = text; (p = strstr(p, "://")) != NULL; p++)
		hide_url(p + 3, token_min, hidden + (p + 3 - text));
	for (const char *p = text; (p = strchr(p, '?')) != NULL; p++)
		hide_query(p, hidden + (p - text));
	return hidden;
}

const bool *config_secret_bytes(struct config_reader *r, const config_setting_t *s)
{
	const char *text = config_setting_get_string(s);

	if (strstr(text, "://"))
		return hidden_bytes(r, s, text);
	if (is_secret(s, text))
		return memset(arena_alloc(r->scratch, strlen(text) + 1), true, strlen(text));
	return strchr(text, '?') ? hidden_bytes(r, s, text) : NULL;
}

/* --- masks in a file that is being loaded --- */

/* Tests for a mask in place of a URL's credentials or of a query value. The stars may be part of a
 * real secret if they are not all of it, unless a variable supplies the rest. */
static bool has_masked_part(struct config_reader *r, const config_setting_t *s, const char *text)
{
	const bool *hidden = hidden_bytes(r, s, text);

	for (const char *p = text; (p = strstr(p, REDACTED)) != NULL; p++) {
		size_t at = (size_t)(p - text);
		bool is_whole = !(at > 0 && hidden[at - 1]) && !hidden[at + strlen(REDACTED)];

		if (hidden[at] ? is_whole || config_variable_in(r, s)
			       : is_marked(s, SECRET_URL_TOKENS))
			return true;
	}
	return false;
}

static bool is_masked(struct config_reader *r, const config_setting_t *s, const char *text)
{
	if (strcmp(text, MASKED_REGEX) == 0)
		return is_marked(s, SECRET_IS_REGEX) && is_marked(s, SECRET_NAMED);
	if (strcmp(text, MASKED_HEX) == 0)
		return is_marked(s, SECRET_IS_HEX);
	if (strstr(text, ":" MASKED_HASH))
		return is_marked(s, SECRET_HASH);
	if (strcmp(text, REDACTED) == 0)
		return is_marked(s, SECRET_NAMED | SECRET_BY_CONTENT | SECRET_ALWAYS);
	if (!strstr(text, REDACTED))
		return false;
	return (is_marked(s, SECRET_ARGUMENTS) && strcmp(masked_command(r, text), text) == 0) ||
	       has_masked_part(r, s, text);
}

void config_refuse_masks(struct config_reader *r, const config_setting_t *s)
{
	const char *text = config_setting_get_string(s);

	if (text && is_masked(r, s, text))
		config_error(r, s, "has a secret that --print-config masked; write the real value");
	for (int i = 0; i < config_setting_length(s); i++)
		config_refuse_masks(r, config_setting_get_elem(s, (unsigned)i));
}

/* --- output --- */

/* Prints the character at p, and returns its length. */
static size_t print_character(const char *p, FILE *out)
{
	size_t n = escape_safe_at(p);
	uint8_t c = (uint8_t)*p;

	if (strchr("\"\\\n\r", c))
		fprintf(out, "\\%c", c == '\n' ? 'n' : c == '\r' ? 'r' : c);
	else if (n == 0 || (c == '$' && p[1] == '{'))
		fprintf(out, "\\x%02x", c);
	else
		fwrite(p, 1, n, out);
	return n ? n : 1;
}

/* Prints the parts that came from variables as ${NAME}, outside the quotes. */
static void print_string(
	struct config_reader *r, const config_setting_t *s, const char *text, FILE *out)
{
	const bool *hidden = hidden_bytes(r, s, text);
	bool is_open = false;

	for (size_t i = 0; text[i];) {
		const struct config_expansion *variable = variable_at(r, s, text + i);

		if (is_open != !variable)
			fputc('"', out);
		if (variable)
			fprintf(out, "${%s}", variable->name);
		else if (hidden[i] && !(is_open && hidden[i - 1]))
			fputs(REDACTED, out);
		is_open = !variable;
		i += variable	 ? strlen(variable->value)
		     : hidden[i] ? 1
				 : print_character(text + i, out);
	}
	fputs(is_open ? "\"" : text[0] ? "" : "\"\"", out);
}

static void print_value(struct config_reader *r, const config_setting_t *s, int indent, FILE *out);

static void print_members(
	struct config_reader *r, const config_setting_t *group, int indent, FILE *out)
{
	for (int i = 0; i < config_setting_length(group); i++) {
		const config_setting_t *s = config_setting_get_elem(group, (unsigned)i);
		const struct config_note *note = config_note(r, s);

		if (note->is_dropped)
			continue;
		fprintf(out, "%*s%s = ", indent, "",
			note->name ? note->name : config_setting_name(s));
		print_value(r, s, indent, out);
		fputs(note->is_default && !config_setting_is_group(s) ? ";  # default\n" : ";\n",
			out);
	}
}

/* A group without a source line is the placeholder of a discovered backend. */
static bool is_printed(struct config_reader *r, const config_setting_t *element)
{
	return !config_note(r, element)->is_dropped &&
	       (config_setting_is_scalar(element) || config_setting_source_line(element) != 0);
}

static void print_list(struct config_reader *r, const config_setting_t *list, int indent, FILE *out)
{
	int n = config_setting_length(list), n_printed = 0;
	bool is_flat = true;

	for (int i = 0; i < n; i++) {
		const config_setting_t *s = config_element(list, (size_t)i);

		is_flat &= !is_printed(r, s) || config_setting_is_scalar(s);
	}
	fputs(is_flat ? "[" : "(\n", out);
	for (int i = 0; i < n; i++) {
		const config_setting_t *s = config_element(list, (size_t)i);

		if (!is_printed(r, s))
			continue;
		if (config_note(r, s)->expansion)
			s = config_note(r, s)->expansion;
		if (n_printed++ > 0)
			fputs(is_flat ? ", " : ",\n", out);
		fprintf(out, "%*s", is_flat ? 0 : indent + 4, "");
		print_value(r, s, indent + 4, out);
	}
	if (is_flat)
		fputc(']', out);
	else
		fprintf(out, "\n%*s)", indent, "");
}

static void print_value(struct config_reader *r, const config_setting_t *s, int indent, FILE *out)
{
	const char *path = config_note(r, s)->path, *written = config_note(r, s)->written;

	if (written)
		return print_string(r, s, written, out);
	switch (config_setting_type(s)) {
	case CONFIG_TYPE_GROUP:
		fputs("{\n", out);
		print_members(r, s, indent + 4, out);
		fprintf(out, "%*s}", indent, "");
		break;
	case CONFIG_TYPE_LIST:
		print_list(r, s, indent, out);
		break;
	case CONFIG_TYPE_STRING:
		print_string(r, s, path ? path : masked(r, s, config_setting_get_string(s)), out);
		break;
	case CONFIG_TYPE_BOOL:
		fputs(config_setting_get_bool(s) ? "true" : "false", out);
		break;
	case CONFIG_TYPE_FLOAT:
		fprintf(out, "%g", config_setting_get_float(s));
		break;
	default:
		fputs(config_scalar_text(r, s), out);
	}
}

void config_print_tree(struct config_reader *r, const config_setting_t *root, FILE *out)
{
	print_members(r, root, 0, out);
}
