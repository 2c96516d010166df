#include "../../lab.h"

#include "control/monitoring/alerts/internal.h"

#include <criterion/criterion.h>

/* Runs the steps of a tick that come before delivery. Returns the length of the queue. */
static size_t queued_after(struct alerts *a, enum alert_severity severity)
{
	alerts_raise(a, "renewal_failing", "example.org", severity, "why");
	peers_read_policy(a);
	conditions_update(a);
	conditions_decide(a);
	outbox_count(a);
	return outbox_length(a, a->targets[0]->id);
}

Test(conditions, alert_that_becomes_critical_reaches_a_critical_target_once)
{
	static struct lab lab;
	struct notice last;

	lab_open(&lab);
	lab_reconfigure(&lab, "listeners",
		"alerts = { targets = ( { type = \"webhook\"; url = \"http://127.0.0.1/\";\n"
		"min_severity = \"critical\"; } ); };\nlisteners");
	cr_expect_eq(queued_after(lab.control.alerts, ALERT_WARNING), 0);
	cr_expect_eq(queued_after(lab.control.alerts, ALERT_CRITICAL), 1);
	cr_expect_eq(queued_after(lab.control.alerts, ALERT_WARNING), 1);
	cr_expect_eq(queued_after(lab.control.alerts, ALERT_CRITICAL), 1);
	cr_assert(conditions_find(lab.control.alerts, "renewal_failing", "example.org", &last));
	cr_expect_eq(last.severity, ALERT_CRITICAL);
	cr_expect_eq(last.flaps, 0);
	lab_close(&lab);
}

Test(conditions, full_queue_drops_history_and_keeps_firing_alerts)
{
	static struct lab lab;
	struct notice oldest[CHAT_API_BATCH_MAX];
	struct alerts *a;

	lab_open(&lab);
	lab_reconfigure(&lab, "listeners",
		"alerts = { targets = ( { type = \"webhook\"; url = \"http://127.0.0.1/\"; } ); "
		"};\n"
		"listeners");
	a = lab.control.alerts;
	cr_assert_eq(queued_after(a, ALERT_WARNING), 1);
	for (uint64_t id = 1; id <= ALERTS_QUEUE_MAX; id++) {
		struct notice event = {.state = NOTICE_EVENT,
			.severity = ALERT_WARNING,
			.id = id,
			.wall_ms = (UINT64_C(1) << 47) + id};

		outbox_add(a, &event, NULL);
	}
	cr_assert_geq(outbox_oldest(a, a->targets[0]->id, oldest), 2);
	cr_expect_str_eq(oldest[0].kind, "renewal_failing");
	cr_expect_eq(oldest[1].id, 2);
	cr_expect_eq(queued_after(a, ALERT_CRITICAL), ALERTS_QUEUE_MAX);
	outbox_oldest(a, a->targets[0]->id, oldest);
	cr_expect_eq(oldest[0].severity, ALERT_CRITICAL);
	lab_close(&lab);
}
