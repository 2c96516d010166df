/* The entries of alert targets in the list of problems. */
#include "control/monitoring/alerts/internal.h"
#include "textbuf/textbuf.h"

PROBLEM_KIND(alert_delivery, PROBLEM_WARNING,
	"Notifications are queued for an [alert target](monitoring.md#alerts) and the last attempt "
	"failed, or retries have stopped.",
	"Fix the target, and run `alert test`.", .no_alert = true);
PROBLEM_KIND(alert_files_missing, PROBLEM_WARNING,
	"The secret or CA file of an alert target is missing or unusable, so this node cannot send "
	"to it.",
	"Install the files for `user` to read. They load without a reload.");

static void report_files(const struct alerts *a, struct problems *list)
{
	struct textbuf files = {0};

	for (size_t i = 0; i < a->n_targets; i++)
		if (a->targets[i]->conf->unusable)
			textbuf_fmt(&files, "%s needs %s; ", a->targets[i]->conf->name,
				a->targets[i]->conf->unusable);
	if (files.len > 0)
		problems_add(list, &problem_alert_files_missing, NULL,
			"alert target %.*sinstall the files on this node, for `user` to read",
			(int)files.len, files.buf);
	textbuf_release(&files);
}

void alerts_report_problems(struct alerts *a, struct problems *list)
{
	struct alerts_target_status t;

	report_files(a, list);
	for (size_t i = 0; i < alerts_targets(a); i++) {
		alerts_target_status(a, i, &t);
		if (t.conf->unusable)
			continue;
		if (t.is_stopped)
			problems_add(list, &problem_alert_delivery, t.conf->name,
				"cannot deliver alerts (%s); %zu queued; retries have stopped: fix "
				"the target, then reload or run `aegisctl alert test`",
				t.error, t.queued);
		else if (t.error && t.queued > 0)
			problems_add(list, &problem_alert_delivery, t.conf->name,
				"cannot deliver alerts (%s); %zu queued", t.error, t.queued);
	}
}
