/* A client's HTTP connection, and the operations that all protocol versions use. frontend/
 * creates it and runs its steps. */
#ifndef DATA_HTTP_CONN_H
#define DATA_HTTP_CONN_H

#include "data/http/context.h"
#include "data/http/wire/buffer.h"
#include "data/io/admission.h"
#include "data/io/holding.h"
#include "data/io/link.h"
#include "data/io/pins.h"
#include "http/head.h"
#include "net/addr.h"
#include "runtime/counters.h"

struct http_conn;
struct http_exchange;
struct http_hop;
struct http_upstream;
struct mux;

/* The result of reading from the client. */
enum http_read_result {
	HTTP_READ_BYTES,
	HTTP_READ_NOTHING,
	HTTP_READ_END,
	HTTP_READ_RESET,
	HTTP_READ_NO_MEMORY,
};

enum http_step {
	HTTP_STEP_PROXY, /* a PROXY header comes first */
	HTTP_STEP_TLS,
	HTTP_STEP_HEAD,	   /* idle, or reading a request head */
	HTTP_STEP_RESPOND, /* running an HTTP/1 exchange */
	HTTP_STEP_HTTP2,
	HTTP_STEP_HTTP3,  /* the only step of a QUIC connection */
	HTTP_STEP_LINGER, /* waiting for the client to close */
	HTTP_STEP_WAIT,	  /* return value only: wait for an event */
	HTTP_STEP_GONE,	  /* return value only: the connection was freed */
};

/* The forwarding headers of the previous request, reused while the host stays the same. */
struct http_forwarded_cache {
	uint32_t omitted;	  /* the omitted_headers that applied */
	uint16_t n_host, n_lines; /* lengths in bytes; n_lines 0: empty */
	uint8_t text[352];	  /* the host, then the header lines */
};

/* Returns false if the exchange must be aborted. */
typedef bool http_keeps_fn(struct http_exchange *x, const void *arg);

/* The operations that depend on a connection's protocol. A TCP connection starts with those of
 * HTTP/1. Each operation that is not a query may free the connection. */
struct http_conn_ops {
	/* Implement http_conn_drive() and http_conn_finish(). */
	void (*drive)(struct http_conn *c);
	void (*finish)(struct http_conn *c, enum end_reason reason);
	/* Handles the deadline of http_conn_set_deadline(). */
	void (*timed_out)(struct http_conn *c);
	/* Starts a graceful shutdown, which lets running requests finish. */
	void (*drain)(struct http_conn *c, enum end_reason reason);
	/* Aborts the exchanges that `keeps` rejects. Returns false if that closed the connection. */
	bool (*filter)(
		struct http_conn *c, http_keeps_fn *keeps, const void *arg, enum end_reason reason);
	/* Returns one of the running exchanges, or NULL. */
	struct http_exchange *(*exchange)(const struct http_conn *c);
	/* Returns the socket through which the client's packets arrive and their destination on this node, or -1. */
	int (*socket)(struct http_conn *c, struct addr *ret_local);
	/* Estimates the memory of a connection that has a `mux`. */
	struct holding (*weigh)(const struct http_conn *c);
};

struct http_conn {
	const struct http_conn_ops *ops;
	struct list open;      /* in http->conns, or http->free */
	struct list scheduled; /* in http->run_queue */
	struct loop *loop;
	struct http *http;
	struct link link;
	struct timer timer; /* fires at or before `deadline` */
	struct mono deadline;
	struct mono linger_ends;
	struct mono closed_at;	/* when the client's FIN or close_notify was seen; 0: not yet */
	struct http_buffer *in; /* unconsumed input */
	struct http_exchange *exchange; /* HTTP/1 only */
	struct mux *mux;		/* the streams of HTTP/2 or HTTP/3, or NULL */
	/* An idle server connection that is authenticated as this client, or NULL. */
	struct http_upstream *own;
	/* An idle one on which a server has refused this client's request body, or NULL. */
	struct http_upstream *refused;
	/* Server connections reserved for this client by reuse = "client". */
	struct list idle_upstreams, h2c_upstreams;
	struct addr client, local; /* `local` is unset until needed */
	struct addr via;      /* the proxy or balancer that named the client; AF_UNSPEC: none */
	struct http_hop *hop; /* NULL: the peer is not a member that forwards requests */
	uint64_t admitted_by; /* the member that has counted this connection; 0: none */
	struct mono started, active;
	struct mono taken; /* when `unacked` last changed */
	unsigned unacked;  /* unacknowledged bytes at the last check */
	uint64_t bytes_in, bytes_out;
	uint64_t source;		 /* from admission_enter() */
	char client_text[ADDR_TEXT_MAX]; /* formatted on first use */
	struct http_forwarded_cache forwarded;
	uint32_t sequence;
	uint32_t requests;
	uint16_t listener; /* listener slot */
	pin_t pin;
	uint8_t step;
	uint8_t reason;		/* enum end_reason to log after lingering */
	bool is_http2 : 1;	/* stays set while the connection lingers */
	bool sni_only : 1;	/* the PROXY header forbids coalescing */
	bool is_check : 1;	/* the PROXY header names no client */
	bool is_secure_hop : 1; /* the client of the forwarded request uses TLS */
	bool is_shed_idle : 1;	/* limits.memory closes it between requests, without a reset */
	bool is_retired : 1,
		wants_goaway : 1; /* the client's next connection goes to a better node */
};

static inline bool http_conn_is_http3(const struct http_conn *c)
{
	return c->step == HTTP_STEP_HTTP3;
}

/* Initializes a connection of this listener, and adds it to the worker's open connections. */
void http_conn_open(struct http_conn *c, struct http *h, const struct listener *l,
	const struct addr *client, const struct http_conn_ops *ops);

/* Undoes http_conn_open(), and frees the connection slot. */
void http_conn_release(struct http_conn *c);

/* Implements the operation `socket` for TCP. */
int http_conn_socket(struct http_conn *c, struct addr *ret_local);

/* Runs the connection until it must wait. May free it. */
static inline void http_conn_drive(struct http_conn *c)
{
	c->ops->drive(c);
}

/* Schedules http_conn_drive() for the end of this loop iteration. */
void http_conn_schedule(struct http_conn *c);

const struct config_listener *http_conn_listener(const struct http_conn *c);

/* Tests whether HTTP/2 or HTTP/3 requests may name a host other than the SNI name. */
static inline bool http_conn_coalesces(const struct http_conn *c)
{
	return !c->sni_only && http_conn_listener(c)->coalescing;
}

/* A connection that may respond with 421 must not offer WebSockets, because Chromium does not retry
 * a handshake after 421. It then opens an HTTP/1.1 connection with the right name instead. */
static inline bool http_conn_offers_websockets(const struct http_conn *c)
{
	return http_conn_coalesces(c) && !snapshot_is_served_elsewhere(loop_snapshot(c->loop),
						 http_conn_listener(c)->name, NULL);
}

/* Tests whether the client uses TLS. */
static inline bool http_conn_is_secure(const struct http_conn *c)
{
	return c->hop ? c->is_secure_hop : c->link.tls != NULL;
}

static inline const char *http_conn_scheme(const struct http_conn *c)
{
	return http_conn_is_secure(c) ? "https" : "http";
}

/* Sets the timeout, counted from now. 0 disables it. */
void http_conn_set_deadline(struct http_conn *c, uint64_t ms);

/* Tests whether the client acknowledged data within this time. The result may stay true for
 * twice as long. Costs a system call. */
bool http_conn_is_reading(struct http_conn *c, uint64_t within_ms);

enum {
	HTTP_STALL_MS = 30000,	   /* how long a client may stall while other clients wait */
	HTTP_CONTENTION_MS = 2000, /* how long a refused client counts as needing a slot */
};

/* Tests whether, within this time, another client has needed this connection's slot or descriptor. */
bool http_conn_is_contended(const struct http_conn *c, uint64_t within_ms);

/* Returns how long the end of a response may wait for the client after its exchange. 0: for ever.
 * Call it once per timeouts.idle. */
uint64_t http_conn_reader_timeout_ms(const struct http_conn *c);

/* Closes, logs and frees the connection. Every connection ends here. */
static inline enum http_step http_conn_finish(struct http_conn *c, enum end_reason reason)
{
	c->ops->finish(c, reason);
	return HTTP_STEP_GONE;
}

enum { HTTP_LINGER_MS = 2000, HTTP_LINGER_MAX_MS = 30000 }; /* linger timeouts: idle and total */

static inline struct buffers *http_conn_pool(struct http_conn *c)
{
	return &c->loop->buffers;
}

/* Tests whether limits.memory refuses a new request on this connection, and counts the refusal. */
bool http_conn_lacks_memory(struct http_conn *c);

/* Reads into c->in. */
enum http_read_result http_conn_read(struct http_conn *c);

/* Waits for input and optionally for writability. Closes the connection if out of memory. */
enum http_step http_conn_wait(struct http_conn *c, bool writes);

/* Shuts down sending and discards input until the client closes. */
enum http_step http_conn_linger(struct http_conn *c);

#endif
