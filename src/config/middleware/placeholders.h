/* Recognizes the placeholders of nginx, Caddy, HAProxy and Apache in a string, and translates them to the
 * variables of our templates (http/template.h). Only messages use the result. */
#ifndef CONFIG_MIDDLEWARE_PLACEHOLDERS_H
#define CONFIG_MIDDLEWARE_PLACEHOLDERS_H

#include "base/arena.h"
#include "base/span.h"

struct placeholder {
	struct span text; /* as written, such as "$remote_addr" */
	const char *ours; /* such as "{client_ip}"; NULL: we have no such variable */
};

/* Finds the first placeholder in `text`, which may also be one of our own variables. Text that could well be
 * meant literally, such as "pa$sword", "$1" or JSON, is none. The result lives in `a` and `text`. */
bool placeholder_find(struct arena *a, const char *text, struct placeholder *ret);

struct translation {
	/* One that the key does not expand, and if possible one that we lack. Empty: there is none. */
	struct placeholder example;
	const char *template; /* the whole text with our variables; NULL if we lack one */
};

/* Translates a literal value, or with `is_template` a template, whose valid variables stay as they are. */
struct translation placeholders_translate(struct arena *a, const char *text, bool is_template);

/* Tests whether a message can show the text between quotes as a line to copy. That rules out long texts,
 * escapes, and anything that looks like a secret. */
bool placeholders_can_show(const char *text);

#endif
