#include "control/problems/sources/sources.h"

#include "control/core/process.h"

static const char *text_of(const json_t *o, const char *key)
{
	const char *text = json_string_value(json_object_get(o, key));

	return text ? text : "";
}

static void report(struct problems *list, enum problem_severity severity, const char *kind,
	const char *subject, const char *text)
{
	problems_report(
		list, &(struct problem){severity, kind, subject, .no_alert = true}, "%s", text);
}

void problems_of_cluster(const struct cluster_status_deps *deps, struct problems *list)
{
	const char *name = deps->process->config->cluster.name;
	json_t *cluster = name ? cluster_json(deps) : NULL, *item;
	size_t i;

	if (json_is_false(json_object_get(json_object_get(cluster, "quorum"), "met")))
		report(list, PROBLEM_CRITICAL, "no_quorum", name, "no quorum");
	json_array_foreach(json_object_get(cluster, "vips"), i, item)
	{
		if (!text_of(item, "owner")[0])
			report(list, PROBLEM_CRITICAL, "vip_unowned", text_of(item, "address"),
				"no node holds this VIP");
	}
	json_array_foreach(json_object_get(cluster, "members"), i, item)
	{
		if (strcmp(text_of(item, "state"), "dead") == 0)
			report(list, PROBLEM_WARNING, "member_down", text_of(item, "name"),
				"member is dead");
		else if (strcmp(text_of(item, "state"), "left") == 0)
			report(list, PROBLEM_NOTICE, "member_left", text_of(item, "name"),
				"member was stopped");
	}
	json_array_foreach(json_object_get(cluster, "warnings"), i, item)
	{
		const char *text = json_string_value(item);
		bool chosen = strncmp(text, "quorum = ", strlen("quorum = ")) == 0;

		report(list, chosen ? PROBLEM_NOTICE : PROBLEM_WARNING, "cluster", name, text);
	}
	json_decref(cluster);
}
