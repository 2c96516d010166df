/* Bytes per node, service, day and month. The totals have a bounded size and do no I/O. */
#ifndef CONTROL_MONITORING_TRAFFIC_TOTALS_H
#define CONTROL_MONITORING_TRAFFIC_TOTALS_H

#include "base/span.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
	TRAFFIC_DAYS = 62,
	TRAFFIC_MONTHS = 24,
	TRAFFIC_NAME_SIZE = 256,
	TRAFFIC_LOCAL_MAX = 512,   /* this node's services; the rest add up in TRAFFIC_OTHER */
	TRAFFIC_REMOTE_MAX = 2048, /* the series of all other nodes; the rest are dropped */
	TRAFFIC_PERIOD_TEXT = 16,
};

#define TRAFFIC_OTHER "(other)"

/* A node's distance from the clients. The cluster total counts only the lowest tier. */
enum traffic_tier { TRAFFIC_TIER_VIP, TRAFFIC_TIER_DIRECT, TRAFFIC_TIER_PROXIED };

struct traffic_row {
	uint32_t period; /* YYYYMMDD for a day and YYYYMM00 for a month, in UTC */
	uint64_t in, out;
};

struct traffic_series {
	char node[TRAFFIC_NAME_SIZE];	 /* "" for this node */
	char service[TRAFFIC_NAME_SIZE]; /* "" for the entry that holds another node's tier */
	enum traffic_tier tier;
	unsigned n_rows;
	struct traffic_row rows[TRAFFIC_DAYS + TRAFFIC_MONTHS]; /* sorted by period */
};

/* A zeroed struct is empty. Series are sorted by node and service, so this node's come first. */
struct traffic_totals {
	struct traffic_series **series;
	size_t n, n_local;
};

static inline bool traffic_is_month(uint32_t period)
{
	return period % 100 == 0;
}

static inline uint32_t traffic_month_of(uint32_t period)
{
	return period - period % 100;
}

/* Returns the UTC day of a Unix time. */
uint32_t traffic_day_of(uint64_t wall_us);
bool traffic_period_is_valid(uint32_t period);

/* Formats "2026-12-25" or "2026-12". Returns `buf`. */
const char *traffic_period_text(uint32_t period, char buf[TRAFFIC_PERIOD_TEXT]);

/* Copies a name. Returns false if it is too long or is not printable ASCII. */
bool traffic_name_copy(struct span name, char ret[TRAFFIC_NAME_SIZE]);

/* Returns a series, or NULL. */
const struct traffic_series *traffic_totals_find(
	const struct traffic_totals *l, const char *node, const char *service);

/* Finds or creates a series. Returns NULL if out of memory or beyond TRAFFIC_REMOTE_MAX. */
struct traffic_series *traffic_totals_series(
	struct traffic_totals *l, const char *node, const char *service);

/* Adds to a row of this node, or replaces a row of another node. Evicts the oldest day or month. */
void traffic_series_put(struct traffic_series *s, const struct traffic_row *row);

/* Puts every row of `from` into `to`. */
void traffic_totals_merge(struct traffic_totals *to, const struct traffic_totals *from);

/* Removes from `l` the rows and series of other nodes that would not change `known`. */
void traffic_totals_drop_known(struct traffic_totals *l, const struct traffic_totals *known);

/* Frees room in full totals by removing the series that were idle for TRAFFIC_MONTHS. */
void traffic_totals_expire(struct traffic_totals *l, uint32_t today);

/* Frees the series and leaves the totals empty. */
void traffic_totals_release(struct traffic_totals *l);

#endif
