/* `show top [HOST] [json]`. */
#include "control/monitoring/top/top.h"

#include "control/core/json.h"
#include "control/core/subsystems.h"
#include "explain/explain.h"

#include <inttypes.h>

enum { PRINTED = 10 };

static const struct {
	const char *key, *title;
} lists[TOP_LISTS] = {
	[TOP_CLIENTS] = {"clients", "busiest clients"},
	[TOP_REQUESTED] = {"requested", "most requested paths"},
	[TOP_SLOWEST] = {"slowest", "slowest paths"},
	[TOP_FAILING] = {"failing", "most failing paths"},
};

static json_t *row_json(const struct top_row *row)
{
	const struct top_counts *c = &row->counts;

	return json_pack("{s:s*,s:s,s:I,s:I,s:I,s:I,s:{s:f,s:f}}", "host",
		row->is_client ? NULL : row->host, row->is_client ? "client" : "path", row->name,
		"requests", (json_int_t)c->requests, "bytes", (json_int_t)c->bytes, "errors",
		(json_int_t)c->errors, "client_errors", (json_int_t)c->client_errors,
		"first_byte_ms", "mean", (double)top_mean_us(c) / 1000, "max",
		(double)c->max_us / 1000);
}

json_t *top_json(struct top_result *result)
{
	struct top_report *r = &result->report;
	json_t *all = json_pack("{s:i,s:b,s:O}", "window_s", TOP_WINDOW_MINUTES * 60, "approximate",
		r->is_approximate, "missing", result->missing);

	for (enum top_list list = 0; list < TOP_LISTS; list++) {
		json_t *rows = json_array();

		for (size_t i = 0, n = top_report_sort(r, list, TOP_LISTED); i < n; i++)
			json_array_append_new(rows, row_json(&r->rows[i]));
		json_object_set_new(all, lists[list].key, rows);
	}
	return all;
}

static void write_time(struct textbuf *out, uint64_t us)
{
	bool is_long = us >= 999950;

	textbuf_fmt(out, " %6.1f %-2s", (double)us / (is_long ? 1e6 : 1e3), is_long ? "s" : "ms");
}

static void write_text(struct top_result *result, const char *host, struct textbuf *out)
{
	struct top_report *r = &result->report;

	textbuf_fmt(out, "# %s%slast %d minutes; mean and max are the time to the first byte\n",
		host, host[0] ? ", " : "", TOP_WINDOW_MINUTES);
	if (r->is_approximate)
		textbuf_str(out,
			"# the counts are approximate, because there are too many paths or "
			"clients to keep them all\n");
	for (size_t i = 0; i < json_array_size(result->missing); i++)
		textbuf_fmt(out, "# %s is down or did not reply, so its requests are missing\n",
			json_string_value(json_array_get(result->missing, i)));
	if (r->n == 0)
		textbuf_fmt(out, "no HTTP requests%s\n", host[0] ? " for this host name" : "");
	for (enum top_list list = 0; list < TOP_LISTS; list++) {
		size_t n = top_report_sort(r, list, PRINTED);

		if (n > 0)
			textbuf_fmt(out,
				"#\n# requests      bytes  errors     4xx      mean       max  "
				"%s\n",
				lists[list].title);
		for (size_t i = 0; i < n; i++) {
			const struct top_counts *c = &r->rows[i].counts;

			textbuf_fmt(out, "%10" PRIu64, c->requests);
			textbuf_size(out, c->bytes);
			textbuf_fmt(out, " %7" PRIu64 " %7" PRIu64, c->errors, c->client_errors);
			write_time(out, top_mean_us(c));
			write_time(out, c->max_us);
			textbuf_fmt(out, "  %s%s\n", r->rows[i].host, r->rows[i].name);
		}
	}
}

static bool end_reply(struct command *cmd)
{
	(void)cmd;
	return false;
}

static void on_collected(void *arg, struct top_result *result)
{
	struct command *cmd = arg;

	if (cmd->json) {
		json_write(cmd->out, top_json(result), JSON_REAL_PRECISION(10));
		textbuf_char(cmd->out, '\n');
	} else {
		write_text(result, ((struct top_waiter *)cmd->state)->host, cmd->out);
	}
	command_resume(cmd);
}

static void free_waiter(void *state)
{
	list_del(&((struct top_waiter *)state)->link);
	free(state);
}

static void run_show(struct command *cmd)
{
	struct top_waiter w = {.done = on_collected, .arg = cmd};

	if (cmd->n_args > 2 && !explain_host_in(cmd->args[2], w.host))
		return command_error(cmd, "'%.64s' is not a host name.", cmd->args[2]);
	cmd->state = malloc(sizeof(w));
	if (!cmd->state)
		return command_error(cmd, "Out of memory.");
	cmd->state_free = free_waiter;
	cmd->more = end_reply;
	cmd->waiting = true;
	top_collect(cmd->deps->top, memcpy(cmd->state, &w, sizeof(w)));
}

const struct command_def top_commands[] = {
	{.name = "show top",
		.usage = " [<host>]",
		.run = run_show,
		.flags = COMMAND_JSON,
		.level = LEVEL_OPERATOR,
		.help = "list the cluster's busiest clients, and its busiest, slowest and failing "
			"paths",
		.max_args = 1,
		.expects = "Expects 'show top [HOST] [json]'."},
	{0},
};
