/* The mark at the start of a record's comment, by which a cluster knows its records:
 *
 *	aegislb 1a2b3c4d/17 lb-01; the operator's own comment
 *
 * It has the cluster, a heartbeat and the node. Records outlive releases, so the format cannot change. */
#ifndef DNSSYNC_MARK_H
#define DNSSYNC_MARK_H

#include "dnssync/dnssync.h"

struct dnssync_mark {
	uint32_t cluster;
	uint32_t heartbeat; /* 0: another member wrote the mark */
	char node[DNSSYNC_NODE_SIZE];
};

/* Returns the text after the mark, or NULL if the comment has none. */
const char *dnssync_mark_read(const char *comment, struct dnssync_mark *ret);

/* Adds or replaces the mark, and keeps as much of the other text as the provider accepts. */
void dnssync_mark_write(char comment[DNSSYNC_COMMENT_SIZE], const struct dnssync_mark *mark);

#endif
