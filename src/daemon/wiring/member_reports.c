/* Connects the reports that members exchange, and the sources of this node's own. */
#include "control/monitoring/member_reports/member_reports.h"
#include "control/admin/commands/certs.h"
#include "control/monitoring/problem_sources/sources.h"
#include "control/monitoring/stats/access_report.h"
#include "daemon/wiring/subsystem.h"

static bool write_entries(void *arg, struct report_cursor *at, struct textbuf *out)
{
	const struct subsystems *s = arg;

	if (at->kind == REPORT_FAULT) {
		problems_write_certificate_faults(s, out);
		return false;
	}
	if (at->kind == REPORT_CERTIFICATE)
		return certs_write_entry(s, at, out);
	if (!at->state)
		at->state = access_report_new(s->process, s->servers, NULL, true);
	out->failed |= !at->state;
	return at->state && access_report_next_entry(at->state, out);
}

SUBSYSTEM_OPEN(member_reports, s->process, s->cluster, s->servers, write_entries, s);
SUBSYSTEM_HOOK(tick, member_reports_tick, member_reports);
SUBSYSTEM_PROBLEMS(problems, member_reports_problems, member_reports);
SUBSYSTEM_FREE(member_reports);
const struct subsystem member_reports_subsystem = {.open = open_member_reports,
	.tick = tick,
	.problems = problems,
	.free = free_member_reports};
