/* Puts into words where a key belongs, as seen from a setting, and makes the line to write there. */
#ifndef CONFIG_READER_PLACEMENT_H
#define CONFIG_READER_PLACEMENT_H

#include "config/reader/reader.h"
#include "config/reader/written.h"

/* The strings live in r->scratch. */
struct config_placement {
	const char *where; /* as in " on the site itself"; "" for the setting's own group */
	const char *example;
};

/* `way` starts at the group that holds `s`. If it leads nowhere, and a site takes the key, its `outer` and
 * `downs` become those on a site. */
struct config_placement config_placement(
	struct config_reader *r, const config_setting_t *s, struct config_way *way);

/* Reports an error at `s` that the key with the full path `path` cures, and ends it with that key's
 * example. If the key belongs in another group, the message says so. */
void config_error_needs(struct config_reader *r, enum config_severity severity,
	const config_setting_t *s, const char *path, const char *text);

/* Places `line`, the settings of a listener, on the listener `name` of `sites`. */
struct config_placement config_place_on_sites_listener(
	struct config_reader *r, const config_setting_t *s, const char *name, const char *line);

#endif
