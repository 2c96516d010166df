/* Refuses changes that a reload or a hot upgrade cannot apply, as the schema's `applied_by` flags
 * state them. */
#ifndef CONFIG_RESTART_H
#define CONFIG_RESTART_H

#include "config/config.h"
#include "config/reader/keys.h"

#include <jansson.h>

/* Returns the value in `group` of a key with an `applied_by` flag, or NULL if it is not set. */
const char *config_value_of(
	const struct config_key *k, const void *group, char buf[CONFIG_SHOW_MAX]);

/* Reports each setting that differs between r->config and r->running and cannot be reloaded. */
void config_check_reload(struct config_reader *r, const config_setting_t *root);

/* Returns the top-level keys that only a restart applies, as members for the upgrade's "hello".
 * Groups that are off are left out. Returns NULL on failure. */
json_t *config_restart_settings(const struct config *config);

/* Compares those keys with the new process's "hello". Returns false, with `why`, if one differs. */
bool config_check_upgrade(
	const struct config *running, const json_t *hello, char *why, size_t why_size);

#endif
