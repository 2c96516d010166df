/* Rewrites the short forms of a parsed file into full ones, so that the schema, the checks and the
 * digest know only one form. Invalid settings are left for the schema to report. */
#ifndef CONFIG_FORMS_SHORT_FORMS_H
#define CONFIG_FORMS_SHORT_FORMS_H

#include "config/reader/keys.h"

/* Expands `sites`, `servers` outside a backend, servers given as strings, `sticky = true` and the forms in
 * config/forms, and adds default names.
 * A default name depends neither on the order of the file nor on other entries. Drains, cookies and stored
 * totals refer to these names, so the rules that make them must not change. */
void config_expand_short_forms(struct config_reader *r, config_setting_t *root);

/* Reports a short form that could not be expanded. */
void config_refuse_short_form(struct config_reader *r, const config_setting_t *s, void *to);

/* A table row for a key that the expansion removes. */
#define CONFIG_KEY_SHORT(key)                                                                      \
	{                                                                                          \
		.name = (key), .type = CONFIG_OWN, .read = config_refuse_short_form                \
	}

#endif
