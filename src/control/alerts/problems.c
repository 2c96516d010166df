/* The entries of alert targets in the list of problems. */
#include "control/alerts/internal.h"

void alerts_report_problems(struct alerts *a, struct problems *list)
{
	struct alerts_target_status t;

	for (size_t i = 0; i < alerts_targets(a); i++) {
		alerts_target_status(a, i, &t);
		if (t.error && t.queued > 0)
			problems_report(list,
				&(struct problem){PROBLEM_WARNING, "alert_delivery", t.conf->name,
					.no_alert = true},
				"cannot deliver alerts (%s); %zu queued", t.error, t.queued);
	}
}
