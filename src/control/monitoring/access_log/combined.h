/* Formats an access record in Apache's vhost_combined format. */
#ifndef CONTROL_MONITORING_ACCESS_LOG_COMBINED_H
#define CONTROL_MONITORING_ACCESS_LOG_COMBINED_H

#include "runtime/access_record.h"
#include "textbuf/textbuf.h"

/* Replaces `out` with the record's line, without a newline. Returns false if the format has no line for the record,
 * or if out of memory. */
bool access_combined_format(struct textbuf *out, const struct access_record *r);

#endif
