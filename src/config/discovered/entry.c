/* Checks one entry of the discovered text and collects its errors. */
#include "config/discovered/internal.h"

#include <string.h>

/* The unprivileged user writes the text and root reads it at the next start. Only the keys that
 * discovery writes are accepted, and none of them names a file. */
static const char format_1[] = " name servers address host path exact backend respond status ";
static const char format_2[] =
	" acme add_prefix address all allow any auth backend balance burst by client compress "
	"cookie "
	"copy_cookies copy_headers cors credentials entries error_pages exact expect expect_reply "
	"expose_headers fall forward forward_auth header headers health host host_regex "
	"in_flight interval match max_age max_body method methods middleware min_length name not "
	"on_all_down "
	"origin_regex origins path path_exact path_prefix path_regex per port priority protocol "
	"proxy_protocol query rate_limit realm redirect_regex regex replacement request_headers "
	"request_remove request_set requests respond response_remove response_set retries "
	"rewrite rise same_site send server_name servers status statuses sticky strip_prefix "
	"strip_prefix_regex "
	"timeout tls type types url user_header value verify weight ";

static bool has_only(const config_setting_t *s, const char *keys)
{
	for (unsigned i = 0; i < length_of(s); i++) {
		const config_setting_t *child = config_setting_get_elem(s, i);
		const char *name = config_setting_name(child);
		char word[72];

		snprintf(word, sizeof(word), " %.64s ", name ? name : "name");
		if (!strstr(keys, word) || !has_only(child, keys))
			return false;
	}
	return !strchr(string_of(member(s, "address")), '/'); /* a UNIX socket */
}

bool discovered_begin(struct adding *a, const config_setting_t *s)
{
	a->own.errors = &a->trial;
	if (config_setting_is_group(s) && has_only(s, a->is_format_1 ? format_1 : format_2))
		return true;
	config_error(&a->own, s, "skipped: discovery does not write such entries");
	return false;
}

/* Skips "FILE:LINE: ", or the path of a setting. */
static const char *after_colon(const char *message)
{
	const char *colon = strstr(message, ": ");

	return colon ? colon + 2 : message;
}

const char *discovered_end(struct adding *a, const config_setting_t *s)
{
	const char *name = string_of(member(s, "name")), *why;
	struct config_report report;
	char first[512] = "";

	a->own.errors = a->errors;
	config_errors_report(&a->trial, &report);
	if (!report.warnings) { /* only an out-of-memory report lacks the array */
		config_errors_out_of_memory(a->errors);
		return "out of memory";
	}
	for (size_t i = 0; i < report.n_errors + report.n_warnings; i++)
		config_errors_add(a->errors, CONFIG_WARNING, config_place_of(&a->own, s), "%s",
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
