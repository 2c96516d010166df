/* Connects the alerts, and writes their metrics. */
#include "control/monitoring/alerts/alerts.h"
#include "control/admin/commands/commands.h"
#include "control/core/metrics_writer.h"
#include "daemon/wiring/subsystem.h"

SUBSYSTEM_OPEN(alerts, s->base, s->process, s->event_log, s->servers, s->cluster, s->setup.program,
	&s->problems, s->member_servers);

static void tick(struct subsystems *s)
{
	alerts_tick(s->alerts, mono_now());
}

SUBSYSTEM_HOOK(reloaded, alerts_configure, alerts);
SUBSYSTEM_PROBLEMS(report, alerts_report_problems, alerts);

static void write_firing(struct metrics_writer *w, const struct alerts *a)
{
	static const struct textbuf_family firing =
		GAUGE("alerts_firing", "Alerts that are firing in the cluster.");
	uint64_t counts[ALERT_SEVERITIES] = {0};
	struct notice n;

	for (size_t cursor = 0; alerts_next_firing(a, &cursor, &n);)
		counts[n.severity]++;
	family(w, &firing);
	for (enum alert_severity s = 0; s < ALERT_SEVERITIES; s++)
		sample(w, &firing, "severity", alert_severity_name(s), counts[s]);
}

static void write_metrics(struct metrics_writer *w)
{
	static const struct textbuf_family families[] = {
		GAUGE("alerts_queued", "Notifications that wait for delivery."),
		COUNTER("alerts_sent", "Notifications that this node delivered."),
		COUNTER("alerts_failed_attempts", "Delivery attempts that failed."),
		COUNTER("alerts_dropped", "Notifications that this node dropped undelivered."),
	};
	struct alerts *a = w->deps->alerts;
	struct alerts_target_status t;

	if (alerts_targets(a) == 0)
		return;
	write_firing(w, a);
	for (size_t f = 0; f < sizeof(families) / sizeof(families[0]); f++) {
		family(w, &families[f]);
		for (size_t i = 0; i < alerts_targets(a); i++) {
			alerts_target_status(a, i, &t);
			sample(w, &families[f], "target", t.conf->name,
				(uint64_t[]){t.queued, t.sent, t.failed, t.dropped}[f]);
		}
	}
}

SUBSYSTEM_FREE(alerts);
const struct subsystem alerts_subsystem = {.open = open_alerts,
	.tick = tick,
	.reloaded = reloaded,
	.problems = report,
	.commands = alerts_commands,
	.metrics = write_metrics,
	.free = free_alerts};
