/* The format of CLUSTER_MESSAGE_OFFENSES, which tells the other nodes about recent offenses. */
#ifndef CONTROL_SECURITY_BANS_REPORT_H
#define CONTROL_SECURITY_BANS_REPORT_H

#include "base/span.h"
#include "runtime/message.h"

enum { REPORT_ENTRIES = 21, REPORT_BYTES = 1 + REPORT_ENTRIES * 22 };

/* Encodes at most REPORT_ENTRIES entries. The result points into `buf`. */
struct span offense_report_encode(
	const struct client_offenses *entries, size_t n, uint8_t buf[REPORT_BYTES]);

/* Returns the number of entries, which is 0 for a malformed message or an unknown version. */
size_t offense_report_decode(struct span value, struct client_offenses ret[REPORT_ENTRIES]);

#endif
