/* Expands `sites` into the routes of an HTTPS listener, and of a plain one that redirects to it. */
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

/* Advice and its example, for a file that has `discovery` and no listener. */
#define SITES_FOR_CONTAINERS "even an empty list of sites opens ports 443 and 80 for the containers"
#define SITES_EMPTY "sites = ();"

/* `sites` must be a list. */
void config_expand_sites(struct config_reader *r, config_setting_t *sites);

/* These two look at the parsed tree, before it is read. */

/* Returns a host of a site or route, or NULL past the end. */
config_setting_t *sites_host_at(const config_setting_t *route, unsigned i);

/* Tests for mode = "http" without `tls`. */
bool sites_listener_is_plain(struct config_reader *r, const config_setting_t *listener);

/* Tests whether a route was written as an entry of `sites`. */
bool config_is_site(struct config_reader *r, const config_setting_t *route);

/* Makes --print-config print an empty `sites` if the file has that key. Call it once, while `root` is read. */
void config_print_empty_sites(struct config_reader *r, const config_setting_t *root);

#endif
