/* Decides when a node with `shared` may run with less than its whole configuration. It must be
 * running to receive the revision that completes or repairs it. */
#ifndef CONFIG_SHARED_FALLBACK_H
#define CONFIG_SHARED_FALLBACK_H

#include "config/reader/errors.h"

/* Returns whether the errors of a local file look like references to a revision that is missing. */
bool config_errors_need_revision(const struct config_report *report);

/* Replaces the report of a failed load with `next`, that of a second load which succeeded. The errors
 * become warnings, each followed by `effect`. */
void config_report_forgive(
	struct config_report *failed, struct config_report *next, const char *effect);

#endif
