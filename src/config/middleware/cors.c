/* Describes `cors`. */
#include "config/middleware/cors.h"

#include "config/middleware/internal.h"
#include "config/reader/units.h"
#include "http/authority.h"
#include "http/bytes.h"
#include "url/url.h"

#define ORIGIN_EXPECTED "\"*\" or an origin, without a path (origin_regex matches several hosts)"

/* Stores the origin as browsers send it: without a final slash or a default port. */
static void read_origin(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_read_text(r, s, MIDDLEWARE_TEXT_MAX, ORIGIN_EXPECTED);
	struct url_parts u = url_split(text);
	struct span host = u.authority;
	struct http_authority parsed;

	*(const char **)to = text;
	if (!text || strcmp(text, "*") == 0 || strcmp(text, "null") == 0)
		return;
	if (u.scheme.n == 0 || !http_is_all(u.scheme, HTTP_BYTE_TOKEN) ||
		(u.rest[0] && !text_eq(u.rest, "/")) || !http_authority_parse(host, &parsed)) {
		config_error_found(r, s, ORIGIN_EXPECTED);
		return;
	}
	if (parsed.port == (u.is_https ? 443 : 80))
		host = parsed.host;
	*(const char **)to =
		arena_printf(r->arena, "%.*s", (int)(span_end(host) - u.scheme.p), text);
}

static void read_origin_regex(struct config_reader *r, const config_setting_t *s, void *to)
{
	*(const struct regex **)to = config_read_enclosed_regex(r, s, "^(?:", ")$");
}

/* Joins a list of names into one header value. */
static void read_names(struct config_reader *r, const config_setting_t *s, void *to)
{
	const struct config_key key = MIDDLEWARE_KEY_STRINGS(
		config_setting_name(s), config_strings, items, config_read_token);
	struct config_strings names = {0};
	const char *joined = NULL;

	config_read_key(r, s, &key, &names);
	for (size_t i = 0; i < names.n && names.items[i]; i++)
		joined = joined ? arena_printf(r->scratch, "%s,%s", joined, names.items[i])
				: names.items[i];
	*(const char **)to = joined ? arena_strdup(r->arena, joined) : NULL;
}

static const struct config_key cors_keys[] = {
	MIDDLEWARE_KEY_STRINGS("origins", config_cors, origins, read_origin),
	CONFIG_KEY_OWN("origin_regex", config_cors, origin_regex, read_origin_regex,
		.secret = SECRET_IS_REGEX),
	CONFIG_KEY_OWN("methods", config_cors, methods, read_names),
	CONFIG_KEY_OWN("headers", config_cors, headers, read_names),
	CONFIG_KEY_OWN("expose_headers", config_cors, expose, read_names),
	CONFIG_KEY("credentials", CONFIG_FLAG, config_cors, credentials),
	CONFIG_KEY_DURATION("max_age", config_cors, max_age_ms, 0, CONFIG_DURATION_MAX_MS),
	{0},
};

static void read_cors(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_cors *cors = to;
	size_t errors = r->errors->n_errors;

	config_read_group(r, s, cors_keys, cors);
	if (r->errors->n_errors > errors)
		return;
	for (size_t i = 0; i < cors->origins.n; i++)
		cors->any_origin |= strcmp(cors->origins.items[i], "*") == 0;
	if (cors->origins.n == 0 && !cors->origin_regex)
		config_error_missing(r, s, "origins", ORIGIN_EXPECTED);
	if (cors->any_origin && cors->credentials)
		config_error_as(r, CONFIG_ERROR, config_setting_get_member(s, "credentials"),
			config_example(r, s, "origins"),
			"browsers refuse credentials for the origin \"*\"; list the origins");
}

extern const struct config_middleware_type config_cors_type;

static void explain(const struct config_middleware *m, const struct config_explanation *out)
{
	const struct config_cors *cors = config_middleware_settings(m, &config_cors_type);

	for (size_t i = 0; i < cors->origins.n; i++)
		config_explain(out, "cors     origin %s", cors->origins.items[i]);
	if (cors->origin_regex)
		config_explain(out, "cors     origin %s", regex_pattern(cors->origin_regex));
}

const struct config_middleware_type config_cors_type = {
	.order = 120,
	.key = {.name = "cors", .type = CONFIG_OWN, .read = read_cors},
	.settings_size = sizeof(struct config_cors),
	.reroutes = true,
	.explain = explain,
};
