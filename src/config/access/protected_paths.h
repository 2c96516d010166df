/* Lists the paths that the access rules of each host name, so that a request can be tested for their other
 * spellings (runtime/access/spellings.h). */
#ifndef CONFIG_ACCESS_PROTECTED_PATHS_H
#define CONFIG_ACCESS_PROTECTED_PATHS_H

#include "config/config.h"
#include "config/reader/index.h"

struct protected_path {
	const struct protected_path *next;
	struct span path;
	bool is_pattern; /* it is the literal start of a regular expression */
};

struct protected_paths {
	struct config_index index; /* (host, http_spellings_key()) -> struct protected_path ** */
	uint64_t *key_lengths;	   /* by host; bit N: a key has N bytes */
};

/* Returns the path that a condition on the path names, or the literal start of its regular expression. */
struct span protected_path_of(const struct config_condition *c);

/* Also sets `may_get_rules` and `may_keep_routers` in the routes. l->access must have its `rewrites`. */
const struct protected_paths *protected_paths_new(
	struct arena *arena, struct arena *scratch, const struct config_listener *l);

#endif
