/* The sites whose hosts start with http://, which become routes of the listener on port 80. */
#ifndef CONFIG_SITES_PLAIN_H
#define CONFIG_SITES_PLAIN_H

#include "config/reader/keys.h"

/* Tests whether any host of an entry of `sites` has that scheme. */
bool config_site_is_plain(const config_setting_t *site);

/* Moves such a site to the routes of `listener`, and removes the scheme from its hosts. */
void config_expand_plain_site(
	struct config_reader *r, config_setting_t *site, config_setting_t *listener);

#endif
