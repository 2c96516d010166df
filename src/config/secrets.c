#include "config/secrets.h"

#include "config/config.h"
#include "config/forms/headers.h"
#include "config/middleware/settings.h"
#include "config/print.h"
#include "config/reader/scan.h"

static void add(struct config *c, struct span secret)
{
	redact_secrets_add(&c->secrets, c->arena, secret);
}

/* In `Name = ${TOKEN}`, the header's name stands for the key `value`. */
static void add_header_variables(struct config_reader *r, const config_setting_t *header)
{
	for (const struct config_expansion *e = config_text_expansions(r->text); e; e = e->next)
		if (e->key_order == config_setting_source_line(header) &&
			text_eq(e->key, config_setting_name(header)))
			add(r->config, span_str(e->value));
}

static void add_settings(struct config_reader *r, const config_setting_t *s)
{
	const char *text = config_setting_get_string(s);
	const bool *is_secret = text ? config_secret_bytes(r, s) : NULL;

	if (config_short_header(s))
		add_header_variables(r, config_short_header(s));
	for (size_t i = 0, start = 0; is_secret && text[i]; i++) {
		if (!is_secret[i])
			start = i + 1;
		else if (!is_secret[i + 1])
			add(r->config, span_of(text + start, i + 1 - start));
	}
	for (int i = 0; i < config_setting_length(s); i++)
		add_settings(r, config_setting_get_elem(s, (unsigned)i));
}

/* Other variables hold hosts and addresses, which a diagnosis must show. */
static bool is_secret_variable(const struct config_expansion *e)
{
	static const char *const keys[] = {
		"value", "template", "body", "path", "prefix", "add_prefix", "replacement"};

	for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++)
		if (text_eq(e->key, keys[i]))
			return true;
	return redact_is_secret_name(span_str(e->name));
}

/* This also covers containers, whose settings are not in the tree, and a short token after "Bearer". */
static void add_request_headers(struct config *c, const struct config_headers *headers)
{
	for (size_t i = 0; i < headers->n_request_set; i++) {
		const struct config_header *h = &headers->request_set[i];
		const char *space = h->value ? strchr(h->value, ' ') : NULL;

		if (h->value && !strstr(h->value, "://") &&
			redact_is_secret_name(span_str(h->name)))
			add(c, span_str(space ? space + 1 : h->value));
	}
}

void config_collect_secrets(struct config_reader *r, const config_setting_t *root)
{
	struct config *c = r->config;

	add_settings(r, root);
	for (const struct config_expansion *e = config_text_expansions(r->text); e; e = e->next)
		if (is_secret_variable(e))
			add(c, span_str(e->value));
	for (const struct config_middleware *m = c->middleware; m; m = m->next)
		add_request_headers(c, &m->headers);
	if (c->redis.password) /* it may come from a file */
		add(c, span_str(c->redis.password));
	redact_secrets_sort(&c->secrets);
}
