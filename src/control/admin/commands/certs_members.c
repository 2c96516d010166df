/* Lists the certificates of the members to which this node passes TLS through. */
#include "control/admin/commands/certs.h"

#include "control/core/json.h"

static void write_words(struct textbuf *out, const json_t *words, const char *separator)
{
	for (size_t i = 0; i < json_array_size(words); i++)
		if (json_is_string(json_array_get(words, i)))
			textbuf_fmt(out, "%s%s", i > 0 ? separator : "",
				json_string_value(json_array_get(words, i)));
}

static void write_row(struct textbuf *out, const json_t *row)
{
	const char *until = json_text_of(row, "not_after");
	const json_t *acme = json_object_get(row, "acme");
	char now[LOG_TIME_MAX];

	textbuf_fmt(out, "%s %s: ", json_text_of(row, "listener"), json_text_of(row, "file"));
	write_words(out, json_object_get(row, "names"), " ");
	textbuf_fmt(out, "; %s, issued by %s; %s %s; on ", json_text_of(row, "key_type"),
		json_text_of(row, "issuer"),
		strcmp(until, log_time(log_wall_us(), now)) < 0 ? "EXPIRED" : "until", until);
	write_words(out, json_object_get(row, "nodes"), ", ");
	textbuf_char(out, '\n');
	if (acme)
		textbuf_fmt(out, "  ACME: %s%s%s\n", json_text_of(acme, "state"),
			json_text_of(acme, "last_error")[0] ? "; last error: " : "",
			json_text_of(acme, "last_error"));
}

/* Members that report the same share a row of `rows`, whose key is the reported text. */
static void add_member(json_t *rows, struct span entries, const char *node)
{
	struct report_entry e;

	while (report_next(&entries, &e)) {
		if (e.name[0] != REPORT_CERTIFICATE || e.name[1])
			continue;
		if (!json_object_get(rows, e.json) &&
			json_object_set_new_nocheck(rows, e.json, report_value(e.json)) == 0)
			json_object_set_new(json_object_get(rows, e.json), "nodes", json_array());
		json_array_append_new(
			json_object_get(json_object_get(rows, e.json), "nodes"), json_string(node));
	}
}

bool certs_add_members(struct command *cmd, json_t *all)
{
	struct member_reports *reports = cmd->deps->member_reports;
	json_auto_t *rows = json_object();
	struct members_behind behind = member_reports_behind(reports);

	for (size_t i = 0; i < behind.n; i++) {
		const struct cluster_member *m = behind.all[i];

		add_member(rows, member_reports_of(reports, m), m->name);
		if (!all && !member_reports_find(reports, m, REPORT_CERTIFICATE, REPORT_COMPLETE))
			textbuf_fmt(cmd->out,
				"# %s has not reported all of its certificates: run `show certs` "
				"there\n",
				m->name);
	}
	for (void *it = json_object_iter(rows); it; it = json_object_iter_next(rows, it))
		if (all)
			json_array_append(all, json_object_iter_value(it));
		else
			write_row(cmd->out, json_object_iter_value(it));
	return behind.n > 0;
}
