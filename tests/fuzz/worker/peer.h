/* A client, server or member at the other end of one of the worker's connections. It reads and
 * completes handshakes by itself, but sends messages only when a step says so. */
#ifndef FUZZ_WORKER_PEER_H
#define FUZZ_WORKER_PEER_H

#include "kernel.h"
#include "oracle.h"

#include <nghttp2/nghttp2.h>
#include <openssl/ssl.h>

enum side { SIDE_SERVER, SIDE_CLIENT, SIDES };

struct peer {
	struct tcp *tcp;
	enum side side;
	const struct protocol *protocol; /* NULL: a server that has not detected it yet */
	SSL *ssl;
	struct evbuffer *received, *in; /* before and after TLS */
	struct evbuffer *out, *unsent;	/* likewise */
	size_t may_send;		/* bytes, until the next "trickle" step */
	bool is_stalled;		/* it does not read */
	bool is_ending;			/* a FIN follows the unsent bytes */
	bool is_mute;			/* it sends no further HTTP/1 message */
	bool is_member;
	bool is_direct; /* the connection is passed through to another peer */

	/* Of a client. */
	enum host host;
	unsigned port;
	unsigned load; /* oracle_adopted_load() when it connected */

	struct {
		enum { HTTP1_HEAD, HTTP1_BODY, HTTP1_CHUNK_SIZE, HTTP1_TRAILERS } state;
		struct stream *stream;
		size_t left;
	} http1;
	struct {
		nghttp2_hd_inflater *inflater;
		uint32_t last_id;
		unsigned settings; /* the choice for its first SETTINGS frame */
		bool ends_stream;  /* the header block that is being read does */
	} http2;
};

/* One request and its response, as one peer sees them. */
struct stream {
	struct peer *peer;
	uint32_t id;
	bool is_head, is_upgrade;
	unsigned char websocket_accept[32];
	struct message *out; /* NULL: a server has not responded yet */
	bool is_cancelled;

	struct arrival in;
	enum { STREAM_HEAD, STREAM_BODY, STREAM_DONE } state;
	unsigned status;
	enum framing framing;
	size_t length;
};

/* A head to send. */
struct head {
	const char *method, *host, *path; /* of a request */
	unsigned status;		  /* of a response */
	bool is_http10;
	struct evbuffer *lines; /* "name: value\r\n", with names in lower case */
};

struct protocol {
	/* Consumes a part of p->in. Returns false if it needs more. */
	bool (*read)(struct peer *p);
	/* s->out is NULL for an interim response. */
	void (*put_head)(struct stream *s, const struct head *h);
	void (*put_body)(struct stream *s, struct span bytes);
	void (*put_end)(struct stream *s, const char *trailer); /* a line, or "" */
	void (*cancel)(struct stream *s, unsigned code);
	/* Sends something that is not part of a message. `s` may be NULL. */
	void (*put_other)(struct peer *p, struct stream *s, struct args *a);
};

extern const struct protocol peer_http1, peer_http2;

/* Sends the connection preface. */
void peer_http2_begin(struct peer *p);

/* Returns a peer that is valid until peers_stop(). */
struct peer *peer_new(struct tcp *t, enum side side);
bool peer_is_open(const struct peer *p);

/* Takes an argument, and returns that open peer, counted from the newest. May return NULL. */
struct peer *peers_pick(struct args *a, enum side side);

/* Lets every peer read and write. */
void peers_run(void);
void peers_reset(void);
void peers_stop(void);

/* The steps. The first two arguments choose the side and the peer. */
void peers_close(struct args *a);
void peers_stall(struct args *a);
void peers_trickle(struct args *a);
void peers_send_other(struct args *a);

static inline struct span peer_bytes(struct evbuffer *b)
{
	return span_of(evbuffer_pullup(b, -1), evbuffer_get_length(b));
}

#endif
