/* The entries of alert targets in the list of problems. */
#include "control/alerts/internal.h"

void alerts_report_problems(struct alerts *a, struct problems *list)
{
	struct alerts_target_status t;

	for (size_t i = 0; i < alerts_targets(a); i++) {
		struct problem p = {PROBLEM_WARNING, "alert_delivery", .no_alert = true};

		alerts_target_status(a, i, &t);
		p.subject = t.conf->name;
		if (t.is_stopped)
			problems_report(list, &p,
				"cannot deliver alerts (%s); %zu queued; retries have stopped: fix "
				"the "
				"target, then reload or run `aegisctl alert test`",
				t.error, t.queued);
		else if (t.error && t.queued > 0)
			problems_report(list, &p, "cannot deliver alerts (%s); %zu queued", t.error,
				t.queued);
	}
}
