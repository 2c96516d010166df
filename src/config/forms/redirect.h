/* The short form `redirect = "URL"`. */
#ifndef CONFIG_FORMS_REDIRECT_H
#define CONFIG_FORMS_REDIRECT_H

#include "config/reader/keys.h"

/* Turns a route's URL or path into the group with scheme, host and path. `s` may be NULL. Any other string
 * stays, for the schema to report with the function below. */
void config_expand_redirect(struct config_reader *r, config_setting_t *s);

/* Reports a string that could not be expanded, with what to write instead. */
void config_refuse_redirect_url(struct config_reader *r, const config_setting_t *s);

/* Returns a line with the group that a wrong `redirect` was meant to be. `status` is a setting with the
 * status that stands beside it, or NULL. The line lives in r->scratch. */
const char *config_redirect_line(
	struct config_reader *r, const config_setting_t *redirect, const config_setting_t *status);

#endif
