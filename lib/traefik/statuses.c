/* Translates the middleware that act on the status of a response: `errors` and `retry`. */
#include "traefik/internal.h"

#include <stdlib.h>

enum { REWRITES_MAX = 31 }; /* `error_pages` has at most 32 entries */

/* --- sets of statuses --- */

static bool has(const struct traefik_statuses *set, int index)
{
	return index < TRAEFIK_ERRORS && (set->bits[index / 8] >> index % 8 & 1);
}

/* Adds the error statuses of "404" or "500-599". Returns false if the text is anything else. */
static bool add_range(struct traefik_statuses *set, const char *text)
{
	char *end;
	long from = strtol(text, &end, 10), to = *end == '-' ? strtol(end + 1, &end, 10) : from;

	if (*end || from < TRAEFIK_FIRST_ERROR || from > to)
		return false;
	for (long i = from - TRAEFIK_FIRST_ERROR;
		i <= to - TRAEFIK_FIRST_ERROR && i < TRAEFIK_ERRORS; i++)
		set->bits[i / 8] |= (uint8_t)(1 << i % 8);
	return true;
}

static struct traefik_statuses read_statuses(struct traefik_object *o, const char *key)
{
	struct traefik_list ranges = traefik_list(o, key);
	struct traefik_statuses set = {0};

	for (size_t i = 0; i < ranges.n; i++)
		if (!add_range(&set, ranges.items[i]))
			traefik_fail(
				o, key, "only statuses and ranges from 400 to 599 are supported");
	return set;
}

struct traefik_list traefik_status_ranges(struct arena *a, const struct traefik_statuses *set)
{
	struct traefik_list ranges = {0};

	for (int i = 0; i < TRAEFIK_ERRORS; i++) {
		int from = TRAEFIK_FIRST_ERROR + i, to = from;

		if (!has(set, i))
			continue;
		for (; has(set, i + 1); i++)
			to++;
		traefik_append(a, &ranges,
			from == to ? arena_printf(a, "%d", from)
				   : arena_printf(a, "%d-%d", from, to));
	}
	return ranges;
}

int traefik_status(struct traefik_object *o, const char *key)
{
	int64_t status = traefik_number(o, key, 0);

	if (status == 0 || (status >= 200 && status <= 599 && status != 204 && status != 304))
		return (int)status;
	traefik_reject(o, key, "a status from 200 to 599, except 204 and 304");
	return 0;
}

/* --- errors --- */

static const char *replace_all(struct arena *a, const char *text, const char *old, const char *by)
{
	struct traefik_list parts = {0};

	for (const char *at; (at = strstr(text, old)); text = at + strlen(old))
		traefik_append(a, &parts, arena_printf(a, "%.*s", (int)(at - text), text));
	traefik_append(a, &parts, text);
	return traefik_join(a, parts, by);
}

/* Returns an entry of `error_pages`. `status` is the one to send, or 0 for the original. */
static const char *page(
	struct traefik_object *o, const char *backend, struct traefik_list ranges, int status)
{
	const char *path = traefik_string(o, "query");
	struct arena *a = o->arena;

	/* Traefik's {status} is the rewritten status, and aegislb's is the original one. */
	if (status)
		path = replace_all(a, path, "{status}", arena_printf(a, "%d", status));
	path = replace_all(a, path, "{originalStatus}", "{status}");
	path = replace_all(a, path, "{url}", "{url|urlencode}");
	return arena_printf(a, "{ statuses = %s; backend = %s; path = %s; %s}",
		traefik_quote_list(a, ranges), traefik_quote(a, backend),
		traefik_quote(a, arena_printf(a, "/%s", path + (path[0] == '/'))),
		status ? arena_printf(a, "status = %d; ", status) : "");
}

/* Adds the page for one of the statusRewrites, which applies only to statuses that `status` lists. */
static void add_rewrite(struct traefik_object *o, const char *backend, const char *range,
	struct traefik_list *pages)
{
	const char *key = arena_printf(o->arena, "statusRewrites.%s", range);
	struct traefik_statuses caught = read_statuses(o, "status"), rewritten = {0};
	int status = traefik_status(o, key);
	struct traefik_list ranges;

	if (!add_range(&rewritten, range))
		traefik_fail(o, key, "only statuses and ranges from 400 to 599 are supported");
	for (size_t i = 0; i < COUNT(caught.bits); i++)
		rewritten.bits[i] &= caught.bits[i];
	ranges = traefik_status_ranges(o->arena, &rewritten);
	if (ranges.n > 0)
		traefik_append(o->arena, pages, page(o, backend, ranges, status));
}

const char *traefik_errors(struct traefik_object *o, const struct traefik_context *context)
{
	const char *service = traefik_string(o, "service"), *range, *value;
	const char *backend =
		context->backend_of ? context->backend_of(context->arg, service) : NULL;
	struct traefik_list ranges = traefik_list(o, "status"), pages = {0};

	if (!backend) {
		traefik_reject(o, "service", "an available service that passes the Host header");
		return "";
	}
	if (ranges.n == 0)
		traefik_reject(o, "status", "a value");
	for (size_t at = 0, n = 0; (range = traefik_entry(o, "statusrewrites", &at, &value)); n++) {
		if (n < REWRITES_MAX)
			add_rewrite(o, backend, range, &pages);
		else
			traefik_fail(o, "statusRewrites", "expected at most 31 entries");
	}
	/* The first matching page applies, so this one gets the statuses without a rewrite. */
	traefik_append(o->arena, &pages, page(o, backend, ranges, 0));
	return arena_printf(
		o->arena, "error_pages = ( %s ); ", traefik_join(o->arena, pages, ", "));
}

/* --- retry --- */

struct traefik_retry traefik_retry(struct traefik_object *o)
{
	struct traefik_retry retry = {.attempts = count_of(o, "retry.attempts", 0)};
	struct traefik_statuses statuses = read_statuses(o, "retry.status");

	if (retry.attempts > 1)
		retry.statuses = statuses;
	traefik_differs(o, "retry.initialinterval", "retries are not delayed");
	traefik_differs(
		o, "retry.maxrequestbodybytes", "not supported; the retry buffer has a fixed size");
	if (traefik_ms(o, "retry.timeout", 0) > 0)
		traefik_differs(o, "retry.timeout", "not supported; only the attempts are limited");
	if (traefik_flag(o, "retry.disableretryonnetworkerror", false))
		traefik_differs(o, "retry.disableretryonnetworkerror",
			"not supported; a failed connect is always retried");
	if (traefik_flag(o, "retry.retrynonidempotentmethod", false))
		traefik_differs(o, "retry.retrynonidempotentmethod",
			"not supported; a POST is never sent twice");
	return retry;
}

void traefik_retry_merge(struct traefik_retry *into, const struct traefik_retry *from)
{
	if (from->attempts > into->attempts)
		into->attempts = from->attempts;
	for (size_t i = 0; i < COUNT(from->statuses.bits); i++)
		into->statuses.bits[i] |= from->statuses.bits[i];
}
