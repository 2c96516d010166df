/* The two encodings of the totals: traffic.json and the cluster's TRAFFIC message. */
#ifndef CONTROL_MONITORING_TRAFFIC_FORMAT_H
#define CONTROL_MONITORING_TRAFFIC_FORMAT_H

#include "control/monitoring/traffic/totals.h"

enum { TRAFFIC_FILE_VERSION = 1, TRAFFIC_MESSAGE_VERSION = 1, TRAFFIC_WHY_SIZE = 256 };

enum traffic_parse { TRAFFIC_PARSED, TRAFFIC_DAMAGED, TRAFFIC_NEWER, TRAFFIC_NO_MEMORY };

/* Parses the file into empty totals. On failure they stay empty and `why` has the cause. */
enum traffic_parse traffic_file_parse(
	struct span text, struct traffic_totals *ret, char why[TRAFFIC_WHY_SIZE]);

/* Returns the file's text, which the caller frees, or NULL if out of memory. */
char *traffic_file_text(const struct traffic_totals *l);

/* Likewise for one element of the file's array of series. */
char *traffic_series_text(const struct traffic_series *s);

/* Adds such an element to the totals, unless it is not JSON. An invalid row ends it. */
enum traffic_parse traffic_series_parse(struct span text, struct traffic_totals *l);

/* A pass over this node's rows. Set `since` and zero the rest. */
struct traffic_cursor {
	uint32_t since; /* skip earlier days, and the months before this day's */
	size_t series;
	unsigned row;
};

/* Encodes the next rows that fit in `size` bytes, at least 300, and returns the length. The pass is
 * complete when at->series reaches l->n_local. */
size_t traffic_message_write(const struct traffic_totals *l, enum traffic_tier tier,
	struct traffic_cursor *at, uint8_t *buf, size_t size);

/* Stores the rows of a message from `node`. Returns false and stores nothing if it is malformed. */
bool traffic_message_read(struct span message, const char *node, struct traffic_totals *l);

#endif
