/* Finds the hosts that a new configuration removes, or protects less than the running one
 * (doc/internals/shared-configuration.md#warnings-about-lost-protection). Thread-safe. */
#ifndef CONFIG_ACCESS_REMOVED_RULES_H
#define CONFIG_ACCESS_REMOVED_RULES_H

#include "config/config.h"
#include "rollout/loss_text.h"

/* A sentence such as "example.org/admin loses authentication". */
struct loss {
	const struct loss *next;
	const char *text;
};

/* Lists each loss once, in `arena`. It can take a large part of a second, so the control thread must not call it. */
const struct loss *removed_rules_find(const struct config *old, const struct config *next,
	struct arena *arena, struct arena *scratch);

#endif
