#include "control/problems/sources/sources.h"

#include "control/cluster/cluster.h"
#include "control/core/json.h"
#include "control/core/process.h"

/* Warnings are normal during a rolling change, and the alert for a lost member covers its effects. */
static void report_warnings(const struct cluster_status_deps *deps, const json_t *warnings,
	bool is_member_lost, struct problems *list)
{
	for (size_t i = 0; i < json_array_size(warnings); i++) {
		const char *text = json_string_value(json_array_get(warnings, i));
		bool is_chosen = strncmp(text, "quorum = ", strlen("quorum = ")) == 0;
		bool is_rejection = strcmp(text, cluster_rejection_reason(deps->cluster)) == 0;
		struct problem p = {is_chosen ? PROBLEM_NOTICE : PROBLEM_WARNING, "cluster",
			deps->process->config->cluster.name,
			.no_alert = is_member_lost && !is_rejection,
			.alert_after_s = is_rejection ? 0 : 120};

		problems_report(list, &p, "%s", text);
	}
}

void problems_of_cluster(const struct cluster_status_deps *deps, struct problems *list)
{
	const char *name = deps->process->config->cluster.name;
	json_t *cluster = name ? cluster_json(deps) : NULL, *item;
	const json_t *quorum = json_object_get(cluster, "quorum");
	const char *reason = json_text_of(quorum, "reason");
	bool is_member_lost = false;
	size_t i;

	if (json_is_false(json_object_get(quorum, "met")))
		problems_report(list,
			&(struct problem){PROBLEM_CRITICAL, "no_quorum", name, .no_alert = true},
			"no quorum%s%s", reason[0] ? ": " : "", reason);
	json_array_foreach(json_object_get(cluster, "vips"), i, item)
	{
		if (!json_text_of(item, "owner")[0])
			problems_add(list, PROBLEM_CRITICAL, "vip_unowned",
				json_text_of(item, "address"), "no node holds this VIP");
	}
	json_array_foreach(json_object_get(cluster, "members"), i, item)
	{
		bool is_dead = strcmp(json_text_of(item, "state"), "dead") == 0;

		if (!is_dead && strcmp(json_text_of(item, "state"), "left") != 0)
			continue;
		is_member_lost = true;
		problems_add(list, is_dead ? PROBLEM_WARNING : PROBLEM_NOTICE,
			is_dead ? "member_down" : "member_left", json_text_of(item, "name"),
			"member %s", is_dead ? "is dead" : "was stopped");
	}
	report_warnings(deps, json_object_get(cluster, "warnings"), is_member_lost, list);
	json_decref(cluster);
}
