/* Finds the hosts that a new configuration removes, or protects less than the running one
 * (doc/reference/shared-configuration.md#hosts-that-go-or-lose-a-guard). Thread-safe. */
#ifndef CONFIG_PROTECTION_LOSSES_H
#define CONFIG_PROTECTION_LOSSES_H

#include "config/config.h"

/* Gets a sentence such as "example.org/admin loses authentication". It is valid only during the call. */
typedef void losses_cb(void *arg, const char *text);

/* Reports each loss once. Returns false if out of memory. */
bool losses_find(const struct config *old, const struct config *next, losses_cb *report, void *arg);

#endif
