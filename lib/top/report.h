/* The rows of `show top`, and their binary form (doc/internals/protocol.md#top). A worker reports to its
 * control thread in that form, and so does a member to the node that has asked it. */
#ifndef TOP_REPORT_H
#define TOP_REPORT_H

#include "base/hostname.h"
#include "base/span.h"

enum { TOP_WINDOW_MINUTES = 5, TOP_PATH_MAX = 160 };

enum top_list { TOP_CLIENTS, TOP_REQUESTED, TOP_SLOWEST, TOP_FAILING, TOP_LISTS };

struct top_counts {
	uint64_t requests, bytes;
	uint64_t errors;	 /* 5xx, broken responses, and clients that gave up */
	uint64_t client_errors;	 /* 4xx */
	uint64_t sum_us, max_us; /* the time to the first byte */
};

/* The texts have only printable ASCII characters, and no spaces. */
struct top_row {
	struct top_counts counts;
	uint64_t _score;
	bool is_client, _is_kept;
	char host[HOSTNAME_SIZE];    /* "" for a client, and for a request without a valid host */
	char name[TOP_PATH_MAX + 1]; /* the path, or the client's address */
};

/* A zeroed report is empty. */
struct top_report {
	struct top_row *rows;
	size_t n, _room;
	bool is_approximate; /* the counts may be too low */
	bool _is_cut;	     /* rows were dropped, which the other parts may have too */
};

static inline void top_counts_add(struct top_counts *sum, const struct top_counts *c)
{
	sum->requests += c->requests;
	sum->bytes += c->bytes;
	sum->errors += c->errors;
	sum->client_errors += c->client_errors;
	sum->sum_us += c->sum_us;
	sum->max_us = c->max_us > sum->max_us ? c->max_us : sum->max_us;
}

static inline uint64_t top_mean_us(const struct top_counts *c)
{
	return c->requests > 0 ? c->sum_us / c->requests : 0;
}

void top_report_release(struct top_report *r);

/* Appends a row, and replaces any other character in its texts with '?'. Out of memory, the report
 * becomes approximate. */
void top_report_append(struct top_report *r, bool is_client, struct span host, struct span name,
	const struct top_counts *c);

/* Appends an encoded report. Returns false, and keeps the rows so far, if it is malformed. */
bool top_report_read(struct top_report *r, struct span bytes);

/* Adds up the rows with the same names. */
void top_report_merge(struct top_report *r);

/* Sorts the rows of a merged report so that a list comes first, and returns its length, up to `max`. */
size_t top_report_sort(struct top_report *r, enum top_list list, size_t max);

/* Encodes the first `max` rows of each list, and releases the report. The caller frees the result. Returns
 * NULL if out of memory. */
uint8_t *top_report_finish(struct top_report *r, size_t max, size_t *ret_n);

#endif
