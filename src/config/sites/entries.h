/* How the entries of one site's `paths` relate to each other, once they have been read. */
#ifndef CONFIG_SITES_ENTRIES_H
#define CONFIG_SITES_ENTRIES_H

#include "config/config.h"
#include "config/reader/keys.h"

/* A site and its entries. */
struct site {
	struct config_reader *reader;
	const struct config_listener *listener;
	const config_setting_t *list;
	struct config_route *routes; /* the site's own comes first */
	size_t at, n;		     /* their place in `list` */
};

static inline const config_setting_t *site_setting(const struct site *s, size_t i)
{
	return config_element(s->list, s->at + i);
}

/* Tests whether entry i has a key that is not a copy of the site's. */
bool site_entry_sets(const struct site *s, size_t i, const char *key);

/* Tests whether the path of `outer` covers that of `entry`. */
bool site_is_within(const struct config_route *entry, const struct config_route *outer);

/* Returns the narrowest entry that all requests of entry i match too, or 0 for the site. */
size_t site_entry_above(const struct site *s, size_t i);

/* Reports the entries that cannot work, or do not do what they appear to. */
void site_check_entries(const struct site *s);

#endif
