/* Finds the hosts that a revision breaks. It tests them before the revision is tried, and again while it
 * runs. Only a test that passed before can fail the trial. */
#ifndef CONTROL_LIFECYCLE_SHARED_CONFIG_WATCH_H
#define CONTROL_LIFECYCLE_SHARED_CONFIG_WATCH_H

#include "control/lifecycle/shared_config/host_tests.h"
#include "rollout/records.h"

struct watch;

/* Returns NULL if out of memory. `report` is called from the loop, and may stop the watch. Its steps are:
 *
 *   ROLLOUT_READY    The tests before the trial are done.
 *   ROLLOUT_WORKING  All tests have passed once with the revision.
 *   ROLLOUT_PASSED   They have passed again a little later. The text may warn of a new host that does not work.
 *   ROLLOUT_FAILED   The text names the host and the cause. */
struct watch *watch_new(const struct shared_config_deps *deps,
	void (*report)(void *arg, enum rollout_step step, const char *text), void *arg);

/* Accepts NULL. */
void watch_free(struct watch *w);

/* Tests the running configuration's hosts that `next` should keep, and ends with ROLLOUT_READY. Keeps no pointer
 * to `next`. Returns false if out of memory. */
bool watch_prepare(struct watch *w, const struct config *next);

/* Starts the tests once that configuration runs. `activated` is when it was loaded. */
void watch_start(struct watch *w, struct mono activated);

/* Cancels all tests and forgets their results. */
void watch_stop(struct watch *w);

#endif
