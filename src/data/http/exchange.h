/* One request and its response, independent of the client's protocol. The exchange validates and
 * routes the request, runs the middleware chain, and calls the route's handler. */
#ifndef DATA_HTTP_EXCHANGE_H
#define DATA_HTTP_EXCHANGE_H

#include "data/http/conn.h"
#include "data/http/edits.h"
#include "data/http/wire/trailers.h"
#include "data/http/wire/websocket.h"
#include "data/upstream/assignment.h"
#include "http/flow.h"
#include "http/request.h"
#include "outlier/page.h"
#include "runtime/access_record.h"
#include "runtime/match.h"

/* Log fields, which outlive the request head. */
struct http_log_text {
	uint8_t host_len, method_len;
	uint16_t path_len, agent_len, referer_len;
	uint8_t subject_len, user_len, request_id_len;
	uint8_t bytes[ACCESS_NAME_MAX + ACCESS_METHOD_MAX + ACCESS_PATH_MAX + ACCESS_AGENT_MAX +
		      ACCESS_REFERER_MAX + ACCESS_SUBJECT_MAX];
	uint8_t user[ACCESS_USER_MAX]; /* set even without a log; see http_exchange_user() */
	uint8_t request_id[ACCESS_REQUEST_ID_MAX];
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
	/* Tests whether other requests may have used up the connection's upload window. May be NULL. */
	bool (*lacks_window)(const struct http_exchange *x);
	/* Ends the response or tunnel. The client may keep sending. */
	void (*end)(struct http_exchange *x);
	/* drive() moves the exchange's data now, and wake() by the end of this event loop
	 * iteration. finish() aborts the exchange. Each may free it. */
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
	HTTP_PHASE_RESTART,   /* queued until a server is ready: restart_wait */
	HTTP_PHASE_EXCHANGE,  /* from connecting to the end of the response */
	HTTP_PHASE_TUNNEL,    /* the server has switched protocols */
};

/* A handler that works on a request over time. It is in charge of every phase except LOCAL and
 * SUSPENDED. */
struct http_handler {
	/* Returns the timeout of the current phase, counted from x->active. 0: none. */
	uint64_t (*timeout_ms)(const struct http_exchange *x);
	/* Handles that timeout. Returns false to abort the exchange as silent for too long. */
	bool (*time_out)(struct http_exchange *x);
	void (*release)(struct http_exchange *x);
	/* Runs at x->review_at, and must change that. It must not end the exchange. */
	void (*review)(struct http_exchange *x);
};

/* Where a request is in its wait for a restart. proxy/restart/wait.h has the transitions. */
enum http_restart_state {
	HTTP_RESTART_TRYING,
	HTTP_RESTART_REFUSED,
	HTTP_RESTART_UNCONFIRMED,
	HTTP_RESTART_WAITING,
	HTTP_RESTART_FAILED,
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
	const char *why;	     /* the static text of http_exchange_refuse(); may be NULL */
	uint64_t bytes_in, bytes_out;
	uint32_t connect_us, first_byte_us; /* since `started`; 0: no server has got that far */
	struct assignment assigned;
	uint16_t listener;   /* the slot; the connection's, except after http_offload_enter() */
	int16_t route;	     /* in its generation */
	pin_t pin;	     /* its generation has both listeners; see reload.h */
	uint16_t status;     /* 0: no response yet */
	uint8_t reason;	     /* enum end_reason */
	bool has_expect;     /* the head has Expect: 100-continue, even without a body */
	bool is_request;     /* the head was parsed */
	bool is_probe;	     /* any request that a member makes itself, such as a health check */
	bool is_test;	     /* a member's test request */
	bool is_root;	     /* a GET or HEAD of "/" without a query */
	bool is_maintenance; /* the server's response is a 503 with Retry-After */
	bool closes;	     /* close the connection after the response */
	bool has_open_body;  /* the protocol signals the end of the body */

	/* Middleware */
	struct http_chain_run *chain; /* NULL: the route has none */
	struct http_edits request_edits;
	struct span server_host;	      /* replaces Host if it is not empty */
	struct http_body_filter *body_filter; /* NULL: none, or it has finished */
	uint32_t counted_by_rule;	      /* the last auto_ban rule that counted the response */
	uint32_t
		auth_backend; /* 1 + that of the forward_auth service that has not admitted the request */
	uint16_t auth_status; /* from that service; 0: none */
	bool is_auth_request; /* to a forward_auth service */
	uint8_t added_for;    /* the enum added_reason of the running or refusing middleware */
	bool is_private_file; /* shared caches must not store the folder's response */
	bool has_client_cert; /* the host has accepted a client certificate */
	bool is_blameless;    /* auto_ban must not count the response */

	/* Timeouts */
	enum http_phase phase;
	struct timer timer;
	struct mono active;	      /* the last progress or change of phase */
	struct mono next_stall_check; /* applies if it is over HTTP_STALL_MS after `active` */
	struct mono review_at;	      /* see struct http_handler; MONO_NEVER: no review */

	/* Shared by the client protocol, the middleware and the handler */
	struct http_flow request_body, response_body;
	struct http_trailers request_trailers, response_trailers;
	uint32_t reset_code;	/* from the server's RST_STREAM; 0: none */
	uint16_t extra_slashes; /* leading slashes that are not forwarded */
	bool path_stripped;	/* a rewrite removed the whole path, which is now "/" */
	bool moved;		/* the current relay step made progress */
	bool server_ended;	/* the server has closed its side of a tunnel */
	bool has_broken_body;	/* response_body.error is about its syntax, and not an early end */
	bool claims_https;	/* by the client's X-Forwarded-Proto */
	bool has_unknown_host; /* the last connect failed for a name that the client may have invented */
	bool asks_tunnel;      /* a WebSocket over HTTP/2 or HTTP/3 */
	char websocket_accept[WEBSOCKET_ACCEPT + 1]; /* expected from the server */
	bool client_is_secure;			     /* set only for sticky cookies and redirects */

	/* Handler */
	const struct http_handler *handler; /* NULL: the response is local */
	struct proxy_request *proxy;	    /* private to proxy/; points into handler_storage */

	/* Forwarding between members */
	struct http_buffer *received; /* the request head, while it may be routed again */
	struct proxy_hop *hop;	      /* private to proxy/; NULL: no member has been tried */
	uint64_t peer_node;	      /* the member that gets the request or has sent it; 0: none */
	uint64_t lost_node; /* a member that it needed, and that was down or unreachable; 0: none */
	bool is_forwardable;	 /* a member may get it after a failed attempt */
	bool is_unavailable;	 /* its route is closed, or only on members that cannot serve it */
	bool retires_on_failure; /* the balancers would send a new connection to another node */
	uint8_t deliveries;	 /* how often a server of any node has got the request and failed */

	/* For a route with `spread`; see proxy/members/spread.h. */
	struct {
		uint64_t to;	      /* the member that gets it after the middleware; 0: none */
		bool is_sent : 1;     /* the middleware only watches the member's response */
		bool is_received : 1; /* from a member that counts it */
		bool is_counted : 1;  /* it has passed the rate limits, here or on that member */
		bool is_off : 1;      /* it is not spread again */
	} spread;

	/* For a route with `files`; see folder.h. */
	struct {
		bool is_admitted : 1;
		bool is_diagnosed : 1; /* a test request, for which even a 404 counts as a failure */
		uint8_t cause;	       /* the enum files_cause of the helper's error */
		uint8_t error;	       /* the errno of the last connect */
	} folder;

	/* Private to proxy/; see outcome.h. */
	struct {
		uint8_t gauge; /* the enum outlier_count that includes the request; 0: none */
		bool is_overdue : 1;
		bool is_secure : 1;
		bool is_plain : 1;    /* it has no cookies, credentials or query */
		bool is_testable : 1; /* it is a GET, and `path` is set */
		uint32_t page;	      /* its id */
		struct mono late_at;
		char path[OUTLIER_PATH_SIZE]; /* as in struct outlier_page */
	} outcome;

	/* See proxy/restart/wait.h. */
	struct {
		uint8_t state;		  /* enum http_restart_state */
		bool is_enabled : 1;	  /* it may wait, and its head is kept for that */
		bool is_member_check : 1; /* it gets 200 instead of waiting */
		/* What the request has behind it when it is routed again. */
		bool is_rate_counted : 1;
		bool is_challenge_passed : 1;
		bool is_session_counted : 1; /* at assigned.backend */
		uint32_t waited_ms;	     /* before queued_at */
		struct mono queued_at;
		struct mono since;	  /* of its first wait; 0: none */
		struct http_buffer *body; /* the part that an attempt has read */
	} restart;

	struct http_log_text log;
	max_align_t handler_storage[9]; /* saves the handler an allocation */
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

/* Returns the whole name of the user whom basic authentication has admitted, or an empty span. It is valid until
 * the exchange ends. */
static inline struct span http_exchange_user(const struct http_exchange *x)
{
	return span_of(x->log.user, x->log.user_len);
}

/* Return the configuration that the exchange has pinned. */
const struct generation *http_exchange_generation(const struct http_exchange *x);
const struct config_listener *http_exchange_listener(const struct http_exchange *x);

/* Returns the timeouts of the route, or of the listener if there is no route. */
const struct config_listener_timeouts *http_exchange_timeouts(const struct http_exchange *x);

/* Returns the cause for an expired timeouts.silence, or in a tunnel timeouts.tunnel. */
enum end_reason http_exchange_silence_reason(const struct http_exchange *x);

/* Changes the phase and restarts the timeout. */
static inline void http_exchange_enter(struct http_exchange *x, enum http_phase phase)
{
	x->phase = phase;
	x->active = loop_now(x->conn->loop);
}

/* Sets the timer before the exchange waits. Progress only updates x->active: the timer fires at or
 * before the deadline, and its callback then checks the deadline again. */
void http_exchange_arm_timer(struct http_exchange *x);
void http_exchange_on_timer(struct timer *t);

/* Waits for a middleware, for at most MIDDLEWARE_SUSPEND_MS. */
void http_exchange_suspend(struct http_exchange *x);

/* Handles the request whose parsed head starts *x->in, and consumes the head. */
void http_exchange_begin(struct http_exchange *x);

/* Routes x->received again, after a member has returned the request. */
void http_exchange_route_again(struct http_exchange *x);

/* Copies the request head to x->received, unless it is there. This runs for every local request of a
 * node with peers, so it avoids the cost of http_buffer_grow(). */
static inline __attribute__((always_inline)) bool http_exchange_keep_head(
	struct http_exchange *x, struct span head)
{
	size_t size;

	if (x->received)
		return true;
	x->received = buffers_get(http_conn_pool(x->conn), sizeof(*x->received) + head.n, &size);
	if (!x->received)
		return false;
	*x->received = (struct http_buffer){.size = (uint32_t)size, .end = (uint32_t)head.n};
	memcpy(x->received->bytes, head.p, head.n);
	return true;
}

/* Tests whether the request has consumed more than x->received. */
static inline bool http_exchange_has_read_body(const struct http_exchange *x)
{
	return x->bytes_in > http_buffer_held(x->received).n;
}

/* Ends the middleware, and discards what it has done to the request. */
void http_exchange_undo_middleware(struct http_exchange *x);

/* Moves a request without middleware to the newest configuration, and sets x->route for x->received.
 * Returns false, and changes nothing, if its listener is gone. */
bool http_exchange_renew_route(struct http_exchange *x);

/* Handles x->received like a new request, with all access rules. */
void http_exchange_begin_again(struct http_exchange *x);

/* Describes a request of this exchange for route_find(), apart from its head. `host` has room for
 * HOSTNAME_SIZE bytes. */
struct match_input http_exchange_match_input(
	struct http_exchange *x, const struct http_request *request, char *host);

/* Responds with an error. `why` is a static text for the client, or NULL. */
void http_exchange_refuse(
	struct http_exchange *x, unsigned status, enum end_reason reason, const char *why);

/* Responds to a request whose edited head cannot be written. */
void http_exchange_refuse_edited(struct http_exchange *x);

/* Responds with the parse error in x->head. */
void http_exchange_refuse_head(struct http_exchange *x);

#endif
