/* Presents the result of outlier detection. */
#ifndef CONTROL_MONITORING_STATS_OUTLIER_REPORT_H
#define CONTROL_MONITORING_STATS_OUTLIER_REPORT_H

#include "control/backends/servers/servers.h"
#include "textbuf/textbuf.h"

#include <jansson.h>

/* Appends an indented line with the state and the evidence, if the server is ejected or hung. */
void outlier_report_write(const struct server *s, struct textbuf *out);

/* Returns the same as a new object, or a JSON null. Returns NULL if out of memory. */
json_t *outlier_report_json(const struct server *s);

#endif
