#include "data/io/refusals.h"

#include <stdlib.h>
#include <sys/param.h>

void refusals_add(struct refusals *r, const struct refusal_info *e, struct mono now)
{
	r->ring[r->n % REFUSALS_MAX].at = now;
	r->ring[r->n % REFUSALS_MAX].error = *e;
	r->n++;
}

struct refusal_info *refusals_copy(const struct refusals *r, struct mono now, size_t *ret_n)
{
	size_t n = MIN(r->n, REFUSALS_MAX);
	struct refusal_info *copy = n > 0 ? malloc(n * sizeof(*copy)) : NULL;

	*ret_n = copy ? n : 0;
	for (size_t i = 0; i < *ret_n; i++) {
		size_t slot = (r->n - 1 - i) % REFUSALS_MAX;

		copy[i] = r->ring[slot].error;
		copy[i].age_ms = mono_diff_us(r->ring[slot].at, now) / 1000;
	}
	return copy;
}
