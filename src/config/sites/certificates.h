/* The `certificates` of a site. Each element becomes an entry of the listener's tls.certificates,
 * with the site's hosts. */
#ifndef CONFIG_SITES_CERTIFICATES_H
#define CONFIG_SITES_CERTIFICATES_H

#include "config/config.h"
#include "config/reader/reader.h"

/* Expands the key, if `site` has it. `route` has the site's other keys, and `tls` is a group. */
void config_expand_site_certificates(struct config_reader *r, const config_setting_t *site,
	const config_setting_t *route, config_setting_t *tls);

/* Warns if the route at `s` is a site whose client certificate seems to be meant for its visitors. */
void config_advise_site_tls(
	struct config_reader *r, const config_setting_t *s, const struct config_route *route);

#endif
