/* Relates a setting to the file as its author wrote it, before the short forms were expanded, and to the
 * configuration reference. */
#ifndef CONFIG_READER_WRITTEN_H
#define CONFIG_READER_WRITTEN_H

#include "keydoc/keydoc.h"

#include <libconfig.h>

enum { CONFIG_PATH_TEXT_SIZE = 256, CONFIG_KEYS_DEPTH = 16 };

/* The keys that lead from the top level to a setting. They end before a key that the reference lacks. */
struct config_key_path {
	const struct keydoc *keys[CONFIG_KEYS_DEPTH];
	size_t n;
};

/* Formats the place of a setting, as in "listeners[0].timeouts.hello". The result points into buf. */
const char *config_path_text(const config_setting_t *s, char buf[CONFIG_PATH_TEXT_SIZE]);

/* For an element of a list, the last key is that of the list. */
struct config_key_path config_key_path(const config_setting_t *s);

/* Returns the key `ups` levels above the last one, or NULL for the top level. */
static inline const struct keydoc *config_key_above(const struct config_key_path *p, size_t ups)
{
	return ups < p->n ? p->keys[p->n - 1 - ups] : NULL;
}

/* How a key is reached from a group: `ups` groups outwards, and from there through `outer`. */
struct config_way {
	const struct keydoc *key, *outer;
	size_t ups, downs; /* `downs` counts the groups from `outer` to `key` */
	bool is_found; /* false: no enclosing group takes the key, and `outer` is its outermost */
};

/* Finds the shortest way to `key` from the last group of `from`. It enters no other site, route,
 * listener or backend. */
struct config_way config_way_to(const struct config_key_path *from, const struct keydoc *key);

#endif
