#include "config/reader/needs.h"

#include "config/reader/errors.h"

#include <stdlib.h>

void config_need(struct config_errors *e, enum config_need kind, const char *name)
{
	if (!e->needs || !name)
		return;
	textbuf_char(&e->needs->list, (char)kind);
	textbuf_span(&e->needs->list, span_of(name, strlen(name) + 1));
	if (e->needs->list.failed)
		config_errors_out_of_memory(e);
}

const char *config_need_variable(struct config_errors *e, const char *name)
{
	config_need(e, NEED_VARIABLE, name);
	if (!e->needs || !e->needs->variables.p)
		return getenv(name);
	for (size_t at = 0; at < e->needs->variables.n;) {
		const char *entry = (const char *)e->needs->variables.p + at;

		if (text_starts(entry, name) && entry[strlen(name)] == '=')
			return entry + strlen(name) + 1;
		at += strlen(entry) + 1;
	}
	return NULL;
}
