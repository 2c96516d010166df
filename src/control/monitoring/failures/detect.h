/* Finds out which protocol a server speaks. It tries the configured one and, if that fails, the others:
 * with and without TLS, HTTP/2 and a PROXY header, and with the host as its SNI name. */
#ifndef CONTROL_MONITORING_FAILURES_DETECT_H
#define CONTROL_MONITORING_FAILURES_DETECT_H

#include "control/backends/probe/test_request.h"
#include "textbuf/textbuf.h"

struct detection;

/* Starts the detection with the request `first`, and later calls its `done` once from the loop. If that
 * request has a path, no other protocol is tried. Borrows its host and headers until then. Returns NULL if out of memory. */
struct detection *detection_start(const struct test_request_setup *first);

/* Cancels the detection if it is running. Accepts NULL. */
void detection_free(struct detection *d);

/* Returns the result of the attempt with the configured protocol. */
const struct probe_record *detection_first(const struct detection *d);

/* Appends the mismatch and its fix. Returns false, appending nothing, if none was found. */
bool detection_explain(const struct detection *d, struct textbuf *out);

#endif
