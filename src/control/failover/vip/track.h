/* Runs the commands of cluster.track, without blocking, and keeps their state. */
#ifndef CONTROL_FAILOVER_VIP_TRACK_H
#define CONTROL_FAILOVER_VIP_TRACK_H

#include "base/list.h"
#include "config/health.h"
#include "control/core/child.h"

/* Set the first five members, then call tracks_init(). */
struct tracks {
	struct event_base *base;
	struct event_log *events;
	void (*changed)(void *arg); /* called from the loop when a command changes state */
	void *arg;
	struct child_excuse excuse;
	struct list all;
};

void tracks_init(struct tracks *t);

/* Copies the settings and starts running them. A command that is already tracked keeps its state.
 * A new one passes if `presume_passing`; otherwise it fails until its first run has decided. */
void tracks_configure(
	struct tracks *t, const struct config_track *conf, size_t n, bool presume_passing);

/* Kills running commands and forgets all. May be called again. */
void tracks_release(struct tracks *t);

/* Tests whether only required commands that have no result yet count as failing. */
bool tracks_are_pending(const struct tracks *t);

/* Describe the first failing command that is required, or that is not. NULL: there is none. */
const char *tracks_failure(const struct tracks *t);
const char *tracks_optional_failure(const struct tracks *t);

#endif
