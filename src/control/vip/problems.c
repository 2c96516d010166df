/* The VIP subsystem's entries in the list of problems. */
#include "control/vip/internal.h"

#include "control/core/notifier.h"
#include "control/problems/problems.h"

void vip_report_problems(const struct vip *v, struct problems *list)
{
	if (!v)
		return;
	if (vip_track_failure(v))
		problems_report(list,
			&(struct problem){PROBLEM_WARNING, "track_failed", .affects = "*"},
			"%s, so this node cannot hold VIPs", vip_track_failure(v));
	for (size_t i = 0; i < vip_count(v); i++) {
		const struct vip_slot *s = &v->slots[i];
		const char *failure = notifier_pending(v->deps.notifier, s->conf->text);

		if (failure && failure[0])
			problems_report(list,
				&(struct problem){
					PROBLEM_CRITICAL, "notify_failed", s->text, .affects = "*"},
				"cluster.notify %s when this node took %s, so traffic may still go "
				"to another node; retrying",
				failure, s->text);
	}
}
