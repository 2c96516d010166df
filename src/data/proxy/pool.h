/* HTTP/1.1 connections to servers, and the worker's pool of idle ones. With several workers, a connection that
 * any client may use moves on to shared_pool.h after a short delay. */
#ifndef DATA_PROXY_POOL_H
#define DATA_PROXY_POOL_H

#include "data/http/wire/buffer.h"
#include "data/io/link.h"
#include "data/proxy/context.h"
#include "data/proxy/unread/body.h"
#include "runtime/forwarding/table.h"

/* The server side of an exchange: a connection or an HTTP/2 stream. */
struct http_upstream {
	struct list of_server; /* while idle without an owner: in idle_list(), newest last */
	struct list by_age;    /* while idle: in a list by age of its worker or the shared pool */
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
	/* The last request had a body and got a status of 300 or more, so the server may well not have read it. */
	bool may_hold_body;
	/* What has been sent of the current request: the start of its method, the size of its head so far, and its
	 * body. Without a body in either request, they are not recorded. */
	uint8_t method[8], n_method;
	uint32_t sent_head_bytes;
	struct unread_body sent_body;
	struct unread_body last_body; /* of the request before it */
};

/* Idle connections are listed by server id, or with follows_host by a hash of the name. */
enum { POOL_NAME_BUCKETS = 251 };

/* The ids after the last server's stand for the cluster's members. */
static inline size_t http_pool_n_lists(uint32_t max_servers)
{
	return POOL_NAME_BUCKETS + (size_t)max_servers + FORWARDING_NODES_MAX;
}

static inline size_t http_pool_list_index(uint32_t server, const struct endpoint *to)
{
	return to->follows_host ? (to->tls_identity + server) % POOL_NAME_BUCKETS
				: POOL_NAME_BUCKETS + (size_t)server;
}

static inline bool http_upstream_leads_to(
	const struct http_upstream *u, uint32_t server, const struct endpoint *to)
{
	return u->server_id == server &&
	       (u->to.tls_identity == to->tls_identity || !to->follows_host);
}

/* Returns the last connection in a list of `of_server` that leads to the server, or NULL. */
static inline struct http_upstream *http_pool_newest(
	struct list *all, uint32_t server, const struct endpoint *to)
{
	for (struct list *it = all->prev; it != all; it = it->prev) {
		struct http_upstream *u = container_of(it, struct http_upstream, of_server);

		if (http_upstream_leads_to(u, server, to))
			return u;
	}
	return NULL;
}

/* Returns the first connection in a list of `by_age`, or NULL. */
static inline struct http_upstream *http_pool_oldest(struct list *all)
{
	return list_is_empty(all) ? NULL : container_of(all->next, struct http_upstream, by_age);
}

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

/* Closes the idle connections to one server, or to all with UINT32_MAX. That includes the shared
 * ones of every worker. */
void http_pool_drop(struct http_proxy *proxy, uint32_t server);

/* Closes the connections reserved for a client that is leaving. */
void http_pool_drop_client(struct http_conn *c);

#endif
