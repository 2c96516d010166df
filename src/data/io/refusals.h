/* A ring of recently refused connections and requests, for `show errors` and `diagnose`. */
#ifndef DATA_IO_REFUSALS_H
#define DATA_IO_REFUSALS_H

#include "base/mono.h"
#include "runtime/message.h"

#include <stddef.h>

enum { REFUSALS_MAX = 64 };

struct refusals {
	struct {
		struct mono at;
		struct refusal_info error;
	} ring[REFUSALS_MAX];
	uint64_t n; /* entries ever added */
};

/* Adds an entry, overwriting the oldest. Ignores e->age_ms. */
void refusals_add(struct refusals *r, const struct refusal_info *e, struct mono now);

/* Returns a copy for the caller to free, newest first, or NULL if empty or out of memory. */
struct refusal_info *refusals_copy(const struct refusals *r, struct mono now, size_t *ret_n);

#endif
