/* One request and its response, independent of the client's protocol. The exchange validates and
 * routes the request, runs the middleware chain, and calls the route's handler. */
#ifndef DATA_HTTP_EXCHANGE_H
#define DATA_HTTP_EXCHANGE_H

#include "data/http/conn.h"
#include "data/http/edits.h"
#include "data/http/trailers.h"
#include "data/http/websocket.h"
#include "data/upstream/balancer.h"
#include "http/flow.h"
#include "http/request.h"
#include "runtime/access_record.h"

/* Log fields, which outlive the request head. */
struct http_log_text {
	uint8_t host_len, method_len;
	uint16_t path_len, agent_len;
	uint8_t subject_len;
	uint8_t bytes[ACCESS_NAME_MAX + ACCESS_METHOD_MAX + ACCESS_PATH_MAX + ACCESS_AGENT_MAX +
		      ACCESS_SUBJECT_MAX];
};

/* The client's protocol: an HTTP/1 connection or a stream of HTTP/2 or HTTP/3. */
struct http_protocol {
	/* Reads more of the request body into *x->in. */
	enum http_read_result (*read)(struct http_exchange *x);
	/* Sends x->out and x->rest. Returns 0 when done, -EAGAIN, or another negative errno. */
	int (*send)(struct http_exchange *x);
	/* Watches the client for events. Returns false if out of memory. */
	bool (*watch)(struct http_exchange *x);
	/* Tests whether the client has closed or reset. */
	bool (*is_gone)(const struct http_exchange *x);
	/* Ends the response or tunnel. The client may keep sending. */
	void (*end)(struct http_exchange *x);
	/* Continue now, continue by the end of this iteration, or abort. Each may free the
	 * exchange. */
	void (*drive)(struct http_exchange *x);
	void (*wake)(struct http_exchange *x);
	void (*finish)(struct http_exchange *x, enum end_reason reason);
	bool is_http1; /* bodies use HTTP/1 framing directly on conn->link */
};

enum http_phase {
	HTTP_PHASE_LOCAL,     /* sending a local response */
	HTTP_PHASE_SUSPENDED, /* waiting for a middleware */
	HTTP_PHASE_CHOOSE,    /* selecting a server, or queued */
	HTTP_PHASE_BACKOFF,   /* waiting before a retry */
	HTTP_PHASE_EXCHANGE,  /* from connecting to the end of the response */
	HTTP_PHASE_TUNNEL,    /* the server has switched protocols */
};

struct http_exchange {
	struct http_conn *conn;
	const struct http_protocol *protocol;
	struct http_buffer **in;     /* unconsumed client input */
	struct addr client;	     /* the peer, or the visitor that client_address names */
	struct mono started;	     /* arrival of the first byte */
	struct http_request request; /* its spans are valid until the handler has started */
	struct http_buffer *out;     /* output for the client */
	struct span rest;	     /* sent after `out`; borrowed from the configuration */
	uint64_t bytes_in, bytes_out;
	uint32_t connect_us, first_byte_us; /* since `started` */
	uint32_t server_id;		    /* UINT32_MAX: none */
	uint16_t backend;		    /* slot; UINT16_MAX: none */
	int16_t route;			    /* in its generation */
	pin_t pin;
	uint16_t status;    /* 0: no response yet */
	uint8_t reason;	    /* enum end_reason */
	bool has_expect;    /* the head has Expect: 100-continue, even without a body */
	bool is_request;    /* the head was parsed */
	bool closes;	    /* close the connection after the response */
	bool has_open_body; /* the protocol signals the end of the body */

	/* Middleware */
	struct http_chain_run *chain; /* NULL: the route has none */
	struct http_edits request_edits;
	struct span server_host;	      /* replaces Host if it is not empty */
	struct http_body_filter *body_filter; /* NULL: none, or it has finished */
	uint32_t counted_by_rule;	      /* the last auto_ban rule that counted the response */
	bool is_auth_request;		      /* to a forward_auth service */
	bool is_blameless;		      /* auto_ban must not count the response */

	/* Proxy */
	enum http_phase phase;
	struct balancer_state choice;
	struct http_upstream *upstream;
	struct list waiting; /* in the backend's queue */
	struct timer timer;
	struct mono active;	       /* the last progress or change of phase */
	struct http_buffer *to_server; /* holds the whole request while `replayable` */
	uint32_t sent;		       /* bytes of to_server */
	int error;		       /* a positive errno */
	struct http_flow request_body, response_body;
	struct http_trailers request_trailers, response_trailers;
	uint16_t server_index; /* server index in the snapshot */
	uint8_t retries, refusals;
	uint16_t extra_slashes; /* leading slashes that are not forwarded */
	uint32_t interim_bytes; /* total of the 1xx heads */
	uint32_t reset_code;	/* from the server's RST_STREAM; 0: none */
	bool path_stripped;	/* a rewrite removed the whole path, which is now "/" */
	bool waits_for_any;	/* queued without a preferred server */
	bool counts_server;	/* in load->active */
	bool server_opened;	/* counted as opened at its server */
	bool has_proxy_header;
	bool binds_upstream; /* the server connection is authenticated as this client */
	bool replayable;     /* the request can be sent to another server */
	bool send_broken;    /* the server accepts no more data */
	bool asked_upgrade;
	bool response_keeps_alive;
	bool keeps_up;	   /* the last send to the client did not block */
	bool moved;	   /* this relay step made progress */
	bool acknowledged; /* a quick TCP ACK was sent to the server */
	bool timed_out;
	bool client_ended, server_ended;	     /* of a tunnel */
	bool asks_tunnel;			     /* a WebSocket over HTTP/2 */
	char websocket_accept[WEBSOCKET_ACCEPT + 1]; /* expected from the server */
	bool client_is_secure;			     /* set only for sticky cookies and redirects */
	bool renews_cookie;			     /* the sticky cookie must be renewed */

	struct http_log_text log;
	struct http_head head;
};

/* Returns NULL if out of memory. */
struct http_exchange *http_exchange_new(
	struct http_conn *c, const struct http_protocol *protocol, struct http_buffer **in);
void http_exchange_free(struct http_exchange *x);

/* Tests whether the server's whole response has been written to x->out. */
static inline bool http_exchange_response_done(const struct http_exchange *x)
{
	if (x->phase == HTTP_PHASE_TUNNEL)
		return x->server_ended;
	return x->status != 0 && x->response_body.done && !x->body_filter;
}

/* Return the configuration that the exchange has pinned. */
const struct generation *http_exchange_generation(const struct http_exchange *x);
const struct config_listener *http_exchange_listener(const struct http_exchange *x);

/* Handles the request whose parsed head starts *x->in, and consumes the head. */
void http_exchange_begin(struct http_exchange *x);

/* Responds with an error. `why` is shown to the client and may be NULL. */
void http_exchange_refuse(
	struct http_exchange *x, unsigned status, enum end_reason reason, const char *why);

/* Responds with the parse error in x->head. */
void http_exchange_refuse_head(struct http_exchange *x);

#endif
