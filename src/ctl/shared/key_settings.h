/* Reads the settings about keys from a node's configuration file and the files that it includes. It needs no
 * access to other files and accepts any text, so it works for every user and after a faulty edit. */
#ifndef CTL_SHARED_KEY_SETTINGS_H
#define CTL_SHARED_KEY_SETTINGS_H

#include "ctl/cluster/admin_list.h"

#include <linux/limits.h>

struct key_settings {
	char keys[PATH_MAX], tls_keys[PATH_MAX]; /* "": not set */
	struct admin_list admins;
};

typedef bool key_settings_accept_fn(void *arg, const char *path);

/* Reads the file at an absolute path, and skips every file that `accept` refuses. Keeps the paths that
 * `settings` already has, unless the file sets them. Returns whether it lists admin keys. */
bool key_settings_read(
	const char *path, key_settings_accept_fn *accept, void *arg, struct key_settings *settings);

#endif
