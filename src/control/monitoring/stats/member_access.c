#include "config-build.h"

#include "control/monitoring/stats/member_access.h"

#include "base/hostname.h"
#include "control/backends/servers/servers.h"
#include "control/cluster/cluster.h"
#include "control/core/json.h"

/* Returns the member's row for its most specific pattern that includes the host, or NULL if that admits nobody. Sets
 * *ret_length to the length of that pattern without its star. */
static json_t *find_row(struct member_reports *reports, const struct cluster_member *m,
	const char *host, size_t *ret_length)
{
	const char *json = member_reports_find(reports, m, REPORT_ACCESS, host), *suffix = host;
	char wildcard[HOSTNAME_SIZE + 2];
	json_auto_t *row = NULL;

	while (!json && suffix[0]) {
		suffix = strchrnul(suffix + 1, '.');
		snprintf(wildcard, sizeof(wildcard), "%s%s", suffix[0] ? "*" : "", suffix);
		json = member_reports_find(reports, m, REPORT_ACCESS, wildcard);
	}
	*ret_length = strlen(suffix);
	row = json ? report_value(json) : NULL;
	if (!json_is_array(json_object_get(row, "exceptions")) ||
		(text_eq(json_text_of(row, "who"), "nobody") &&
			json_array_size(json_object_get(row, "exceptions")) == 0))
		return NULL;
	return json_incref(row);
}

static void add_exception(json_t *to, const char *where, const char *node, const char *who)
{
	json_array_append_new(to,
		json_pack("{s:o,s:s}", "where",
			json_sprintf("%s%son %s", where, where[0] ? " " : "", node), "who", who));
}

/* The first row is the answer, and a node whose row differs becomes exceptions to it. */
static void add_row(json_t *answer, json_t *differences, const json_t *row, const char *node)
{
	json_t *exceptions = json_object_get(row, "exceptions"), *each;
	json_t *nodes = json_object_get(answer, "nodes");
	const char *who = json_text_of(row, "who");
	size_t i;

	if (json_array_size(nodes) == 0) {
		json_object_set_new(answer, "who", json_string(who));
		json_object_set(answer, "exceptions", exceptions);
	} else if (!text_eq(who, json_text_of(answer, "who")) ||
		   !json_equal(exceptions, json_object_get(answer, "exceptions"))) {
		json_array_foreach(exceptions, i, each)
		{
			add_exception(differences, json_text_of(each, "where"), node,
				json_text_of(each, "who"));
		}
		add_exception(differences, "", node, who);
	}
	json_array_append_new(nodes, json_string(node));
}

/* `rows` has the nodes' rows by name, and `differences` the exceptions for servers whose rules are unknown. */
static json_t *merge_rows(json_t *rows, json_t *differences)
{
	json_t *answer = json_pack("{s:s,s:[],s:[]}", "who", "nobody", "exceptions", "nodes");

	for (void *it = json_object_iter(rows); it; it = json_object_iter_next(rows, it))
		add_row(answer, differences, json_object_iter_value(it), json_object_iter_key(it));
	/* The first exception that matches applies, and a node's own rules hold for all of its requests. */
	json_array_extend(differences, json_object_get(answer, "exceptions"));
	json_object_set(answer, "exceptions", differences);
	return answer;
}

json_t *member_access(struct member_reports *reports, const struct backend *b, const char *host,
	bool *ret_is_named)
{
	json_auto_t *rows = json_object(), *unknown = json_array();
	size_t length, longest = 0;
	bool has_report = false;

	for (size_t i = 0; i < b->n_servers; i++) {
		const struct server *s = b->servers[i];
		const struct cluster_member *m = member_reports_node_at(reports, &s->addr);
		json_auto_t *row = NULL;

		if (m ? m->self || !cluster_is_live(m) : !server_is_up(s))
			continue;
		if (!m || !member_reports_find(reports, m, REPORT_ACCESS, REPORT_COMPLETE)) {
			add_exception(unknown, "", m ? m->name : s->name, ACCESS_UNKNOWN);
			continue;
		}
		has_report = true;
		row = find_row(reports, m, host, &length);
		/* Routing by host sends a name to the nodes with the most specific pattern. */
		if (!row || (b->conf->route_by_host && length < longest))
			continue;
		if (b->conf->route_by_host && length > longest)
			json_object_clear(rows);
		longest = length > longest ? length : longest;
		json_object_set(rows, m->name, row);
	}
	*ret_is_named = longest == strlen(host);
	if (!has_report || (json_object_size(rows) == 0 && json_array_size(unknown) > 0))
		return NULL;
	return merge_rows(rows, unknown);
}
