/* Warns about the stars in a route's paths that match only a star, and shows what to write instead. */
#ifndef CONFIG_ROUTING_STAR_WARNINGS_H
#define CONFIG_ROUTING_STAR_WARNINGS_H

#include "config/reader/reader.h"
#include "config/routing/rivals.h"

/* Why the star that ends a route's path stays literal. */
struct literal_star {
	enum {
		STAR_IS_WILDCARD, /* it does not */
		STAR_IS_EXACT,
		STAR_DUPLICATES, /* `other` has the path already */
		STAR_SKIPS_RULE, /* the route would take requests from the `rule` of `other` */
		STAR_LACKS_RULE, /* the route could be a way around the `rule` of `other` */
		STAR_LACKS_LISTENER_RULE, /* or around that of its listener */
		STAR_MAY_SKIP_LABELS,
		STAR_BREAKS_SITE, /* the site's `paths` would have an error */
	} reason;
	const struct config_route *other;
	enum rival_rule rule;
};

/* Warns about the final star in the `path` of the route at `s`. */
void config_warn_literal_star(
	struct config_reader *r, const config_setting_t *s, struct literal_star why);

/* Warns about the other stars of the route at `s`. `skips_path` leaves out its key `path`. */
void config_warn_other_stars(struct config_reader *r, const config_setting_t *s, bool skips_path);

#endif
