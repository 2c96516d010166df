/* The settings that a configuration file amounts to, as `aegislb --print-config` reports them: with its
 * includes, revision and defaults, and with absolute paths. The functions print their errors. */
#ifndef CTL_CLUSTER_EFFECTIVE_H
#define CTL_CLUSTER_EFFECTIVE_H

#include "base/arena.h"

struct effective_setting {
	const char *path;  /* such as "listeners[0].bind[1]" */
	const char *key;   /* such as "bind" */
	const char *value; /* without quotes and variables; secrets are masked */
	bool is_default;
};

struct effective {
	const char *text;	       /* as the daemon printed it */
	struct effective_setting *all; /* sorted by path */
	size_t n;
};

/* Adds the variables of the systemd unit's file DIR/default/aegislb to the environment, if it exists. */
void effective_use_environment(const char *dir);

/* Has the daemon check and load `file`, and keeps the result in the arena. */
bool effective_load(struct arena *a, const char *file, struct effective *ret);

/* Does the same, but prints nothing about a file that does not load. */
bool effective_try(struct arena *a, const char *file, struct effective *ret);

/* Returns the value with this path, or NULL. */
const char *effective_find(const struct effective *e, const char *path);

/* Returns the path of a setting outside `cluster` that only one of them sets, or that differs, or else
 * NULL. */
const char *effective_difference(const struct effective *a, const struct effective *b);

#endif
