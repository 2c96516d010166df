/* Reads the values that several middleware types, and routes, share. */
#include "config/middleware/internal.h"
#include "config/middleware/placeholders.h"
#include "config/print.h"
#include "http/bytes.h"

void config_read_valid(struct config_reader *r, const config_setting_t *s,
	bool (*is_valid)(struct span), const char *expected, void *to)
{
	const char *text = config_read_text(r, s, MIDDLEWARE_TEXT_MAX, expected);

	if (text && is_valid(span_str(text)))
		*(const char **)to = text;
	else if (text)
		config_error_found(r, s, expected);
}

static bool is_token(struct span text)
{
	return text.n > 0 && http_is_all(text, HTTP_BYTE_TOKEN);
}

void config_read_token(struct config_reader *r, const config_setting_t *s, void *to)
{
	config_read_valid(r, s, is_token, "one name, without spaces or commas", to);
}

/* The pattern is first compiled alone, so that offsets in errors refer to the user's text. */
const struct regex *config_read_enclosed_regex(
	struct config_reader *r, const config_setting_t *s, const char *before, const char *after)
{
	static const char expected[] = "a regular expression";
	const char *text = config_read_text(r, s, MIDDLEWARE_TEXT_MAX, expected);
	char error[REGEX_ERROR_SIZE];
	const struct regex *re = NULL;

	if (!text)
		return NULL;
	if (regex_compile(r->scratch, text, 0, error))
		re = regex_compile(
			r->arena, arena_printf(r->arena, "%s%s%s", before, text, after), 0, error);
	if (!re)
		config_error_why(r, s, error, expected);
	return re;
}

static bool is_url_text(struct span text)
{
	return text.n > 0 && http_is_all(text, HTTP_BYTE_TARGET);
}

/* Returns the end of an error, which has our names for another proxy's placeholders, or "". */
static const char *translation_hint(struct config_reader *r, const config_setting_t *s)
{
	struct translation t =
		placeholders_translate(r->scratch, config_setting_get_string(s), true);

	if (!t.example.ours || config_variable_in(r, s))
		return "";
	if (placeholders_can_show(t.template) && !config_secret_bytes(r, s))
		return arena_printf(
			r->scratch, "; write %s = \"%s\";", config_setting_name(s), t.template);
	return arena_printf(r->scratch, "; write %s for %.*s", t.example.ours,
		(int)t.example.text.n, (const char *)t.example.text.p);
}

/* Validates a template and counts its parts. Returns SIZE_MAX after an error. */
static size_t count_parts(
	struct config_reader *r, const config_setting_t *s, struct span rest, bool for_page)
{
	struct http_template_part part;
	size_t n = 0;

	for (; rest.n > 0; n++) {
		const char *at = (const char *)rest.p;

		if (http_template_next(&rest, &part) &&
			(for_page || part.variable != HTTP_VAR_STATUS))
			continue;
		config_error_as(r, CONFIG_ERROR, s, config_example(r, s, NULL),
			"unknown variable %.*s; expected %s{client_ip}, {client_port}, {method}, "
			"{scheme}, {host}, {hostname}, {port}, {path}, {query}, {uri}, {url}, "
			"{node}, {header:NAME}, {cookie:NAME}, {query:NAME}, or {{ for a brace%s",
			(int)strcspn(at, "}") + 1, at, for_page ? "{status}, " : "",
			translation_hint(r, s));
		return SIZE_MAX;
	}
	return n;
}

const struct config_template *config_read_template(
	struct config_reader *r, const config_setting_t *s, bool for_page)
{
	struct config_template *template = arena_alloc(r->arena, sizeof(*template));
	struct http_template_part *parts;
	const char *text = NULL;
	struct span rest;

	if (for_page)
		config_read_valid(r, s, is_url_text, "a template, without spaces", &text);
	else
		config_read_valid(r, s, http_is_text, "a template, without line breaks", &text);
	if (!text)
		return NULL;
	template->text = text;
	rest = span_str(text);
	template->n_parts = count_parts(r, s, rest, for_page);
	if (template->n_parts == SIZE_MAX)
		return NULL;
	template->parts = parts = arena_array(r->arena, template->n_parts, sizeof(*parts));
	for (size_t i = 0; i < template->n_parts; i++)
		http_template_next(&rest, &parts[i]);
	return template;
}

void config_read_hash_key(struct config_reader *r, const config_setting_t *s, void *to)
{
	const struct config_template *key = config_read_template(r, s, false);
	bool varies = false;

	if (!key)
		return;
	for (size_t i = 0; i < key->n_parts; i++)
		varies |= key->parts[i].variable != HTTP_VAR_LITERAL;
	if (!varies)
		config_error(r, s,
			"is the same for every request; expected a variable such as {path}, "
			"{header:NAME}, {cookie:NAME} or {query:NAME}%s",
			translation_hint(r, s));
	*(const struct config_template **)to = key;
}

void config_read_redirect_status(struct config_reader *r, const config_setting_t *s, void *to)
{
	long long n = config_integer(s);
	uint16_t status = (uint16_t)n;

	if (n == 301 || n == 302 || n == 303 || n == 307 || n == 308)
		memcpy(to, &status, sizeof(status));
	else
		config_error_found(r, s, "301, 302, 303, 307 or 308");
}

void config_read_respond_status(struct config_reader *r, const config_setting_t *s, void *to)
{
	long long n = config_integer(s);
	uint16_t status = (uint16_t)n;

	if (n >= 200 && n <= 599 && n != 204 && n != 304)
		memcpy(to, &status, sizeof(status));
	else
		config_error_found(r, s, "an integer from 200 to 599, except 204 and 304");
}

static bool is_header_value(struct span text)
{
	return text.n > 0 && http_is_text(text);
}

void config_read_pattern(struct config_reader *r, const config_setting_t *s, void *to)
{
	*(const struct regex **)to = config_read_enclosed_regex(r, s, "", "");
}

void config_read_media_type(struct config_reader *r, const config_setting_t *s, void *to)
{
	config_read_valid(r, s, is_header_value, "a media type", to);
}
