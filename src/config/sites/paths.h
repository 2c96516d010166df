/* Expands each entry of `paths` into a route that follows its site's route, with copies of the keys that
 * it inherits. Middleware is inherited after reading (config/sites/inherit.h), because copies in the tree
 * would each get their own counters and load their own files. */
#ifndef CONFIG_SITES_PATHS_H
#define CONFIG_SITES_PATHS_H

#include "config/reader/keys.h"

/* Expands the `paths` in an HTTP listener's list, which may be NULL. The routes must still have their
 * `servers`. */
void config_expand_paths(struct config_reader *r, config_setting_t *routes);

/* Gives an entry without an action its site's, which must have been expanded. For an entry with its own
 * servers, appends `id` to the name of an inherited cookie. */
void config_paths_complete_action(struct config_reader *r, config_setting_t *entry, uint32_t id);

/* Reports a `paths` that is no list. */
config_read_fn config_read_paths;

#endif
