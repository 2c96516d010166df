/* Detects a stalled worker from its progress counter. The caller must wake idle workers between
 * checks. */
#ifndef CONTROL_CORE_WORKERS_WATCHDOG_H
#define CONTROL_CORE_WORKERS_WATCHDOG_H

#include "base/mono.h"

#include <stdbool.h>
#include <stdint.h>

enum { WATCHDOG_STUCK_MS = 4000 };

struct watchdog {
	uint64_t progress; /* the counter at the last check */
	struct mono moved_at;
	bool stuck;
};

/* WATCHDOG_RECOVERED and WATCHDOG_GOT_STUCK are transitions, each reported once. */
enum watchdog_result {
	WATCHDOG_RUNNING,
	WATCHDOG_RECOVERED,
	WATCHDOG_IS_STUCK,
	WATCHDOG_GOT_STUCK
};

/* Checks one worker; call about once a second. A check that is itself late does not count
 * against the worker, since the whole process may have been suspended. */
enum watchdog_result watchdog_check(
	struct watchdog *w, uint64_t progress, struct mono now, uint64_t since_last_us);

static inline bool watchdog_is_running(enum watchdog_result n)
{
	return n == WATCHDOG_RUNNING || n == WATCHDOG_RECOVERED;
}

#endif
