#include "config-build.h"

#include "config/shared/fallback.h"

#include "config/shared/source.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static bool any_error_has(const struct config_report *report, const char *const *phrases)
{
	for (size_t i = 0; i < report->n_errors; i++)
		for (const char *const *p = phrases; *p; p++)
			if (strstr(report->errors[i], *p))
				return true;
	return false;
}

bool config_errors_need_revision(const struct config_report *report)
{
	static const char *const references[] = {": missing; expected", "the name of a backend",
		"the name of a listener", "the name of a middleware", "top-level middleware list",
		"needs a top-level group", "Redis is not configured", "the default mode is",
		"needs the HTTP status server", NULL};
	static const char *const typos[] = {": unknown key", NULL};

	return any_error_has(report, references) && !any_error_has(report, typos);
}

static bool is_in_revision(const char *error)
{
	const char *end = strstr(error, ": "), *mark = strstr(error, CONFIG_SHARED_FILE_MARK);

	return end && ((mark && mark < end) || text_starts(end + 2, CONFIG_SHARED_REVISION_ERROR));
}

const char *config_error_in_revision(const struct config_report *report)
{
	for (size_t i = 0; i < report->n_errors && i < CONFIG_MESSAGES_MAX; i++)
		if (is_in_revision(report->errors[i]))
			return report->errors[i];
	return NULL;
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
