/* Edits a parsed file, and keeps the places that messages refer to. */
#ifndef CONFIG_READER_TREE_H
#define CONFIG_READER_TREE_H

#include "config/reader/keys.h"

/* Returns NULL past the end, and if `list` is no list. */
config_setting_t *tree_element(const config_setting_t *list, unsigned i);

/* Turns a single value into a list of that value, or with `key` into a group. */
void tree_wrap(struct config_reader *r, config_setting_t *s, const char *key);

/* Messages about an added key name its group, because the file does not have the key. */
void tree_set_default(
	struct config_reader *r, config_setting_t *group, const char *key, const char *text);

/* Appends a group to the list `key`, and creates the list if necessary. Messages about the group
 * point to `origin`. Returns NULL if `key` is something else than a list. */
config_setting_t *tree_append(struct config_reader *r, config_setting_t *parent, const char *key,
	const config_setting_t *origin);

/* Moves a member of a group to the group `to`. */
void tree_move(struct config_reader *r, config_setting_t *s, config_setting_t *to);

/* Returns a value or the first element of a list as a string, or "". */
const char *tree_first(struct config_reader *r, const config_setting_t *s);

#endif
