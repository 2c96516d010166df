/* Edits a parsed file, and keeps the places that messages refer to. */
#ifndef CONFIG_READER_TREE_H
#define CONFIG_READER_TREE_H

#include "config/reader/keys.h"

/* Returns NULL past the end, and if `list` is no list. */
config_setting_t *tree_element(const config_setting_t *list, unsigned i);

/* Turns a setting into a list of its value, or with `key` into a group. */
void tree_enclose(struct config_reader *r, config_setting_t *s, const char *key);

/* Does the same if the setting exists and is a single value. */
void tree_wrap(struct config_reader *r, config_setting_t *s, const char *key);

/* Replaces a single value with an empty group. */
void tree_make_group(config_setting_t *s);

/* Messages about an added key name its group, because the file does not have the key. */
void tree_set_default(
	struct config_reader *r, config_setting_t *group, const char *key, const char *text);

/* Appends a group to the list `key`, and creates the list if necessary. Messages about the group
 * point to `origin`. Returns NULL if `key` is something else than a list. */
config_setting_t *tree_append(struct config_reader *r, config_setting_t *parent, const char *key,
	const config_setting_t *origin);

/* Inserts a group at index `at` of a list. Messages about the group point to `origin`. */
config_setting_t *tree_insert(struct config_reader *r, config_setting_t *list, unsigned at,
	const config_setting_t *origin);

/* Adds a copy of `s` to a group or list. Messages point to the original, and only that is printed. */
void tree_copy(struct config_reader *r, const config_setting_t *s, config_setting_t *to);

/* Moves a member of a group to the group `to`. */
void tree_move(struct config_reader *r, config_setting_t *s, config_setting_t *to);

/* Gives a member of a group the name `key`, which must be new in that group. Frees `s`. */
void tree_rename(struct config_reader *r, config_setting_t *s, const char *key);

/* Returns a value or the first element of a list as a string, or "". */
const char *tree_first(struct config_reader *r, const config_setting_t *s);

#endif
