/* Formats an access record as key=value text or as JSON. */
#ifndef CONTROL_MONITORING_ACCESS_LOG_LINE_H
#define CONTROL_MONITORING_ACCESS_LOG_LINE_H

#include "control/monitoring/access_log/access_log.h"
#include "log/log.h"
#include "textbuf/textbuf.h"

/* Starts zeroed, except for `deps`. The owner releases `text`. */
struct access_line {
	const struct access_log_deps *deps;
	struct textbuf text;
	uint64_t second; /* the time cached in `time` */
	char time[LOG_TIME_MAX];
};

/* Replaces l->text with the record's line, without a newline. Returns false if out of memory. */
bool access_line_format(struct access_line *l, const struct access_record *r, bool json);

#endif
