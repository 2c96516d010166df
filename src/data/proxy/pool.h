/* HTTP/1.1 connections to servers, and the worker's pool of idle ones. */
#ifndef DATA_PROXY_POOL_H
#define DATA_PROXY_POOL_H

#include "data/http/wire/buffer.h"
#include "data/io/link.h"
#include "data/proxy/context.h"

/* The server side of an exchange: a connection or an HTTP/2 stream. */
struct http_upstream {
	struct list of_server; /* while idle without an owner: in idle_list(), newest last */
	struct list by_age;    /* while idle: in pool->idle, longest idle first */
	struct http_proxy *proxy;
	struct link link;
	struct http_exchange *exchange;	  /* NULL: idle */
	struct http_conn *owner;	  /* the client that authenticated on it, or NULL */
	struct http_conn *refused_client; /* while idle with may_hold_body: its only user */
	struct http_buffer *in;		  /* unconsumed input */
	struct connect_probe *probe;	  /* unreachable.h; NULL: none */
	struct accept_wait *accept_wait;  /* restart/accept.h; NULL: none */
	struct mono idle_since;
	struct mono reusable_until;
	uint32_t keep_alive_ms; /* the idle timeout that the server announced last */
	uint32_t handshake_s; /* replaces the connect timeout for a slow TLS handshake; 0: unset */
	struct endpoint to;
	uint32_t server_id;
	uint16_t backend; /* slot; UINT16_MAX: none */
	bool is_stream;	  /* HTTP/2: `link` is unused */
	bool connected;	  /* the server has accepted bytes, or accept_wait holds them */
	bool reused;	  /* the connection served an earlier request */
	/* The server may not have read the last request's body, and would take it for the start of the next
	 * request. Its error page would then quote that body. */
	bool may_hold_body;
};

/* Gives the exchange an idle connection, or returns NULL. With `sure`, takes only one that is
 * still open and unlikely to be closing. */
struct http_upstream *http_pool_take(struct http_proxy *proxy, uint32_t server,
	const struct endpoint *to, bool sure, struct http_exchange *x);

/* Starts a new connection, or returns NULL and sets a positive errno. */
struct http_upstream *http_pool_connect(struct http_proxy *proxy, uint32_t server,
	const struct endpoint *to, struct span proxy_header, struct http_exchange *x,
	int *ret_error);

/* Tells all workers that a request has become late at a server, which may be blocked. */
void http_pool_note_late(struct http_proxy *proxy, uint32_t server);

/* Limits reuse to the Keep-Alive timeout of a final response, whose head begins `bytes`. */
void http_pool_read_keep_alive(
	struct http_upstream *u, const struct http_head *head, struct span bytes);

/* End the use of a connection: pool it if it is reusable, close it, or reset it. */
void http_pool_keep(struct http_upstream *u);
void http_pool_close(struct http_upstream *u);
void http_pool_reset(struct http_upstream *u);

/* Closes the idle connections to one server, or to all with UINT32_MAX. */
void http_pool_drop(struct http_proxy *proxy, uint32_t server);

/* Closes the connections reserved for a client that is leaving. */
void http_pool_drop_client(struct http_conn *c);

#endif
