#include "config-build.h"

#include "config/shared/fallback.h"

#include <stdio.h>
#include <stdlib.h>

bool config_errors_need_revision(const struct config_report *report)
{
	return report->has_undefined && !report->has_unknown_key;
}

void config_report_forgive(
	struct config_report *failed, struct config_report *next, const char *effect)
{
	char **all =
		reallocarray(next->warnings, next->n_warnings + failed->n_errors, sizeof(*all));

	if (all)
		next->warnings = all;
	for (size_t i = 0; all && i < failed->n_errors; i++)
		if (asprintf(&all[next->n_warnings], "%s; %s", failed->errors[i], effect) >= 0)
			next->n_warnings++;
	config_report_release(failed);
	*failed = *next;
}
