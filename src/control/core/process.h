/* The current configuration and lifecycle phase of this process. Only lifecycle/ and the daemon write them; every other
 * subsystem gets a const pointer. A reload replaces `config` and `generation`, so do not keep either across callbacks.
 *
 * Conventions for all of src/control, unless a header says otherwise:
 * - Everything runs on the control thread.
 * - A constructor copies its `struct ..._deps`, which lists what the subsystem uses. Those objects must outlive it.
 * - A constructor returns NULL if out of memory. A function that takes `why` writes the reason for a failure there. */
#ifndef CONTROL_CORE_PROCESS_H
#define CONTROL_CORE_PROCESS_H

#include "base/mono.h"
#include "config/config.h"
#include "runtime/generation.h"

enum process_phase { PROCESS_SERVING, PROCESS_DRAINING, PROCESS_STOPPED };

struct process {
	const struct config *config;   /* belongs to `generation` */
	struct generation *generation; /* the newest */
	struct generations *generations;
	enum process_phase phase;
	const char *read_only_reason; /* set while an upgrade forbids changes, else NULL */
	struct mono started;
	uint64_t started_wall_us;
};

/* Returns whether a hot upgrade has replaced this process. */
static inline bool process_has_successor(const struct process *p)
{
	return p->phase == PROCESS_DRAINING && p->read_only_reason;
}

#endif
