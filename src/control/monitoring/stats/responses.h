/* `show responses`: recent status codes, failures and latency of each backend and server. A last row
 * has the responses that aegislb has made itself, if there are any. */
#ifndef CONTROL_MONITORING_STATS_RESPONSES_H
#define CONTROL_MONITORING_STATS_RESPONSES_H

#include "control/monitoring/stats/recent.h"
#include "control/monitoring/stats/table.h"

/* Set `json` and zero the rest. */
struct responses_cursor {
	bool json, begun;
	size_t backend, row;
};

/* Writes the next row. Returns false when the output is complete. */
bool responses_next(
	const struct subsystems *deps, struct responses_cursor *at, struct textbuf *out);

/* Writes a summary such as "40 finished, 30 failed; 2xx 10, 5xx 30 (500: 30); first byte …". */
void responses_summary(const struct recent_counts *c, struct textbuf *out);

#endif
