/* Collects the list of problems from the subsystems (control/problems/problems.h). */
#include "daemon/control_internal.h"

#include "control/acme/acme.h"
#include "control/alerts/alerts.h"
#include "control/anycast/anycast.h"
#include "control/certs/certificates.h"
#include "control/problems/sources/sources.h"
#include "control/stats/traffic.h"
#include "control/vip/vip.h"
#include "log/log.h"

static void report_node(const struct control *c, struct problems *list)
{
	if (c->workers.paused > 0)
		problems_report(list,
			&(struct problem){PROBLEM_CRITICAL, "accept_paused", .affects = "*"},
			"accepting paused: the connection or file descriptor limit is reached");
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

static void report_certificates(const struct control *c, struct problems *list)
{
	int64_t now_s = (int64_t)(log_wall_us() / 1000000);

	for (size_t i = 0; c->certificates && i < c->process.config->n_listeners; i++) {
		const struct certs *certs = certificates_of(c->certificates, i);

		for (size_t k = 0; certs && k < certs_count(certs); k++) {
			const struct cert *cert = certs_at(certs, k);
			const char *trouble = cert_trouble(cert, now_s);
			/* renewal_failing is the alert for automatic certificates. */
			struct problem p = {
				cert->not_after < now_s ? PROBLEM_CRITICAL : PROBLEM_WARNING,
				"certificate", cert->path, .no_alert = cert->origin != CERT_FILE};

			/* acme_report_problems() lists the hosts that get a placeholder. */
			if (trouble && cert->origin != CERT_PLACEHOLDER)
				problems_report(list, &p, "%s", trouble);
		}
	}
}

/* Backends come last: listings are truncated, and servers can fail in thousands. */
void control_collect_problems(void *control, struct problems *list)
{
	struct control *c = control;

	list->node = c->process.config->node;
	report_node(c, list);
	report_anycast(c->anycast, list);
	vip_report_problems(c->vip, list);
	problems_of_cluster(&c->cluster_status, list);
	report_certificates(c, list);
	acme_report_problems(c->acme, list);
	alerts_report_problems(c->alerts, list);
	problems_of_backends(&c->stat, list);
}
