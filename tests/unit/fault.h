/*
 * Makes the n-th allocation fail, to test every out-of-memory path. It affects code linked with
 * FAULT_WRAP, but not shared libraries.
 *
 *         for (unsigned n = 1; fault_next(n); n++) {
 *                 struct thing *t = thing_new();
 *                 if (fault_struck()) { … t is NULL, nothing leaks … } else { … t is complete … }
 *         }
 */
#ifndef FAULT_H
#define FAULT_H

#include <stdbool.h>

/* Arms the n-th allocation from now. Returns false once a whole run made fewer allocations. */
bool fault_next(unsigned n);

/* Disarms the fault and returns whether it was triggered. */
bool fault_struck(void);

#endif
