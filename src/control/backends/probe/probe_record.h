/* What a probe saw on one connection, for callers that explain a failure. A probe with a record does
 * not judge the reply. It keeps the start of whatever arrives, even if that is not HTTP. */
#ifndef CONTROL_BACKENDS_PROBE_PROBE_RECORD_H
#define CONTROL_BACKENDS_PROBE_PROBE_RECORD_H

#include "control/backends/servers/servers.h"
#include "textbuf/textbuf.h"

/* The step in which the connection ended. For the last, see probe_plan.may_not_be_http. */
enum probe_stage { STAGE_CONNECT, STAGE_HANDSHAKE, STAGE_REQUEST, STAGE_NOT_HTTP };

struct probe_record {
	struct addr source;	   /* known as soon as the probe has started; AF_UNSPEC: none */
	struct check_result check; /* stored by the caller; explains a failed handshake */
	enum probe_stage stage;
	int error;	 /* an errno; EPROTO: a TLS error; 0: none, or the peer closed */
	bool got_alert;	 /* the peer speaks TLS, and refused */
	bool is_http2;	 /* the reply starts with a SETTINGS frame */
	unsigned status; /* of an HTTP/1 response; 0: none */
	uint64_t ms;	 /* until the first byte of the reply, or the end */
	uint8_t reply[32768];
	size_t n_reply;
	size_t received; /* also counts the bytes that did not fit */
};

/* Returns the value of a header in the reply, or an empty span. `name` is in lower case. */
struct span probe_record_header(const struct probe_record *r, const char *name);

/* Iterates over the lines of a header. *at starts as 0. */
bool probe_record_next_header(
	const struct probe_record *r, const char *name, size_t *at, struct span *ret_value);

/* Returns the start of the body. Its chunks have been joined. */
struct span probe_record_body(const struct probe_record *r);

/* Appends the outcome, such as "200 OK in 3 ms". */
void probe_record_describe(const struct probe_record *a, struct textbuf *out);

#endif
