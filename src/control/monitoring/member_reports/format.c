#include "control/monitoring/member_reports/format.h"

#include "control/core/json.h"

void report_put(struct textbuf *out, enum report_kind kind, const char *key, json_t *value)
{
	textbuf_char(out, (char)kind);
	textbuf_span(out, span_of(key, strlen(key) + 1));
	json_write(out, value, 0);
	textbuf_char(out, '\0');
}

static const char *take_string(struct span *rest)
{
	const uint8_t *start = rest->p, *end = rest->n > 0 ? memchr(start, '\0', rest->n) : NULL;

	if (!end)
		return NULL;
	*rest = span_of(end + 1, (size_t)(span_end(*rest) - end - 1));
	return (const char *)start;
}

bool report_next(struct span *rest, struct report_entry *ret)
{
	ret->name = take_string(rest);
	ret->json = take_string(rest);
	return ret->json && ret->name[0];
}

json_t *report_value(const char *json)
{
	json_t *value = json_loads(json, 0, NULL);

	if (json_is_object(value))
		return value;
	json_decref(value);
	return NULL;
}
