/* Lists the paths that the access rules of each host name, so that a request can be tested for their other
 * spellings (runtime/access/added.h). */
#ifndef CONFIG_ACCESS_PROTECTED_PATHS_H
#define CONFIG_ACCESS_PROTECTED_PATHS_H

#include "config/config.h"

struct protected_path {
	const struct protected_path *next;
	struct span path;
	bool is_pattern; /* it is the literal start of a regular expression */
};

/* Returns a list for each of l->hosts, and sets `may_get_rules` in the routes that need the test. l->access must
 * have its `rewrites`. */
const struct protected_path *const *protected_paths_new(
	struct arena *arena, struct arena *scratch, const struct config_listener *l);

#endif
