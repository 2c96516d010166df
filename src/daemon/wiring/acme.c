/* Connects the automatic certificates, and writes their metrics. */
#include "control/security/acme/acme.h"
#include "control/admin/commands/commands.h"
#include "control/core/metrics_writer.h"
#include "control/monitoring/alerts/alerts.h"
#include "daemon/wiring/subsystem.h"

SUBSYSTEM_OPEN(acme, s->base, s->process, s->event_log, s->store, s->cluster, s->alerts,
	s->certificates, s->setup.program, alerts_raise, alerts_clear);
SUBSYSTEM_HOOK(configure, acme_configure, acme);
SUBSYSTEM_PROBLEMS(report, acme_report_problems, acme);

static uint64_t is_issued(const struct acme_status *s)
{
	return s->cert != NULL;
}

static uint64_t next_order(const struct acme_status *s)
{
	return (uint64_t)s->next_order;
}

static uint64_t failures(const struct acme_status *s)
{
	return s->failures;
}

static uint64_t failing_since(const struct acme_status *s)
{
	return (uint64_t)s->failing_since;
}

static void write_metrics(struct metrics_writer *w)
{
	static const struct {
		struct textbuf_family family;
		uint64_t (*value)(const struct acme_status *s);
	} rows[] = {
		{GAUGE("acme_issued", "1 if the node has a certificate from the CA."), is_issued},
		{GAUGE("acme_next_order_time_seconds", "Unix time of the next renewal or retry."),
			next_order},
		{GAUGE("acme_failures", "Consecutive failed orders."), failures},
		{GAUGE("acme_failing_since_time_seconds",
			 "Unix time of the first of these failures, or 0."),
			failing_since},
	};
	static const struct textbuf_family unsaved =
		GAUGE("acme_storage_failing", "1 while certificates cannot be saved.");
	const struct acme *acme = w->deps->acme;

	if (acme_count(acme) == 0)
		return;
	for (size_t k = 0; k < sizeof(rows) / sizeof(rows[0]); k++) {
		family(w, &rows[k].family);
		for (size_t i = 0; i < acme_count(acme); i++) {
			struct acme_status s;
			struct textbuf_label labels[2];

			acme_status(acme, i, &s);
			labels[0] = label("name", s.names[0]);
			labels[1] = label("id", s.id);
			textbuf_sample_u64(w->out, &rows[k].family, labels, 2, rows[k].value(&s));
		}
	}
	plain(w, &unsaved, acme_storage_error(acme) != 0);
}

SUBSYSTEM_HOOK(tick, acme_tick, acme);
SUBSYSTEM_FREE(acme);
const struct subsystem acme_subsystem = {.open = open_acme,
	.tick = tick,
	.configure = configure,
	.problems = report,
	.commands = chain_commands,
	.metrics = write_metrics,
	.free = free_acme};
