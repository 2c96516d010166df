/* Expands `sites` into the routes of an HTTPS listener, and a redirect on port 80. */
#ifndef CONFIG_SITES_SITES_H
#define CONFIG_SITES_SITES_H

#include "config/reader/keys.h"

#define SITES_LISTENER "https"
#define SITES_PLAIN_LISTENER "http"

/* Returns Traefik's usual name for a listener of `sites`, or NULL for any other name. */
static inline const char *sites_listener_alias(const char *name)
{
	return text_eq(name, SITES_LISTENER)	     ? "websecure"
	       : text_eq(name, SITES_PLAIN_LISTENER) ? "web"
						     : NULL;
}

/* `sites` must be a list. */
void config_expand_sites(struct config_reader *r, config_setting_t *sites);

/* Tests whether a route was written as an entry of `sites`. */
bool config_is_site(struct config_reader *r, const config_setting_t *route);

/* Makes --print-config print an empty `sites` if the file has that key. Call it once, while `root` is read. */
void config_print_empty_sites(struct config_reader *r, const config_setting_t *root);

#endif
