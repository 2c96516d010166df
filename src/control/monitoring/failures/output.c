/* Formats the list of failures as text and as JSON. */
#include "control/monitoring/failures/failures.h"

#include "control/core/json.h"
#include "control/monitoring/failures/advice.h"

#include <inttypes.h>
#include <stdlib.h>

enum { SHOWN_MAX = 1000 };

static json_t *json_optional(const char *text)
{
	return text && text[0] ? json_string(text) : json_null();
}

static json_t *json_written(
	void (*write)(const struct failure *f, struct textbuf *out), const struct failure *f)
{
	struct textbuf text = {0};
	json_t *json;

	write(f, &text);
	json = text.failed ? NULL : json_stringn(text.buf, text.len);
	textbuf_release(&text);
	return json;
}

static json_t *json_ago(uint64_t age_ms)
{
	uint64_t now_us = log_wall_us();

	return json_time(age_ms < now_us / 1000 ? now_us - age_ms * 1000 : 0);
}

static json_t *item_json(const struct failure_item *item)
{
	const struct failure *f = &item->row.failure;
	char ip[ADDR_TEXT_MAX];

	return json_pack(
		"{s:o,s:o,s:s,s:o,s:s,s:o,s:o,s:o,s:o,s:o,s:o,s:I,s:I,s:o,s:o,s:o,s:o,s:b}", "host",
		json_optional(f->host), "path", json_optional(f->path), "cause", f->cause, "status",
		f->status ? json_integer(f->status) : json_null(), "blame",
		failure_blame_name(failure_blame(f)), "node", json_escaped(item->node), "listener",
		json_optional(f->listener), "backend", json_optional(f->backend), "server",
		json_optional(f->server), "client",
		json_optional(
			f->client.family == AF_UNSPEC ? NULL : addr_format_ip(&f->client, ip)),
		"key", json_optional(failure_key(f)), "count", (json_int_t)f->count, "recent",
		(json_int_t)item->row.recent, "first", json_ago(item->row.first_age_ms), "last",
		json_ago(item->row.last_age_ms), "text", json_written(failure_describe, f), "fix",
		json_written(failure_advise, f), "confirmed",
		failure_certainty(f) == FIX_CONFIRMED);
}

/* Lists the failures of servers and nodes first, so that a listing that is cut keeps them. */
static const struct failure_item *next_item(const struct failure_item *items, size_t n, size_t *at)
{
	while (*at < 2 * n) {
		const struct failure_item *item = &items[*at < n ? *at : *at - n];
		bool wants_clients = (*at)++ >= n;

		if ((failure_blame(&item->row.failure) == BLAME_CLIENT) == wants_clients)
			return item;
	}
	return NULL;
}

json_t *failures_json(const struct failures *f, const char *host)
{
	size_t n, at = 0;
	struct failure_item *items = failures_list(f, host, false, &n);
	json_t *list = items ? json_array() : NULL, *missing = json_array();
	const struct failure_item *item;
	const char *name, *why;

	while (list && json_array_size(list) < SHOWN_MAX && (item = next_item(items, n, &at)))
		json_array_append_new(list, item_json(item));
	for (size_t i = 0; (name = failures_missing(f, i, &why)); i++)
		json_array_append_new(missing, json_escaped(name));
	free(items);
	return json_pack("{s:i,s:o,s:o,s:I}", "window_s", FAILURE_RECENT_S, "missing", missing,
		"failures", list, "omitted", (json_int_t)(n > SHOWN_MAX ? n - SHOWN_MAX : 0));
}

void failure_item_summary(const struct failure_item *item, struct textbuf *out)
{
	const struct failure *f = &item->row.failure;
	const char *plural = f->count == 1 ? "" : "s";
	uint64_t age_s = item->row.last_age_ms / 1000;

	if (failure_is_preflight(f))
		textbuf_fmt(out, "%" PRIu32 " CORS preflight%s refused", f->count,
			f->count == 1 ? " was" : "s were");
	else if (f->status >= 400)
		textbuf_fmt(out, "%" PRIu32 " request%s got %u", f->count, plural, f->status);
	else if (f->status >= 200)
		textbuf_fmt(out, "%" PRIu32 " response%s broke off", f->count, plural);
	else
		textbuf_fmt(out, "%" PRIu32 " connection%s ended", f->count, plural);
	textbuf_fmt(out, " (%s) on %s, %s%" PRIu64 " %s ago",
		failure_is_preflight(f) ? f->key : f->cause, item->node,
		f->count == 1 ? "" : "last ", age_s < 120 ? age_s : age_s / 60,
		age_s < 120 ? "s" : "min");
}

static void write_item(const struct failure_item *item, struct textbuf *out)
{
	const struct failure *f = &item->row.failure;

	if (f->host[0])
		textbuf_fmt(out, "%s%s: ", f->host, f->path);
	else
		textbuf_fmt(out, "listener %s: ", f->listener);
	failure_item_summary(item, out);
	textbuf_str(out, "\n  cause: ");
	failure_describe(f, out);
	textbuf_fmt(out, "\n  %s: ", certainty_remedy_label(failure_certainty(f)));
	failure_advise(f, out);
	textbuf_char(out, '\n');
}

void failures_text(const struct failures *f, const char *host, struct textbuf *out)
{
	size_t n, at = 0;
	struct failure_item *items = failures_list(f, host, false, &n);
	const struct failure_item *item;
	const char *name, *why;

	out->failed |= !items;
	for (size_t shown = 0; shown < SHOWN_MAX && (item = next_item(items, n, &at)); shown++)
		write_item(item, out);
	if (n == 0)
		textbuf_fmt(out, "no failures in the last hour%s\n",
			host ? "; `diagnose` also checks the host's route and certificate" : "");
	if (n > SHOWN_MAX)
		textbuf_fmt(out, "and %zu more: name a host to see its failures\n", n - SHOWN_MAX);
	for (size_t i = 0; (name = failures_missing(f, i, &why)); i++)
		textbuf_fmt(out, "%s %s, so its failures are missing\n", name, why);
	free(items);
}
