/* Merges a site's `headers` into those of an entry of its `paths`, name by name. */
#ifndef CONFIG_SITES_HEADERS_H
#define CONFIG_SITES_HEADERS_H

#include "config/middleware/settings.h"
#include "config/sites/entries.h"

/* Completes `h`, the headers of entry i as they were read. A list that the entry lacks is then a copy of the site's. */
void site_merge_headers(const struct site *s, size_t i, struct config_headers *h);

#endif
