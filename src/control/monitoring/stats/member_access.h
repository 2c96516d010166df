/* Works out who may enter a host that is passed through, from the reports of the members that get its connections. */
#ifndef CONTROL_MONITORING_STATS_MEMBER_ACCESS_H
#define CONTROL_MONITORING_STATS_MEMBER_ACCESS_H

#include "control/monitoring/member_reports/member_reports.h"

struct backend;

#define ACCESS_UNKNOWN "unknown (passthrough)"

/* Returns a new object with `who`, `exceptions` and `nodes`, or NULL if no server of `b` has reported its rules.
 * `nodes` is empty if none has a route for `host`. Sets *ret_is_named if a route has exactly that name. */
json_t *member_access(struct member_reports *reports, const struct backend *b, const char *host,
	bool *ret_is_named);

#endif
