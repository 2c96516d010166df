/* Applies one fault to a settled cluster with the default profile. A brief gap must not move the
 * VIP, and a real failure must move it in time. */
#ifndef SIM_GAPS_H
#define SIM_GAPS_H

#include <stdbool.h>
#include <stdint.h>

/* Runs `n` seeds, and prints each failure. One seed alone prints its trace. */
bool gaps_run(uint64_t first, uint64_t n);

#endif
