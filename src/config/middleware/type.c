#include "config/digest.h"
#include "config/middleware/internal.h"
#include "http/field.h"

#include <ctype.h>
#include <stdarg.h>

const void *config_middleware_settings(
	const struct config_middleware *m, const struct config_middleware_type *t)
{
	for (const struct config_own_settings *own = m->own; own; own = own->next)
		if (own->type == t)
			return own->bytes;
	return t->settings_size ? NULL : m;
}

bool config_middleware_has(const struct config_middleware *m, size_t type)
{
	const struct config_middleware_type *t = config_middleware_types[type];
	const char *base = config_middleware_settings(m, t);

	if (!base || t->is_on)
		return base && t->is_on(m);
	if (t->key.type == CONFIG_LIST)
		return *(const size_t *)(const void *)(base + t->key.count_offset) > 0;
	return t->key.type == CONFIG_FLAG ? *(const bool *)(base + t->key.offset)
					  : m->has_key[type];
}

bool config_middleware_has_key(const struct config_middleware *m, size_t type)
{
	const struct config_middleware_type *t = config_middleware_types[type];

	return t->key.name &&
	       (config_middleware_has(m, type) || (t->second && t->second->is_on(m)));
}

unsigned config_middleware_classes(const struct config_middleware *m)
{
	unsigned classes = 0;

	for (size_t i = 0; i < config_n_types; i++)
		classes |= config_middleware_has(m, i) ? config_middleware_types[i]->rule_class : 0;
	return classes;
}

bool config_middleware_protects(const struct config_middleware *m)
{
	for (size_t i = 0; m && i <= m->n_uses; i++)
		if (config_middleware_classes(i < m->n_uses ? m->uses[i] : m) & ACCESS_ANY_RULE)
			return true;
	return false;
}

const struct config_middleware_type *config_middleware_admission(const struct config_middleware *m)
{
	for (size_t i = config_n_types; i-- > 0;) {
		const struct config_middleware_type *t = config_middleware_types[i];

		if (t->rule_class & ACCESS_ANY_RULE && t->kind != ANNOUNCED_RULE_DENY &&
			config_middleware_has(m, i))
			return t;
	}
	return NULL;
}

/* --- identity headers --- */

bool config_is_credential_header(const char *name)
{
	enum http_field_id id = http_field_id(span_str(name));

	return id == HTTP_AUTHORIZATION || id == HTTP_COOKIE;
}

bool config_is_identity_header(const struct config_middleware *m, const char *name)
{
	for (size_t i = 0; i < config_n_types; i++)
		if (config_middleware_types[i]->sets_header &&
			config_middleware_types[i]->sets_header(m, span_str(name)))
			return !config_is_credential_header(name);
	return false;
}

const char *config_next_identity_header(const struct config_middleware *m, size_t *at)
{
	const struct config_strings *copied = &m->forward_auth.copy_headers;

	while (*at <= copied->n) {
		const char *name = *at < copied->n ? copied->items[*at] : m->auth.user_header;

		++*at;
		if (name && !config_is_credential_header(name))
			return name;
	}
	return NULL;
}

size_t config_middleware_waits_for(
	size_t type, const struct config_middleware *const *chain, size_t at, size_t n)
{
	const struct config_middleware_type *t = config_middleware_types[type];
	const char *header = t->counted_header ? t->counted_header(chain[at]) : NULL;

	while (header && at < n && !config_is_identity_header(chain[at], header))
		at++;
	return header ? at : n;
}

/* --- digests --- */

uint64_t config_digest_of(const char *format, ...)
{
	char text[2 * MIDDLEWARE_TEXT_MAX];
	va_list args;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	return config_hash("guard", text);
}

uint64_t config_digest_networks(const struct addr_prefix *all, size_t n)
{
	char text[ADDR_TEXT_MAX];
	uint64_t sum = 0;

	for (size_t i = 0; i < n; i++)
		sum += config_digest_of("%s/%u", addr_format_ip(&all[i].addr, text), all[i].bits);
	return sum;
}

uint64_t config_digest_header(const char *purpose, const char *name)
{
	char lower[MIDDLEWARE_TEXT_MAX] = "";

	for (size_t i = 0; name && name[i] && i + 1 < sizeof(lower); i++)
		lower[i] = (char)tolower((unsigned char)name[i]);
	return config_hash(purpose, lower);
}

/* --- explanations --- */

void config_explain(const struct config_explanation *out, const char *format, ...)
{
	va_list args;

	fputs("  ", out->file);
	va_start(args, format);
	vfprintf(out->file, format, args);
	va_end(args);
	fputc('\n', out->file);
}

void config_explain_networks(const struct config_explanation *out, const char *label,
	const struct addr_prefix *all, size_t n)
{
	enum { SHOWN_MAX = 32 };
	char text[ADDR_TEXT_MAX];

	if (n > 0)
		fprintf(out->file, "  %-8s ", label);
	for (size_t i = 0; i < n && i < SHOWN_MAX; i++)
		fprintf(out->file, "%s/%u%s", addr_format_ip(&all[i].addr, text),
			(unsigned)all[i].bits, i + 1 < n ? ", " : "\n");
	if (n > SHOWN_MAX)
		fprintf(out->file, "and %zu more\n", n - SHOWN_MAX);
}

void config_explain_statuses(FILE *file, const struct config_status_range *all, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		fprintf(file, " %u", all[i].from);
		if (all[i].to != all[i].from)
			fprintf(file, "-%u", all[i].to);
	}
}
