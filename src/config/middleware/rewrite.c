/* Describes `rewrite` and `redirect_regex`. */
#include "http/rewrite.h"
#include "config/middleware/internal.h"
#include "config/routing/stars.h"
#include "http/authority.h"
#include "http/bytes.h"

static void check_substitution(
	struct config_reader *r, const config_setting_t *s, const struct config_substitution *sub)
{
	char error[REGEX_ERROR_SIZE];

	if (!sub->pattern)
		config_error_missing(r, s, "regex", "a regular expression");
	else if (!sub->replacement)
		config_error_missing(r, s, "replacement", "a replacement");
	else if (!regex_check_replacement(sub->pattern, sub->replacement, error))
		config_error_why(
			r, config_setting_get_member(s, "replacement"), error, "a replacement");
}

/* --- rewrite --- */

static bool is_path_text(struct span text)
{
	return http_is_all(text, HTTP_BYTE_TARGET) && !memchr(text.p, '?', text.n) &&
	       !http_path_climbs(text);
}

static bool is_path(struct span text)
{
	return text.n > 0 && text.p[0] == '/' && is_path_text(text);
}

/* Stores the path in the form in which request paths are compared with it. */
static void read_path(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = NULL;
	char clean[MIDDLEWARE_TEXT_MAX + 1];

	config_read_valid(r, s, is_path, "a percent-encoded path, without query and \"..\"", &text);
	if (!text)
		return;
	clean[http_path_clean(span_str(text), (uint8_t *)clean)] = '\0';
	*(const char **)to = arena_strdup(r->arena, clean);
}

static void read_prefix_pattern(struct config_reader *r, const config_setting_t *s, void *to)
{
	*(const struct regex **)to = config_read_enclosed_regex(r, s, "^(?:", ")");
}

static void read_path_replacement(struct config_reader *r, const config_setting_t *s, void *to)
{
	config_read_valid(
		r, s, is_path_text, "a percent-encoded replacement, without query and \"..\"", to);
}

static bool is_authority(struct span text)
{
	struct http_authority authority;

	return span_eq(text, span_str("{hostname}")) || http_authority_parse(text, &authority);
}

static void read_host(struct config_reader *r, const config_setting_t *s, void *to)
{
	config_read_valid(
		r, s, is_authority, "a host such as \"app.internal\" or \"app.internal:8080\"", to);
}

static const struct config_key rewrite_keys[] = {
	MIDDLEWARE_KEY_STRINGS("strip_prefix", config_rewrite, strip_prefixes, read_path),
	CONFIG_KEY_OWN("strip_prefix_regex", config_rewrite, strip_regex, read_prefix_pattern,
		.secret = SECRET_IS_REGEX),
	CONFIG_KEY_OWN("path", config_rewrite, path, read_path),
	CONFIG_KEY_OWN("regex", config_rewrite, substitution.pattern, config_read_pattern,
		.secret = SECRET_IS_REGEX),
	CONFIG_KEY_OWN(
		"replacement", config_rewrite, substitution.replacement, read_path_replacement),
	CONFIG_KEY_OWN("add_prefix", config_rewrite, add_prefix, read_path),
	CONFIG_KEY_OWN("host", config_rewrite, host, read_host),
	CONFIG_KEY("verbatim", CONFIG_FLAG, config_rewrite, verbatim),
	{0},
};

/* In a label, the star is literal, as it is in Traefik. */
static void remove_stars(struct config_reader *r, struct config_rewrite *rewrite)
{
	for (size_t i = 0; i < rewrite->strip_prefixes.n && !r->is_discovery; i++) {
		const char **prefix = &rewrite->strip_prefixes.items[i];
		const char *plain = config_without_star(r->arena, *prefix);

		if (plain)
			*prefix = plain[0] ? plain : "/";
		rewrite->has_star |= plain != NULL;
	}
}

static void read_rewrite(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_rewrite *rewrite = to;
	size_t errors = r->errors->n_errors;

	config_read_group(r, s, rewrite_keys, to);
	if (r->errors->n_errors > errors)
		return;
	remove_stars(r, rewrite);
	if (rewrite->path && rewrite->substitution.pattern)
		config_error(r, s, "has both path and regex; remove one of them");
	else if (rewrite->substitution.pattern || rewrite->substitution.replacement)
		check_substitution(r, s, &rewrite->substitution);
	else if (!config_rewrites_path(rewrite) && !rewrite->host)
		config_error_as(r, CONFIG_ERROR, s, config_example(r, s, NULL),
			"is empty; expected strip_prefix, strip_prefix_regex, path, regex, "
			"add_prefix or host");
}

static void explain_rewrite(const struct config_middleware *m, const struct config_explanation *out)
{
	const struct config_rewrite *r = &m->rewrite;

	for (size_t i = 0; i < r->strip_prefixes.n; i++)
		config_explain(out, "rewrite  strip prefix %s", r->strip_prefixes.items[i]);
	if (r->strip_regex)
		config_explain(out, "rewrite  strip prefix %s", regex_pattern(r->strip_regex));
	if (r->path)
		config_explain(out, "rewrite  path to %s", r->path);
	if (r->substitution.pattern)
		config_explain(out, "rewrite  %s to %s", regex_pattern(r->substitution.pattern),
			r->substitution.replacement);
	if (r->add_prefix)
		config_explain(out, "rewrite  add prefix %s", r->add_prefix);
	if (r->host)
		config_explain(out, "rewrite  Host to %s", r->host);
}

const struct config_middleware_type config_rewrite_type = {
	.order = 410,
	.key = CONFIG_KEY_OWN("rewrite", config_middleware, rewrite, read_rewrite),
	.reroutes = true,
	.explain = explain_rewrite,
};

/* --- redirect_regex --- */

static void read_url_replacement(struct config_reader *r, const config_setting_t *s, void *to)
{
	config_read_valid(r, s, http_is_text, "a replacement", to);
}

static const struct config_key redirect_keys[] = {
	CONFIG_KEY_OWN("regex", config_redirect_regex, substitution.pattern, config_read_pattern,
		.secret = SECRET_IS_REGEX),
	CONFIG_KEY_OWN("replacement", config_redirect_regex, substitution.replacement,
		read_url_replacement),
	CONFIG_KEY_OWN("status", config_redirect_regex, status, config_read_redirect_status),
	{0},
};

static void read_redirect(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_redirect_regex *redirect = to;
	size_t errors = r->errors->n_errors;

	redirect->status = 302;
	config_read_group(r, s, redirect_keys, redirect);
	if (r->errors->n_errors == errors)
		check_substitution(r, s, &redirect->substitution);
}

static void explain_redirect(
	const struct config_middleware *m, const struct config_explanation *out)
{
	config_explain(out, "redirect %s to %s", regex_pattern(m->redirect.substitution.pattern),
		m->redirect.substitution.replacement);
}

const struct config_middleware_type config_redirect_regex_type = {
	.order = 260,
	.key = CONFIG_KEY_OWN("redirect_regex", config_middleware, redirect, read_redirect),
	.reroutes = true,
	.explain = explain_redirect,
};
