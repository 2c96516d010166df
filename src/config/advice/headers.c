/* Warns about placeholders in a header that would be sent as they are. */
#include "config-build.h"

#include "config/advice/parts.h"

#include "base/redact.h"
#include "config/forms/headers.h"
#include "config/middleware/placeholders.h"
#include "config/print.h"
#include "config/reader/tree.h"
#include "http/field.h"

#include <string.h>
#include <strings.h>

/* One entry of request_set or response_set. */
struct entry {
	const char *list, *name;
	const config_setting_t *text; /* its value or its template */
	bool is_template, is_secret;
};

static bool is_set_by_default(const struct config *c, const struct entry *e)
{
	enum http_field_id id = http_field_id(span_str(e->name));

	for (size_t i = 0; i < c->n_listeners; i++)
		if (c->listeners[i].omitted_headers & 1u << id)
			return false;
	switch (id) {
	case HTTP_FORWARDED:
	case HTTP_X_FORWARDED_FOR:
	case HTTP_X_FORWARDED_HOST:
	case HTTP_X_FORWARDED_PORT:
	case HTTP_X_FORWARDED_PROTO:
	case HTTP_X_REAL_IP:
	case HTTP_X_REQUEST_ID:
		return text_eq(e->list, "request_set");
	default:
		return false;
	}
}

/* Returns what to do about an entry whose placeholders all have a variable of ours. */
static const char *correction(
	struct config_reader *r, const struct entry *e, const struct translation *t)
{
	const config_setting_t *written = config_short_header(e->text);
	bool can_show = placeholders_can_show(t->template) &&
			(!e->is_secret || text_eq(t->template, t->example.ours));
	const char *line = arena_printf(r->scratch, "template = \"%s\";", t->template);
	bool is_alone;

	if (!can_show)
		line = arena_printf(r->scratch, "template = \"...%s...\";", t->example.ours);
	if (!written)
		return arena_printf(
			r->scratch, "%s %s", e->is_template ? "write" : "replace value with", line);
	is_alone =
		config_setting_length(written->parent) == 1 && config_setting_name(written->parent);
	return arena_printf(r->scratch, "write %s = ( { name = \"%s\"; %s }%s );", e->list, e->name,
		line, is_alone ? "" : ", { OTHER HEADERS }");
}

/* Link headers can hold URI templates such as "/search{query}", and a password can hold anything. */
static bool may_be_literal(
	struct config_reader *r, const struct entry *e, const struct translation *t)
{
	const bool *is_secret = config_secret_bytes(r, e->text);
	size_t at = (size_t)((const char *)t->example.text.p - config_setting_get_string(e->text));

	if (t->example.text.p[0] == '{' && strncasecmp(e->name, "Link", strlen("Link")) == 0)
		return true;
	return !t->example.ours && (e->is_secret || (is_secret && is_secret[at]));
}

static bool is_of_client_certificate(struct span placeholder)
{
	static const char *const parts[] = {
		"ssl_client_", "tls.client.", "tls_client_", "ssl_c_", NULL};

	for (const char *const *part = parts; *part; part++)
		if (memmem(placeholder.p, placeholder.n, *part, strlen(*part)))
			return true;
	return false;
}

static void warn_entry(struct config_reader *r, const struct entry *e)
{
	struct translation t = placeholders_translate(
		r->scratch, config_setting_get_string(e->text), e->is_template);
	const char *advice;

	if (t.example.text.n == 0 || may_be_literal(r, e, &t) || config_variable_in(r, e->text))
		return;
	if (is_set_by_default(r->config, e))
		advice = arena_printf(r->scratch,
			"remove this entry, because aegislb sets %s by default%s%s", e->name,
			t.template ? ", or " : "", t.template ? correction(r, e, &t) : "");
	else if (t.template)
		advice = correction(r, e, &t);
	else if (is_of_client_certificate(t.example.text))
		advice = "remove this entry; the subject of a verified client certificate is sent "
			 "in the "
			 "header that tls.client_header names, X-Forwarded-Client-Subject by "
			 "default";
	else
		advice =
			"aegislb has no such variable, so remove this entry or write a fixed value";
	config_warning(r, e->text, "%.*s is sent literally; %s", (int)t.example.text.n,
		(const char *)t.example.text.p, advice);
}

static void warn_list(struct config_reader *r, const config_setting_t *headers, const char *key)
{
	const config_setting_t *list = config_member(headers, key);
	size_t n = !list			  ? 0
		   : config_setting_is_list(list) ? (size_t)config_setting_length(list)
						  : 1;

	for (size_t i = 0; i < n; i++) {
		const config_setting_t *s = config_element(list, i);
		struct entry e = {.list = key, .name = tree_first(r, config_member(s, "name"))};

		e.is_template = config_member(s, "template") != NULL;
		e.is_secret = redact_is_secret_name(span_str(e.name));
		e.text = config_member(s, e.is_template ? "template" : "value");
		if (e.text)
			warn_entry(r, &e);
	}
}

void advise_headers(struct config_reader *r, const config_setting_t *s)
{
	warn_list(r, config_member(s, "headers"), "request_set");
	warn_list(r, config_member(s, "headers"), "response_set");
}
