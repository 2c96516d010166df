/* The problems that are derived from the state of several subsystems. */
#ifndef CONTROL_PROBLEMS_SOURCES_SOURCES_H
#define CONTROL_PROBLEMS_SOURCES_SOURCES_H

#include "control/problems/problems.h"
#include "control/stats/recent.h"
#include "control/stats/status.h"

struct certificates;

void problems_of_backends(
	const struct stat_deps *stat, const struct shared_health *health, struct problems *list);
void problems_of_listeners(
	const struct config *c, const struct certificates *certificates, struct problems *list);
void problems_of_cluster(const struct cluster_status_deps *deps, struct problems *list);

/* Return whether the counts show too many failures or slow responses, and describe them. */
bool problems_is_failing(const struct recent_counts *c, char text[PROBLEM_TEXT_SIZE]);
bool problems_is_slow(const struct recent_counts *c, char text[PROBLEM_TEXT_SIZE]);

#endif
