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

/* In the ring buffer, these strings follow the record, truncated to the limits above: SNI name or
 * Host, first ALPN protocol, method, target, user agent. */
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
	uint16_t path_len, agent_len;
	uint16_t status;     /* HTTP status; 0: none */
	uint8_t subject_len; /* the client certificate's subject follows the user agent */
	bool has_alpn;	     /* HTTP: the protocol in `version` was negotiated in TLS */
	bool is_from_peer;   /* the request came from peer_node, and did not go there */
	uint64_t peer_node;  /* the other member of a forwarded request; 0: none */
};

#endif
