/* The problems of the machine around the daemon: its user, its files and BIRD. */
#ifndef DAEMON_HOST_H
#define DAEMON_HOST_H

#include "base/mono.h"
#include "config/load.h"
#include "control/problems/problems.h"

/* The results of the checks that are too slow to repeat for each reader. Zeroed is empty. */
struct host {
	struct mono checked_at;
	struct json_t *unreadable; /* an errno by path; owned */
	bool lacks_bgp;
};

void host_report_problems(struct host *h, const struct config *c, struct problems *list);
void host_release(struct host *h);

/* A connection needs two descriptors. Splicing uses four more when they are available. */
static inline size_t host_descriptors_needed(const struct config *c)
{
	return (size_t)c->limits.connections * 2 + CONFIG_SPARE_DESCRIPTORS;
}

#endif
