/* Reads what an accepted revision may contain, although files and new revisions may not. A revision
 * is signed, so a node cannot rewrite it, and a node that rejects it starts without its sites. */
#ifndef CONFIG_SHARED_MIGRATE_H
#define CONFIG_SHARED_MIGRATE_H

#include "config/reader/reader.h"

/* Gives the renamed keys in the group CONFIG_SHARED_GROUP of `root` their current names. */
void config_migrate_keys(struct config_reader *r, const config_setting_t *root);

/* Returns a users file in UTF-16 as UTF-8, in r->scratch. Returns any other file as it is. */
struct span config_migrate_users(struct config_reader *r, struct span file);

#endif
