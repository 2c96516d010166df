#include "config/middleware/internal.h"
#include "http/field.h"

#include <stdarg.h>

#define ADDRESS(name) &config_##name##_type,

const struct config_middleware_type *const config_middleware_types[CONFIG_N_TYPES] = {
	CONFIG_MIDDLEWARE_TYPES(ADDRESS)};

bool config_middleware_has(const struct config_middleware *m, size_t type)
{
	const struct config_middleware_type *t = config_middleware_types[type];
	const char *base = (const char *)m;

	if (t->is_on)
		return t->is_on(m);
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

/* --- identity headers --- */

bool config_is_credential_header(const char *name)
{
	enum http_field_id id = http_field_id(span_str(name));

	return id == HTTP_AUTHORIZATION || id == HTTP_COOKIE;
}

bool config_is_identity_header(const struct config_middleware *m, const char *name)
{
	for (size_t i = 0; i < CONFIG_N_TYPES; i++)
		if (config_middleware_types[i]->sets_header &&
			config_middleware_types[i]->sets_header(m, span_str(name)))
			return !config_is_credential_header(name);
	return false;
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
	char text[ADDR_TEXT_MAX];

	if (n > 0)
		fprintf(out->file, "  %-8s ", label);
	for (size_t i = 0; i < n; i++)
		fprintf(out->file, "%s/%u%s", addr_format_ip(&all[i].addr, text),
			(unsigned)all[i].bits, i + 1 < n ? ", " : "\n");
}

void config_explain_statuses(FILE *file, const struct config_status_range *all, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		fprintf(file, " %u", all[i].from);
		if (all[i].to != all[i].from)
			fprintf(file, "-%u", all[i].to);
	}
}
