/* Collects the errors of one entry of the discovered text. */
#include "config/discovered/internal.h"

#include <string.h>

bool discovered_begin(struct adding *a, const config_setting_t *s)
{
	a->own.errors = &a->trial;
	return config_setting_is_group(s) || !config_refuse_discovered(&a->own, s);
}

/* Skips "FILE:LINE: ", or the path of a setting. */
static const char *after_colon(const char *message)
{
	const char *colon = strstr(message, ": ");

	return colon ? colon + 2 : message;
}

const char *discovered_end(struct adding *a, const config_setting_t *s)
{
	const char *name = string_of(config_member(s, "name")), *why;
	struct config_report report;
	char first[512] = "";

	a->own.errors = a->errors;
	a->first_error_at = a->trial.first_error_at;
	config_errors_report(&a->trial, &report);
	if (!report.warnings) { /* only an out-of-memory report lacks the array */
		config_errors_out_of_memory(a->errors);
		return "out of memory";
	}
	for (size_t i = 0; !a->is_quiet && i < report.n_errors + report.n_warnings; i++)
		config_errors_add(a->errors, CONFIG_WARNING_UNLISTED, config_place_of(&a->own, s),
			"%s",
			after_colon(i < report.n_errors ? report.errors[i]
							: report.warnings[i - report.n_errors]));
	if (report.n_errors > 0)
		snprintf(first, sizeof(first), "%.500s", after_colon(report.errors[0]));
	config_report_release(&report);
	if (!first[0])
		return NULL;
	why = arena_strdup(a->own.arena, first);
	if (name[0] && config_setting_parent(config_setting_parent(s)) == a->known) {
		config_index_add(&a->rejected, 0, span_str(name), a->n_reasons);
		a->reasons[a->n_reasons++] =
			arena_printf(a->own.arena, "%s: %s", name, after_colon(why));
	}
	return why;
}
