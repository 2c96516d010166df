/*
 * Detects a server that is unreachable from this node only. Any server failure looks like that
 * until the peers have checked too. So the server must be down here for longer than a peer's check
 * takes, and a peer must have had a successful check since it went down.
 */
#ifndef HEALTH_REACH_H
#define HEALTH_REACH_H

#include "base/mono.h"

#include <stdbool.h>
#include <stdint.h>

enum { REACH_DELAY_MIN_MS = 3000 };

struct reach {
	struct mono down_since; /* 0 if local checks do not have the server down */
	bool lost;		/* unreachable from this node only */
};

struct reach_input {
	bool down;	/* according to local checks */
	bool others_up; /* a live peer reports the server up */
	struct mono
		others_up_at; /* those peers' last successful check, in local time; 0 if unknown */
};

/* Returns the longest time that a peer's next check can take. */
uint64_t reach_delay_ms(uint64_t interval_ms, uint64_t timeout_ms);

/* Updates `lost` and returns whether it changed. It ends with "up" here or "down" elsewhere. */
bool reach_update(
	struct reach *r, struct mono now, const struct reach_input *input, uint64_t delay_ms);

/* Returns when reach_update() must be called again, or MONO_NEVER. */
struct mono reach_due(const struct reach *r, struct mono now, uint64_t delay_ms);

#endif
