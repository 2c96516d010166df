/* Runs seeds in which two or three balancers crash, restart, are upgraded and lose each other for up
 * to a minute, while the provider's API is slow or fails. Some of the faults are permanent. The
 * provider must be right two minutes after the last one. One history in eight has only ordinary
 * restarts of a standby, which must call nobody. */
#ifndef SIM_HISTORIES_H
#define SIM_HISTORIES_H

#include <stdbool.h>
#include <stdint.h>

/* Prints the failures and a summary, or the trace if `n` is 1. Returns whether all passed. */
bool histories_run(uint64_t first, uint64_t n);

#endif
