/* The short form `{ Name = "value"; }` of request_set and response_set. */
#ifndef CONFIG_FORMS_HEADERS_H
#define CONFIG_FORMS_HEADERS_H

#include "config/reader/keys.h"

/* Expands the `headers` of a route, a listener or a named middleware, which must not move afterwards. A site
 * comes before the entries of its `paths`. */
void config_expand_headers(struct config_reader *r, const config_setting_t *owner);

/* Returns the setting `Name = "value"` as it was written if `value` comes from one, and else NULL. */
const config_setting_t *config_short_header(const config_setting_t *value);

#endif
