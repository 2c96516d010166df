/* The state of the HTTP proxy in one worker: connection pools and request queues. */
#ifndef DATA_PROXY_CONTEXT_H
#define DATA_PROXY_CONTEXT_H

#include "data/http/context.h"
#include "data/upstream/connector.h"

/* Requests that wait for one backend. */
struct http_queue {
	struct list waiting; /* of http_exchange.waiting; list_made() */
	unsigned n_any;	     /* without a preferred server */
	unsigned n_sticky;   /* with a preferred server */
};

/* The HTTP/2 connections to one server. */
struct http2_upstream_list {
	struct list all;      /* list_made() */
	uint32_t streams_max; /* last announced; 0: unknown */
};

struct http_pool {
	struct http2_upstream_list *servers; /* by server id */
	struct list connections;	     /* all HTTP/2 connections */
	struct list flushes;		     /* those with pending work */
	struct list flush_mark;		     /* ends the batch that is running */
	struct list *by_server;		     /* idle HTTP/1 connections by server id; list_made() */
	struct list idle;		     /* the same connections, oldest first */
	struct timer timer;
	unsigned n_idle, max; /* beyond `max`, the oldest is closed */
};

struct http_proxy {
	struct loop *loop;
	struct connector *connector;
	struct http_pool pool;
	struct http_queue *queues; /* by backend slot */
	unsigned n_waiting;
	const struct http_exchange *served; /* the request that http_queue_serve() is retrying */
};

/* Returns NULL if out of memory. */
struct http_proxy *http_proxy_new(struct loop *loop, struct connector *connector);

/* Closes the pooled connections. All exchanges must have ended. Accepts NULL. */
void http_proxy_free(struct http_proxy *proxy);

#endif
