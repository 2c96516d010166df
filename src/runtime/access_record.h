/* The binary record of a finished connection or request. A worker copies it into its ring, and
 * the control thread formats it. */
#ifndef RUNTIME_ACCESS_RECORD_H
#define RUNTIME_ACCESS_RECORD_H

#include "config/config.h"
#include "net/addr.h"
#include "runtime/counters.h"

#include <stdint.h>

enum {
	ACCESS_RING_BYTES = 1 << 20, /* the size of each worker's ring buffer */
	ACCESS_NAME_MAX = 255,
	ACCESS_ALPN_MAX = 32,
	ACCESS_METHOD_MAX = 32,
	ACCESS_PATH_MAX = 1024,
	ACCESS_AGENT_MAX = 256,
	ACCESS_REFERER_MAX = 256,
	ACCESS_SUBJECT_MAX = 128,
	ACCESS_USER_MAX = 255, /* no user has a longer name */
	ACCESS_REQUEST_ID_MAX = 64,
	ACCESS_TEXTS_MAX = ACCESS_NAME_MAX + ACCESS_ALPN_MAX + ACCESS_METHOD_MAX + ACCESS_PATH_MAX +
			   ACCESS_AGENT_MAX + ACCESS_REFERER_MAX + ACCESS_SUBJECT_MAX +
			   ACCESS_USER_MAX + ACCESS_REQUEST_ID_MAX,
};

/* The client's protocol. */
enum access_version {
	ACCESS_PASSTHROUGH,
	ACCESS_HTTP_NONE, /* no request was read */
	ACCESS_HTTP_1_0,
	ACCESS_HTTP_1_1,
	ACCESS_HTTP_2,
	ACCESS_HTTP_3,
};

/* In the ring buffer, these strings follow the record in this order, truncated to the limits above. */
struct access_texts {
	struct span name; /* the SNI name or Host */
	struct span alpn; /* the first protocol offered */
	struct span method, path, agent, referer;
	struct span subject; /* of the client certificate */
	struct span user, request_id;
};

struct access_record {
	uint64_t end_wall_us; /* wall clock at the end */
	uint64_t bytes_in, bytes_out;
	uint32_t hello_us, connect_us, first_byte_us; /* since accept; 0: not reached */
	uint32_t restart_wait_ms;		      /* spent waiting for a restart */
	uint64_t total_us;
	struct addr client;
	uint32_t server_id;	    /* UINT32_MAX: none */
	uint32_t generation;	    /* struct generation.number */
	uint16_t listener, backend; /* slots; backend UINT16_MAX: none */
	int16_t route;	/* index in the listener's routes; -1: default_backend or none */
	uint8_t reason; /* enum end_reason */
	uint8_t retries;
	uint8_t name_len, alpn_len;
	uint8_t version; /* enum access_version */
	uint8_t method_len;
	uint16_t path_len, agent_len, referer_len;
	uint16_t status; /* HTTP status; 0: none */
	uint8_t subject_len, user_len, request_id_len;
	bool is_secure;	    /* HTTP: the client's connection has TLS */
	bool has_alpn;	    /* HTTP: the protocol in `version` was negotiated in TLS */
	bool is_from_peer;  /* the request came from peer_node, and did not go there */
	uint64_t peer_node; /* the other member of a forwarded request; 0: none */
};

static inline struct access_texts access_texts_of(const struct access_record *r)
{
	struct access_texts t;

	t.name = span_of(r + 1, r->name_len);
	t.alpn = span_of(span_end(t.name), r->alpn_len);
	t.method = span_of(span_end(t.alpn), r->method_len);
	t.path = span_of(span_end(t.method), r->path_len);
	t.agent = span_of(span_end(t.path), r->agent_len);
	t.referer = span_of(span_end(t.agent), r->referer_len);
	t.subject = span_of(span_end(t.referer), r->subject_len);
	t.user = span_of(span_end(t.subject), r->user_len);
	t.request_id = span_of(span_end(t.user), r->request_id_len);
	return t;
}

static inline const char *access_version_name(const struct access_record *r)
{
	switch ((enum access_version)r->version) {
	case ACCESS_HTTP_1_0:
		return "1.0";
	case ACCESS_HTTP_1_1:
		return "1.1";
	case ACCESS_HTTP_2:
		return "2.0";
	case ACCESS_HTTP_3:
		return "3.0";
	case ACCESS_HTTP_NONE:
	case ACCESS_PASSTHROUGH:
		break;
	}
	return "-";
}

#endif
