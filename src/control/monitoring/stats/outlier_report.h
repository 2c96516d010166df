/* Presents the result of outlier detection. A server that is down, drained or in maintenance is
 * reported as that alone, and counts as neither ejected nor hung. */
#ifndef CONTROL_MONITORING_STATS_OUTLIER_REPORT_H
#define CONTROL_MONITORING_STATS_OUTLIER_REPORT_H

#include "control/backends/servers/servers.h"
#include "textbuf/textbuf.h"

#include <jansson.h>

/* A returning server is still ejected. */
bool outlier_report_is_ejected(const struct server *s);
bool outlier_report_is_hung(const struct server *s);

/* Appends an indented line with the state and the evidence, if the server is ejected or hung. */
void outlier_report_write(const struct server *s, struct textbuf *out);

/* Returns the same as a new object, or a JSON null. Returns NULL if out of memory. */
json_t *outlier_report_json(const struct server *s);

#endif
