/*
 * Rise/fall counting of health check results, like HAProxy's check.health. A score below `rise`
 * means down, and rise to rise + fall - 1 means up. A state change jumps to the far end, so that
 * changing back takes the full count. A new server starts up, but its first failed check takes it
 * down.
 */
#ifndef HEALTH_HEALTH_H
#define HEALTH_HEALTH_H

#include <stdbool.h>
#include <stdint.h>

struct health {
	int score;
	int rise, fall; /* each at least 1 */
};

enum health_change { HEALTH_UNCHANGED, HEALTH_WENT_UP, HEALTH_WENT_DOWN };

void health_init(struct health *h, int rise, int fall);

/* Records one check result. One that confirms the current state resets the opposite count. */
enum health_change health_feed(struct health *h, bool ok);

static inline bool health_is_up(const struct health *h)
{
	return h->score >= h->rise;
}

/*
 * Returns the two numbers of HAProxy's status string. "UP 2/3": 2 more failures, of fall = 3, take
 * the server down. "DOWN 1/2": 1 of rise = 2 successes so far.
 */
void health_count(const struct health *h, int *ret_have, int *ret_want);

/*
 * Returns the number of results that the last state change needed, for "(3/3)" in the log. A new
 * server's first failed check counts as all of them.
 */
static inline int health_crossed(const struct health *h)
{
	return health_is_up(h) ? h->rise : h->fall;
}

/* Forces the state to fully up or fully down, as an operator's command does. */
void health_force(struct health *h, bool up);

/* Adopts a peer's state before the first local check. That check alone can then reverse it. */
void health_adopt(struct health *h, bool up);

/*
 * Returns the slow-start weight of a server that came up since_up_us ago. As in HAProxy, it grows
 * in steps from 1 to `weight` over slow_start_us (0: no slow start). Weight 0 stays 0. Scale all
 * servers' weights first, by 16 for example, or a weight of 1 cannot ramp up.
 */
unsigned health_slow_start_weight(unsigned weight, uint64_t since_up_us, uint64_t slow_start_us);

/* Returns the length of one slow-start step: a twentieth of the period, and at least a second. */
uint64_t health_slow_start_step_us(uint64_t slow_start_us);

#endif
