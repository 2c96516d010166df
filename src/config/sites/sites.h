/* Expands `sites` into the routes of an HTTPS listener, and a redirect on port 80. */
#ifndef CONFIG_SITES_SITES_H
#define CONFIG_SITES_SITES_H

#include "config/reader/keys.h"

#define SITES_LISTENER "https"

/* `sites` must be a list. */
void config_expand_sites(struct config_reader *r, config_setting_t *sites);

#endif
