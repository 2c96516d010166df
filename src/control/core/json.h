/* Reads and builds the JSON values that several subsystems share. */
#ifndef CONTROL_CORE_JSON_H
#define CONTROL_CORE_JSON_H

#include "log/log.h"
#include "textbuf/textbuf.h"

#include <jansson.h>
#include <stdlib.h>

/* Returns a string member of an object, or "" if there is none. */
static inline const char *json_text_of(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text ? text : "";
}

/* Returns a string, or null for NULL. Text that is not UTF-8 is escaped as in the log. */
static inline json_t *json_escaped(const char *text)
{
	json_t *json = text ? json_string(text) : json_null();
	struct textbuf escaped = {0};

	if (json || !text)
		return json;
	textbuf_log_word(&escaped, span_str(text));
	json = json_stringn(escaped.buf, escaped.len);
	textbuf_release(&escaped);
	return json;
}

/* Formats an RFC 3339 time, or null for 0. */
static inline json_t *json_time(uint64_t wall_us)
{
	char buf[LOG_TIME_MAX];

	return wall_us ? json_string(log_time(wall_us, buf)) : json_null();
}

/* Appends `json` in compact form, with further json_dumps() flags, and releases it. NULL fails `out`. */
static inline void json_write(struct textbuf *out, json_t *json, size_t flags)
{
	char *text = json ? json_dumps(json, JSON_COMPACT | flags) : NULL;

	if (text)
		textbuf_str(out, text);
	else
		out->failed = true;
	free(text);
	json_decref(json);
}

#endif
