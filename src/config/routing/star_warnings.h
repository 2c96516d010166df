/* Warns about the stars in a route's paths that match only a star, and shows what to write instead. */
#ifndef CONFIG_ROUTING_STAR_WARNINGS_H
#define CONFIG_ROUTING_STAR_WARNINGS_H

#include "config/reader/reader.h"

/* Warns about the stars of the route at `s`. `skips_path` leaves out its key `path`. */
void config_warn_other_stars(struct config_reader *r, const config_setting_t *s, bool skips_path);

#endif
