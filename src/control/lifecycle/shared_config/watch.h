/* Finds the hosts that a revision breaks. It tests them before the revision is tried, and again while it
 * runs. Only a test that passed before can fail the trial. */
#ifndef CONTROL_LIFECYCLE_SHARED_CONFIG_WATCH_H
#define CONTROL_LIFECYCLE_SHARED_CONFIG_WATCH_H

#include "control/lifecycle/shared_config/host_tests.h"

enum watch_event {
	WATCH_READY,   /* the tests before the trial are done */
	WATCH_WORKING, /* all tests have passed once with the revision */
	WATCH_PASSED, /* and again a little later; the text may warn of new hosts that do not work */
	WATCH_FAILED, /* the text names the host and the cause */
};

struct watch;

/* `report` is called from the loop, and may stop the watch. Returns NULL if out of memory. */
struct watch *watch_new(const struct shared_config_deps *deps,
	void (*report)(void *arg, enum watch_event event, const char *text), void *arg);

/* Accepts NULL. */
void watch_free(struct watch *w);

/* Tests the running configuration's hosts that `next` keeps, and ends with WATCH_READY. Keeps no pointer
 * to `next`. Returns false if out of memory. */
bool watch_prepare(struct watch *w, const struct config *next);

/* Starts the tests once that configuration runs. `activated` is when it was loaded. */
void watch_start(struct watch *w, struct mono activated);

/* Cancels all tests and forgets their results. */
void watch_stop(struct watch *w);

#endif
