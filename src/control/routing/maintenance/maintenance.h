/* The cluster-wide list of hosts in maintenance. Each is a replicated item
 * (doc/internals/protocol.md#maintenance-kind-12), so control/lifecycle/state saves it. */
#ifndef CONTROL_ROUTING_MAINTENANCE_MAINTENANCE_H
#define CONTROL_ROUTING_MAINTENANCE_MAINTENANCE_H

#include <stdbool.h>

struct maintenance;
struct problems;

enum { MAINTENANCE_HOSTS_MAX = 1024 };

struct maintenance_deps {
	struct event_base *base;
	struct servers *servers;
	struct cluster *cluster;
};

/* Applies the current items, so call it after loading the saved state. Returns NULL if out of
 * memory. maintenance_free() accepts NULL. */
struct maintenance *maintenance_new(const struct maintenance_deps *deps);
void maintenance_free(struct maintenance *m);

/* Starts or ends the maintenance of a normalized host name or wildcard. Returns NULL or an error
 * message. Call state_save() afterwards. */
const char *maintenance_change(struct maintenance *m, const char *host, bool on);

/* Tests whether exactly this name or wildcard is listed. */
bool maintenance_lists(const struct maintenance *m, const char *host);

void maintenance_report_problems(const struct maintenance *m, struct problems *list);

#endif
