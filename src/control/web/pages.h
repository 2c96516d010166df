/* The status pages: dashboard, metrics, CSV, JSON API, /health and /ready. */
#ifndef CONTROL_WEB_PAGES_H
#define CONTROL_WEB_PAGES_H

#include "control/web/actions.h"

struct pages_deps {
	const struct process *process;
	struct event_log *events;
	struct servers *servers;
	struct shared_health *shared_health;
	struct bans *bans;
	const struct stat_deps *stat;
	const struct cluster_status_deps *cluster_status;
	const struct metrics_deps *metrics;
	const struct problem_source *problems;
	struct traffic *traffic;
	struct actions_deps actions;
};

/* Responds to a request. `deps` is a struct pages_deps that outlives the connection. */
void pages_respond(void *deps, const struct web_request *q, struct web_response *a);

#endif
