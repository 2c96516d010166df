/* Collects the list of problems from the subsystems (control/problems/problems.h). */
#include "daemon/control_internal.h"

#include "control/acme/acme.h"
#include "control/alerts/alerts.h"
#include "control/anycast/anycast.h"
#include "control/discovery/discovery.h"
#include "control/lifecycle/upgrade.h"
#include "control/mirror/mirror.h"
#include "control/problems/sources/sources.h"
#include "control/secrets/user_files.h"
#include "control/services/services.h"
#include "control/state/state.h"
#include "control/traffic/traffic.h"
#include "control/vip/vip.h"
#include "paths/paths.h"
#include "qsbr/qsbr.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

static void report_node(const struct control *c, struct problems *list)
{
	if (c->workers.paused > 0)
		problems_report(list,
			&(struct problem){PROBLEM_CRITICAL, "accept_paused", .affects = "*"},
			"accepting paused: the connection or file descriptor limit is reached");
	for (size_t i = 0; i < c->workers.count; i++)
		if (c->workers.handles[i].watchdog.stuck)
			problems_report(list,
				&(struct problem){
					PROBLEM_CRITICAL, "worker_stalled", .affects = "*"},
				"worker %zu has stalled, and its connections are blocked: restart "
				"aegislb",
				i);
	if (c->process.phase != PROCESS_SERVING)
		problems_add(
			list, PROBLEM_WARNING, "stopping", NULL, "stopping: no new connections");
	if (c->workers.redis_error)
		problems_add(
			list, PROBLEM_WARNING, "redis_down", "redis", "%s", c->workers.redis_error);
	if (c->traffic && traffic_error(c->traffic)[0])
		problems_add(list, PROBLEM_WARNING, "traffic_unsaved", NULL,
			"traffic totals cannot be saved: %s", traffic_error(c->traffic));
}

static void report_anycast(struct anycast *anycast, struct problems *list)
{
	struct anycast_status s;

	if (!anycast)
		return;
	s = anycast_status(anycast);
	if (s.state == ANYCAST_DRAINED)
		problems_add(
			list, PROBLEM_NOTICE, "anycast_drained", NULL, "anycast: %s", s.reason);
	else if (s.state >= ANYCAST_STALLED)
		problems_add(
			list, PROBLEM_CRITICAL, "anycast_withdrawn", NULL, "anycast: %s", s.reason);
}

static void report_changes(const struct control *c, struct problems *list)
{
	if (reload_refusal(c->reload))
		problems_add(list, PROBLEM_WARNING, "reload_refused", NULL,
			"the last reload was refused, so the previous configuration is in use: %s",
			reload_refusal(c->reload));
	if (upgrade_failure(c->upgrade))
		problems_add(list, PROBLEM_WARNING, "upgrade_failed", NULL,
			"the last upgrade failed, so the previous program still runs: %s",
			upgrade_failure(c->upgrade));
}

static void report_state(const struct control *c, struct problems *list)
{
	const char *dir = c->process.config->state_dir;
	int error = access(dir, W_OK | X_OK) < 0 ? errno : state_error(c->state);

	if (error)
		problems_add(list, PROBLEM_WARNING, "state_unwritable", NULL,
			"cannot write to state_dir %s, so runtime state will not survive a "
			"restart: %s%s",
			dir, strerror(error), paths_write_hint(error));
}

/* A server without an address has its own alert. */
static void report_dns(const struct resolver *resolver, struct problems *list)
{
	const struct dns_name *n;

	for (size_t at = 0; resolver && (n = resolver_next(resolver, &at));)
		if (n->error)
			problems_report(list,
				&(struct problem){PROBLEM_WARNING, "dns_failing", n->name,
					.no_alert = dns_name_usable(n) == 0},
				"cannot be resolved: %s%s", n->error,
				dns_name_usable(n) > 0 ? "; using its last addresses" : "");
}

/* Backends come last: listings are truncated, and servers can fail in thousands. */
void control_collect_problems(void *control, struct problems *list)
{
	struct control *c = control;

	list->node = c->process.config->node;
	report_node(c, list);
	report_anycast(c->anycast, list);
	vip_report_problems(c->vip, list);
	mirror_report_problems(c->mirror, list);
	problems_of_cluster(&c->cluster_status, list);
	host_report_problems(&c->host, c->process.config, list);
	report_changes(c, list);
	report_state(c, list);
	problems_of_listeners(c->process.config, c->certificates, list);
	acme_report_problems(c->acme, list);
	alerts_report_problems(c->alerts, list);
	report_dns(c->resolver, list);
	services_report_problems(c->services, qsbr_read(c->snapshots), list);
	user_files_report_problems(c->user_files, list);
	discovery_report_problems(c->discovery, c->servers, list);
	problems_of_backends(&c->stat, c->shared_health, list);
}
