#include "control/monitoring/stats/access_report.h"

#include "config/reader/index.h"
#include "control/backends/servers/servers.h"
#include "control/core/json.h"
#include "control/core/process.h"
#include "control/monitoring/stats/host_access.h"
#include "control/monitoring/stats/routes.h"
#include "runtime/route.h"

enum { CONDITION_SHOWN_MAX = 200 };

/* After the hosts, each listener has a row for the names that no route lists. */
struct access_report {
	const struct process *process;
	struct servers *servers;
	bool json, begun;
	size_t at, size, listener;
	char hosts[]; /* each ends with a NUL */
};

/* --- the hosts --- */

struct listing {
	const struct config *config;
	struct config_index seen;
	struct textbuf hosts;
};

static void add_hosts(struct listing *list, const char *const *names, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (config_index_add(&list->seen, 0, span_str(names[i]), list->hosts.len) ==
			list->hosts.len)
			textbuf_span(&list->hosts, span_of(names[i], strlen(names[i]) + 1));
}

static void list_hosts(void *arg)
{
	struct listing *list = arg;

	for (size_t i = 0; i < list->config->n_listeners; i++) {
		const struct config_listener *l = &list->config->listeners[i];

		for (size_t k = 0; k < l->n_routes; k++)
			add_hosts(list, l->routes[k].names, l->routes[k].n_names);
		for (size_t k = 0; l->tls && k < l->tls->n_mtls; k++)
			add_hosts(list, l->tls->mtls[k].hosts, l->tls->mtls[k].n_hosts);
	}
}

struct access_report *access_report_new(
	const struct process *process, struct servers *servers, bool json)
{
	struct listing list = {.config = process->config, .seen.arena = arena_try_new()};
	struct access_report *report = NULL;

	if (list.seen.arena && arena_try(list.seen.arena, list_hosts, &list) && !list.hosts.failed)
		report = malloc(sizeof(*report) + list.hosts.len);
	if (report) {
		*report = (struct access_report){.process = process,
			.servers = servers,
			.json = json,
			.size = list.hosts.len};
		if (report->size > 0)
			memcpy(report->hosts, list.hosts.buf, report->size);
	}
	textbuf_release(&list.hosts);
	arena_free(list.seen.arena);
	return report;
}

/* --- one host --- */

struct row {
	struct access_report *report;
	struct arena *arena;
	const struct config *config;
	const struct snapshot *snapshot;
	const char *host;
	const struct config_listener *only;
	const struct host_rule *general;
	struct textbuf *out;
};

static const char *who(const struct row *row, const struct host_rule *rule)
{
	static const char *const words[] = {
		"everyone", [NEEDS_LOGIN] = "login", [NEEDS_ADDRESS] = "certain addresses",
		[NEEDS_LOGIN | NEEDS_ADDRESS] = "login and certain addresses",
		[NEEDS_CERTIFICATE] = "client certificate",
		[NEEDS_CERTIFICATE | NEEDS_LOGIN] = "client certificate and login",
		[NEEDS_CERTIFICATE | NEEDS_ADDRESS] = "client certificate and certain addresses",
		[NEEDS_CERTIFICATE | NEEDS_LOGIN | NEEDS_ADDRESS] =
			"client certificate, login and certain addresses"};
	const char *note = "";

	if (rule->outcome == HOST_REFUSES && rule->container)
		return arena_printf(row->arena, "nobody (%s503 for container %s)",
			rule->needs & NEEDS_LOGIN ? "login, then " : "", rule->container);
	if (rule->outcome == HOST_REFUSES)
		return "nobody";
	if (rule->outcome == HOST_REDIRECTS)
		note = " (redirect)";
	else if (rule->listener->mode == MODE_PASSTHROUGH)
		note = " (passthrough)";
	else if (rule->needs && rule->needs == row->general->needs &&
		 host_rules_differ(rule, row->general))
		note = " (other settings)";
	if (rule->needs == NEEDS_OTHER)
		return arena_printf(row->arena, "certain requests%s", note);
	return arena_printf(row->arena, "%s%s%s", words[rule->needs & ~NEEDS_OTHER],
		rule->needs & NEEDS_OTHER ? ", certain requests" : "", note);
}

static const char *where(const struct row *row, const struct host_rule *rule)
{
	const struct config_route *r = rule->route;
	struct arena *a = row->arena;
	const char *text = "";

	if (rule->n_merged > 0)
		text = arena_printf(a, "the most open of %zu routes", rule->n_merged);
	if (r && r->path)
		text = arena_printf(a, "%s%s", routes_shown_path(r), route_ending(r));
	if (r && r->match_text)
		text = arena_printf(a, "%s if %.*s%s", text, CONDITION_SHOWN_MAX, r->match_text,
			strnlen(r->match_text, CONDITION_SHOWN_MAX + 1) > CONDITION_SHOWN_MAX
				? "..."
				: "");
	if (rule->listener != row->general->listener)
		text = arena_printf(a, "%s on listener %s", text, rule->listener->name);
	return text + (text[0] == ' ');
}

static void write_text(const struct row *row)
{
	textbuf_fmt(row->out, "# %s%s: %s\n", row->only ? "(other names) on " : "",
		row->only ? row->only->name : row->host, who(row, row->general));
	for (const struct host_rule *rule = row->general->next; rule; rule = rule->next)
		textbuf_fmt(row->out, "#   except %s: %s\n", where(row, rule), who(row, rule));
}

static void write_member(struct textbuf *out, const char *before, const char *key, const char *text)
{
	textbuf_fmt(out, "%s\"%s\":", before, key);
	json_write(out, json_escaped(text), JSON_ENCODE_ANY);
}

static void write_json(const struct row *row)
{
	struct textbuf *out = row->out;

	write_member(out, row->report->begun ? ",{" : "[{", "host", row->only ? NULL : row->host);
	write_member(out, ",", "listener", row->general->listener->name);
	write_member(out, ",", "who", who(row, row->general));
	textbuf_str(out, ",\"exceptions\":[");
	for (const struct host_rule *rule = row->general->next; rule; rule = rule->next) {
		write_member(out, "{", "where", where(row, rule));
		write_member(out, ",", "who", who(row, rule));
		textbuf_str(out, rule->next ? "}," : "}");
	}
	textbuf_str(out, "]}");
}

static void write_row(void *arg)
{
	struct row *row = arg;

	row->general = host_access(row->arena, row->config, row->snapshot, row->host, row->only);
	if (!row->general ||
		(row->only && row->general->outcome != HOST_SERVES && !row->general->next))
		return;
	if (row->report->json)
		write_json(row);
	else
		write_text(row);
	row->report->begun = true;
}

bool access_report_next(struct access_report *report, struct textbuf *out)
{
	const struct config *c = report->process->config;
	const struct snapshot *v = report->servers ? servers_snapshot(report->servers) : NULL;
	struct row row = {.report = report, .config = c, .snapshot = v, .host = "", .out = out};

	if (report->at < report->size) {
		row.host = report->hosts + report->at;
		report->at += strlen(row.host) + 1;
	} else if (report->listener < c->n_listeners) {
		row.only = &c->listeners[report->listener++];
	} else {
		if (report->json)
			textbuf_str(out, report->begun ? "]" : "[]");
		return false;
	}
	row.arena = arena_try_new();
	if (!row.arena || !arena_try(row.arena, write_row, &row))
		out->failed = true;
	arena_free(row.arena);
	return true;
}
