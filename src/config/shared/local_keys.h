/* The keys that only a node's own file can set, such as `user` and `cluster`. A shared file may repeat
 * their values, so that a file from a single machine can be applied as it is. */
#ifndef CONFIG_SHARED_LOCAL_KEYS_H
#define CONFIG_SHARED_LOCAL_KEYS_H

#include "config/reader/reader.h"

/* Removes these keys from the group CONFIG_SHARED_GROUP of `root`, so that they never take effect. A value
 * that differs from the node's own is an error if `is_new`, and else a warning. Returns false after an error. */
bool config_shared_drop_local_keys(struct config_reader *r, config_setting_t *root, bool is_new);

/* Sets account_user and account_group of r->config. A reload copies them, because it cannot use NSS. */
void config_shared_find_account(struct config_reader *r);

#endif
