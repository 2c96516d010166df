/* Counts one worker's requests of the last minutes, by path and by client, in bounded memory.
 *
 * A name can be in only one set of TOP_WAYS slots. If that is full, a new name replaces the one that matters
 * least, so a scanner's paths replace each other, and not those that are busy, slow or failing. */
#ifndef TOP_TABLE_H
#define TOP_TABLE_H

#include "base/mono.h"
#include "top/report.h"

enum { TOP_WAYS = 8, TOP_PATH_SETS = 128, TOP_CLIENT_SETS = 64 };

struct top_request {
	struct span host, target; /* as sent */
	uint8_t client[16];	  /* IPv4 is mapped */
	struct top_counts counts;
};

struct top_table;

/* `seed` is random, so that clients cannot aim at a set. Returns NULL if out of memory. */
struct top_table *top_table_new(uint64_t seed);
void top_table_free(struct top_table *t);

void top_table_add(struct top_table *t, struct mono now, const struct top_request *q);

/* Appends the rows of a normalized host, or of all hosts for "". Paths lose their parameters and tokens. */
void top_table_report(struct top_table *t, struct mono now, const char *host, struct top_report *r);

#endif
