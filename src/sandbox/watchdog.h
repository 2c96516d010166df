/* Kills a keeper that has stopped running. The node then exits as after the keeper's crash. */
#ifndef SANDBOX_WATCHDOG_H
#define SANDBOX_WATCHDOG_H

#include <stdatomic.h>
#include <stdbool.h>

#define WATCHDOG_CAUSE "the keeper process has been stopped or frozen for 10 s"

enum { WATCHDOG_HEARTBEAT_MS = 500 };

struct watchdog_target {
	const atomic_uint *heartbeats; /* in shared memory; the keeper increments it */
	int kill_pipe;		       /* a write or the last close kills the keeper */
	int stat;		       /* the keeper's /proc/PID/stat, or -1 */
};

/* Sets the keeper to watch, and takes the descriptors. */
void watchdog_set_target(struct watchdog_target keeper);

/* Starts the thread, which ends with the keeper. Call it after filter_install(). Returns 0 or an errno. */
int watchdog_start(void);

/* Tests whether the keeper has not run for a second, although it waits neither for a CPU nor for storage. */
bool watchdog_is_keeper_stopped(void);

bool watchdog_has_killed_keeper(void);

#endif
