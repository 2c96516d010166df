/* A large traffic.json has spaces before the end of its array, and a save overwrites some of them
 * with further elements (doc/internals/decisions/029-saving-changes.md). Does no I/O. */
#ifndef CONTROL_MONITORING_TRAFFIC_PADDING_H
#define CONTROL_MONITORING_TRAFFIC_PADDING_H

#include "control/monitoring/traffic/format.h"
#include "textbuf/textbuf.h"

/* Bytes to write over the padding. The caller releases `bytes`. */
struct traffic_patch {
	size_t offset;
	struct textbuf bytes;
};

/* Pads a result of traffic_file_text() that has a series to about twice its size. Returns a string
 * that the caller frees, or NULL if out of memory. */
char *traffic_padding_add(const char *text);

/* Makes the patch that adds `changes` to a valid file. The file stays valid with any subset of the
 * patch's disk sectors. Returns false if the changes do not fit, or if out of memory. */
bool traffic_padding_patch(
	struct span file, const struct traffic_totals *changes, struct traffic_patch *ret);

/* Reads the intact lines of a damaged file into empty totals. They stay empty on failure. */
enum traffic_parse traffic_padding_recover(struct span file, struct traffic_totals *ret);

#endif
