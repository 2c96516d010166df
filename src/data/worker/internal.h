/* The worker owns one instance of each subsystem. No other folder sees this struct. */
#ifndef DATA_WORKER_INTERNAL_H
#define DATA_WORKER_INTERNAL_H

#include "data/frontend/frontend.h"
#include "data/http3/http3.h"
#include "data/middleware/registry.h"
#include "data/quic/endpoint.h"
#include "data/quic_proxy/proxy.h"
#include "data/stream/streams.h"
#include "data/worker/listener.h"
#include "data/worker/worker.h"

struct worker {
	struct loop loop;
	struct connector connector;
	struct dispatcher dispatcher;
	struct streams streams;
	struct http_proxy *proxy;
	struct middleware_set *middleware;
	struct copies *copies; /* shared by all workers; may be NULL */
	struct http *http;
	struct http3_server *http3;
	struct listeners listeners;
	struct quic_endpoint quic;
	struct quic_proxy quic_proxy;

	struct mailbox *mailbox;
	struct watch mail;
	struct timer trim;    /* returns unused buffers to the system */
	struct timer renewal; /* starts another pass for responses that began after a reload */
	struct timer shed;    /* set while memory is tight */
	bool stopping;	      /* leave the loop */
	bool drained;	      /* WORKER_EVENT_DRAINED was sent */
	bool renews;	      /* connections are being moved to a new generation */
	bool renews_quic;     /* so are QUIC flows, in the first step */
	bool listeners_stale; /* adding a listening socket failed and must be retried */
};

/* Returns the number of open client connections. */
static inline uint32_t worker_open(const struct worker *w)
{
	return w->streams.conns.open + w->http->open + w->quic_proxy.open;
}

#endif
