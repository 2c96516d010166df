#include "control/monitoring/stats/access_report.h"

#include "config/reader/index.h"
#include "control/backends/servers/servers.h"
#include "control/core/json.h"
#include "control/core/process.h"
#include "control/monitoring/stats/host_access.h"
#include "control/monitoring/stats/member_access.h"
#include "control/monitoring/stats/routes.h"
#include "runtime/local_hosts.h"

enum { CONDITION_SHOWN_MAX = 200 };

/* After the hosts, each listener has a row for the names that no route lists. */
struct access_report {
	const struct process *process;
	struct servers *servers;
	struct member_reports *members; /* may be NULL */
	bool json, begun;
	size_t own_size; /* of the hosts that this node names; those of the members follow */
	size_t at, size, listener;
	char hosts[]; /* each ends with a NUL */
};

/* --- the hosts --- */

struct listing {
	const struct config *config;
	struct config_index seen;
	struct member_reports *members;
	struct textbuf hosts;
	size_t own_size;
};

static void add_hosts(struct listing *list, const char *const *names, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (config_index_add(&list->seen, 0, span_str(names[i]), list->hosts.len) ==
			list->hosts.len)
			textbuf_span(&list->hosts, span_of(names[i], strlen(names[i]) + 1));
}

static void add_reported_hosts(struct listing *list, struct span entries)
{
	struct report_entry e;

	while (report_next(&entries, &e))
		if (e.name[0] == REPORT_ACCESS && e.name[1] &&
			!text_eq(e.name + 1, REPORT_COMPLETE))
			add_hosts(list, &(const char *){e.name + 1}, 1);
}

static void list_hosts(void *arg)
{
	struct listing *list = arg;
	struct members_behind behind = {0};

	for (size_t i = 0; i < list->config->n_listeners; i++) {
		const struct config_listener *l = &list->config->listeners[i];

		for (size_t k = 0; k < l->n_routes; k++)
			add_hosts(list, l->routes[k].names, l->routes[k].n_names);
		for (size_t k = 0; l->tls && k < l->tls->n_mtls; k++)
			add_hosts(list, l->tls->mtls[k].hosts, l->tls->mtls[k].n_hosts);
	}
	list->own_size = list->hosts.len;
	if (list->members)
		behind = member_reports_behind(list->members);
	for (size_t i = 0; i < behind.n; i++)
		add_reported_hosts(list, member_reports_of(list->members, behind.all[i]));
}

struct access_report *access_report_new(const struct process *process, struct servers *servers,
	struct member_reports *members, bool json)
{
	struct listing list = {
		.config = process->config, .members = members, .seen.arena = arena_try_new()};
	struct access_report *report = NULL;

	if (list.seen.arena && arena_try(list.seen.arena, list_hosts, &list) && !list.hosts.failed)
		report = malloc(sizeof(*report) + list.hosts.len);
	if (report) {
		*report = (struct access_report){.process = process,
			.servers = servers,
			.members = members,
			.json = json,
			.own_size = list.own_size,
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
	bool is_reported; /* only a member names the host */
	const struct host_rule *general;
	json_t *json;
	bool has_failed;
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
	if (rule->listener->mode == MODE_PASSTHROUGH && !rule->needs)
		return ACCESS_UNKNOWN;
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

static void describe(void *arg)
{
	struct row *row = arg;

	row->general = host_access(row->arena, row->config, row->snapshot, row->host, row->only);
	/* A listener that takes all names on port 80 must not hide a member's host. */
	for (size_t i = 0; row->is_reported && i < row->config->n_listeners &&
			   !(row->general && row->general->listener->mode == MODE_PASSTHROUGH);
		i++)
		if (row->config->listeners[i].mode == MODE_PASSTHROUGH)
			row->general = host_access(row->arena, row->config, row->snapshot,
				row->host, &row->config->listeners[i]);
	if (!row->general ||
		(row->only && row->general->outcome != HOST_SERVES && !row->general->next))
		return;
	row->json =
		json_pack("{s:o,s:o,s:o,s:[]}", "host", json_escaped(row->only ? NULL : row->host),
			"listener", json_escaped(row->general->listener->name), "who",
			json_escaped(who(row, row->general)), "exceptions");
	row->has_failed = !row->json;
	for (const struct host_rule *rule = row->general->next; rule; rule = rule->next) {
		const char *place = where(row, rule), *people = who(row, rule);

		row->has_failed |= json_array_append_new(json_object_get(row->json, "exceptions"),
					   json_pack("{s:o,s:o}", "where", json_escaped(place),
						   "who", json_escaped(people))) < 0;
	}
}

/* Returns the members' answer if the host is passed through to them, or NULL. */
static json_t *ask_members(const struct row *row, bool *ret_is_named)
{
	const struct config_listener *l = row->general->listener;
	int route, backend;

	if (!row->report->members || l->mode != MODE_PASSTHROUGH ||
		row->general->outcome != HOST_SERVES)
		return NULL;
	backend = local_hosts_route(row->snapshot, l, span_str(row->host), span_str(""), &route);
	return backend < 0 ? NULL
			   : member_access(row->report->members,
				     servers_backend(row->report->servers, (size_t)backend),
				     row->host, ret_is_named);
}

/* The balancer's address list comes before each rule of the members. */
static void require_address(json_t *rule)
{
	const char *text = json_text_of(rule, "who");

	if (text_starts(text, "everyone") || text_starts(text, "unknown"))
		json_object_set_new(rule, "who",
			json_sprintf("certain addresses%s", text + strcspn(text, " ")));
	else if (!text_starts(text, "nobody") && !strstr(text, "certain addresses"))
		json_object_set_new(rule, "who", json_sprintf("certain addresses, then %s", text));
}

/* Replaces the row's general rule by the members' rules. Returns false if the row is not worth listing. */
static bool add_members(struct row *row)
{
	bool is_named = false;
	json_auto_t *answer = ask_members(row, &is_named);
	json_t *exceptions = json_object_get(answer, "exceptions");

	if (!answer || (row->is_reported && !is_named))
		return !row->is_reported;
	if (row->general->needs) {
		require_address(answer);
		for (size_t i = 0; i < json_array_size(exceptions); i++)
			require_address(json_array_get(exceptions, i));
	}
	json_array_extend(exceptions, json_object_get(row->json, "exceptions"));
	row->has_failed |= json_object_update(row->json, answer) < 0;
	return !row->only || json_array_size(json_object_get(answer, "nodes")) > 0;
}

static void write_text(const struct row *row, struct textbuf *out)
{
	const json_t *nodes = json_object_get(row->json, "nodes"), *each;
	size_t i;

	textbuf_fmt(out, "# %s%s: %s", row->only ? "(other names) on " : "",
		row->only ? row->only->name : row->host, json_text_of(row->json, "who"));
	json_array_foreach(nodes, i, each)
	{
		textbuf_fmt(out, "%s%s", i == 0 ? "; by the routes of " : ", ",
			json_string_value(each));
	}
	textbuf_char(out, '\n');
	json_array_foreach(json_object_get(row->json, "exceptions"), i, each)
	{
		textbuf_fmt(out, "#   except %s: %s\n", json_text_of(each, "where"),
			json_text_of(each, "who"));
	}
}

static void write_row(struct row *row, struct textbuf *out)
{
	if (!add_members(row))
		return;
	if (row->report->json) {
		textbuf_str(out, row->report->begun ? "," : "[");
		json_write(out, json_incref(row->json), 0);
	} else {
		write_text(row, out);
	}
	row->report->begun = true;
}

/* A balancer that passes TLS through reaches no other listener. */
static void write_entry(struct row *row, struct textbuf *out)
{
	bool has_tls = false;

	for (const struct host_rule *rule = row->general; rule; rule = rule->next)
		has_tls |= rule->listener->tls != NULL;
	json_object_del(row->json, "host");
	if (has_tls)
		report_put(out, REPORT_ACCESS, row->host, json_incref(row->json));
}

/* Writes the next host, or after the last one the other names of `only`, which may be NULL. */
static void write_next(struct access_report *report, const struct config_listener *only,
	void (*write)(struct row *row, struct textbuf *out), struct textbuf *out)
{
	struct row row = {.report = report,
		.arena = arena_try_new(),
		.config = report->process->config,
		.snapshot = report->servers ? servers_snapshot(report->servers) : NULL,
		.host = "",
		.only = only};

	if (report->at < report->size) {
		row.host = report->hosts + report->at;
		row.is_reported = report->at >= report->own_size;
		report->at += strlen(row.host) + 1;
	}
	if (!row.arena || !arena_try(row.arena, describe, &row))
		row.has_failed = true;
	else if (row.json)
		write(&row, out);
	out->failed |= row.has_failed;
	json_decref(row.json);
	arena_free(row.arena);
}

bool access_report_next_entry(struct access_report *report, struct textbuf *out)
{
	bool is_last = report->at == report->size;

	write_next(report, NULL, write_entry, out);
	return !is_last;
}

bool access_report_next(struct access_report *report, struct textbuf *out)
{
	const struct config *c = report->process->config;
	bool has_host = report->at < report->size;

	if (!has_host && report->listener >= c->n_listeners) {
		if (report->json)
			textbuf_str(out, report->begun ? "]" : "[]");
		return false;
	}
	write_next(report, has_host ? NULL : &c->listeners[report->listener++], write_row, out);
	return true;
}
