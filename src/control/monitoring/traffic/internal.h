/* Shared by traffic.c and report.c. */
#ifndef CONTROL_MONITORING_TRAFFIC_INTERNAL_H
#define CONTROL_MONITORING_TRAFFIC_INTERNAL_H

#include "control/monitoring/traffic/totals.h"
#include "control/monitoring/traffic/traffic.h"

/* Sums the totals for this node and for each tier of the cluster. `tier` is this node's. */
struct traffic_report *traffic_report_of(
	const struct traffic_deps *deps, const struct traffic_totals *l, enum traffic_tier tier);

#endif
