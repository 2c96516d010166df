/* The state of the HTTP proxy: per worker, and per request. */
#ifndef DATA_PROXY_CONTEXT_H
#define DATA_PROXY_CONTEXT_H

#include "data/http/exchange.h"
#include "data/upstream/dispatch.h"

/* The HTTP/2 connections to one server. */
struct http2_upstream_list {
	struct list all;      /* list_lazy_init() */
	uint32_t streams_max; /* last announced; 0: unknown */
};

struct shared_pool;

/* Idle connections that go to the shared pool after the same delay. */
struct http_handover {
	struct list by_age;
	struct timer timer;
	uint32_t delay_ms;
};

struct http_pool {
	struct http2_upstream_list *servers; /* by server id */
	struct list connections;	     /* all HTTP/2 connections */
	struct list flushes;		     /* connections with pending work */
	struct list flush_mark;		     /* ends the batch that is running */
	/* Idle HTTP/1 connections. Each is in one of the lists by age, which have the oldest first. */
	struct list *lists;	      /* by http_pool_list_index(); list_lazy_init() */
	struct http_handover spare;   /* at most one for each server */
	struct http_handover surplus; /* the others that any worker may use */
	struct list kept;	      /* by age: those that stay with this worker */
	struct timer expiry;
	unsigned n_idle;
	/* The limit for those and the worker's shared ones together. Beyond it, the oldest is closed. */
	unsigned max;
	struct shared_pool *shared; /* NULL: there is only one worker */
	struct watch shared_input;  /* used by the first worker */
	/* Idle HTTP/2 connections whose endpoint has follows_host, oldest first. */
	struct list named_http2;
	unsigned n_named_http2;
};

enum { PROXY_FAILURES_MAX = 8 };

struct http_proxy {
	struct loop *loop;
	struct dispatcher *dispatcher;
	struct http_pool pool;
	size_t converted; /* input that the running exchange has parsed or compressed: relay.c */
	struct accept_poll *accept_poll; /* restart/accept.h; NULL: not used yet */
	/* The member that has accepted no connection since a request waited for it in vain; 0: none. */
	uint64_t blocked_member;
	/* The backends and members to which a connect has just failed: hop_choice.h */
	struct mono failures_until;
	struct proxy_failure {
		uint64_t key;
		struct mono until;
	} failures[PROXY_FAILURES_MAX];
	char server_name[HOSTNAME_SIZE]; /* see server_name_follow_host() */
};

/* A request that the proxy handles: x->proxy. */
struct proxy_request {
	struct dispatch dispatch;
	struct http_upstream *upstream; /* NULL between attempts */
	struct http_buffer *to_server;	/* holds the whole request while `replayable` */
	uint32_t sent;			/* bytes of to_server */
	int error;			/* a positive errno */
	uint32_t interim_bytes;		/* total of the 1xx heads */
	uint8_t refusals;      /* attempts lost to a stale connection or a refused HTTP/2 stream */
	uint8_t extra_pauses;  /* see restart_extends_pause() */
	uint8_t doubts_ended;  /* the backend's, when the last attempt met a close */
	uint8_t reuse;	       /* enum config_reuse, of this attempt's connection */
	bool to_status_page;   /* one attempt at this node's status listener, without a backend */
	bool has_proxy_header; /* to_server starts with a PROXY header */
	bool binds_upstream;   /* the server connection is authenticated as this client */
	bool replayable;       /* the request can be sent to another server */
	bool send_broken;      /* the server accepts no more data */
	bool asked_upgrade;
	bool is_grpc;
	bool is_http2; /* the protocol to the server */
	bool response_keeps_alive;
	bool keeps_up;	    /* the last send to the client did not block */
	bool fills_reads;   /* the last read from the server was large, so more is likely to wait */
	bool acknowledged;  /* a quick TCP ACK was sent to the server */
	bool client_ended;  /* the client has closed its side of a tunnel */
	bool renews_cookie; /* the sticky cookie must be renewed */
	bool has_foreign_cookie; /* the sticky cookie does not name this node */
	bool has_failed_connect, has_timed_out;
	bool has_claimed_slot; /* it waits beyond the queue timeout, for a stalled request to go */
	bool is_from_proxy; /* set for a request with a body: its connection has several visitors */
	/* For a request that a server has cut off: restart/cut_off.h */
	bool needs_restart; /* it has been to every server */
	bool only_connects; /* this attempt sends nothing */
	bool awaits_exit;   /* its connection is open, and the server may be shutting down */
	struct mono cut_off_sent_at; /* 0: it has not been cut off */
	/* For a request that goes to another member: members/hop.h */
	bool is_hop;
	bool holds_body;     /* until the member asks for it */
	uint8_t signal;	     /* enum hop_signal; 0: none */
	uint32_t head_bytes; /* in to_server, before the body */
	struct mono sent_at;
	struct mono checked_at; /* when the member was last seen alive; no progress of the client */
};

/* Returns the pinned configuration of the request's backend. */
static inline const struct config_backend *proxy_backend(const struct http_exchange *x)
{
	return http_exchange_generation(x)->backends[x->assigned.backend];
}

/* Returns the buffered request bytes that the server has not accepted yet. */
static inline struct span proxy_unsent(const struct http_exchange *x)
{
	struct span held = http_buffer_held(x->proxy->to_server);

	return span_of(held.p + x->proxy->sent, held.n - x->proxy->sent);
}

/* Borrows `shared`, which may be NULL. Returns NULL if out of memory. */
struct http_proxy *http_proxy_new(struct dispatcher *dispatcher, struct shared_pool *shared);

/* Closes the pooled connections, including all shared ones. All exchanges must have ended. Accepts NULL. */
void http_proxy_free(struct http_proxy *proxy);

#endif
