/* The VIP subsystem's entries in the list of problems. */
#include "control/vip/internal.h"

#include "control/problems/problems.h"

void vip_report_problems(const struct vip *v, struct problems *list)
{
	if (v && vip_track_failure(v))
		problems_report(list,
			&(struct problem){PROBLEM_WARNING, "track_failed", .affects = "*"},
			"%s, so this node cannot hold VIPs", vip_track_failure(v));
}
