/* The problems that are derived from statistics and from the cluster's status. */
#ifndef CONTROL_PROBLEMS_SOURCES_SOURCES_H
#define CONTROL_PROBLEMS_SOURCES_SOURCES_H

#include "control/problems/problems.h"
#include "control/stats/recent.h"
#include "control/stats/status.h"

void problems_of_backends(const struct stat_deps *stat, struct problems *list);
void problems_of_cluster(const struct cluster_status_deps *deps, struct problems *list);

/* Return whether the counts show too many failures or slow responses, and describe them. */
bool problems_is_failing(const struct recent_counts *c, char text[PROBLEM_TEXT_SIZE]);
bool problems_is_slow(const struct recent_counts *c, char text[PROBLEM_TEXT_SIZE]);

#endif
