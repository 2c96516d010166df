/* The parts of config/advice/advice.h that have files of their own. `s` is the setting that a struct was read from. */
#ifndef CONFIG_ADVICE_PARTS_H
#define CONFIG_ADVICE_PARTS_H

#include "config/config.h"
#include "config/reader/keys.h"

/* Warns about placeholders in the `headers` of a route, a listener or a named middleware. */
void advise_headers(struct config_reader *r, const config_setting_t *s);

/* Warns about placeholders in the fixed paths of `redirect` and `rewrite`, in the same places. */
void advise_placeholders(struct config_reader *r, const config_setting_t *s);

/* Warns if `deny` of a route, a listener or a named middleware defeats its `allow`. */
void advise_access_lists(struct config_reader *r, const config_setting_t *s);

/* Warns about networks such as 172.0.0.0/8 in all lists that grant access, at any depth below `s`. */
void advise_wide_networks(struct config_reader *r, const config_setting_t *s);

/* Warns if an HTTP route redirects to a URL that comes back to it. */
void advise_redirect(struct config_reader *r, const config_setting_t *s,
	const struct config_listener *l, const struct config_route *route);

/* Warns about `tls = false` on an HTTPS site, and about `hsts` on a plain route. */
void advise_plain_http(struct config_reader *r, const config_setting_t *s,
	const struct config_listener *l, const struct config_route *route);

#endif
