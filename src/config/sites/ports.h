/* Explains the mistakes that come from not knowing which listeners `sites` stands for: a port or a URL
 * in `host`, `bind` outside a listener, and another listener on one of their ports. */
#ifndef CONFIG_SITES_PORTS_H
#define CONFIG_SITES_PORTS_H

#include "config/reader/placement.h"

/* `s` is an invalid `host` of an HTTP route. Reports it and returns true if it has a scheme, a port, a
 * path or several names, or if it is "*". */
bool config_refuse_url_as_host(struct config_reader *r, const config_setting_t *s);

/* Places the addresses of `s`, a `bind` that is on no listener, on the listeners of the sites. `name` is that
 * of the listener which serves them. */
struct config_placement config_place_bind(
	struct config_reader *r, const config_setting_t *s, const char *name);

/* The settings `own` and `other` bind the same port. Reports `own` and returns true if it belongs to a
 * listener, and `other` is a default of `sites`. */
bool config_refuse_port_of_sites(struct config_reader *r, const config_setting_t *own,
	const config_setting_t *other, unsigned port);

#endif
