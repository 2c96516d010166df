/* The client's first bytes and the connect state, in a pooled buffer. They are kept until the
 * server responds, so that the ClientHello can be replayed to another server. */
#ifndef DATA_STREAM_HELLO_H
#define DATA_STREAM_HELLO_H

#include "base/mono.h"
#include "base/span.h"
#include "data/io/buffers.h"
#include "data/upstream/dispatch.h"
#include "net/addr.h"
#include "runtime/proxy_signature.h"
#include "sni/sni.h"

/* A PostgreSQL client sends one of these and waits for "S" or "N" before it starts TLS or GSSAPI. */
#define POSTGRES_SSL_REQUEST "\0\0\0\x08\x04\xd2\x16\x2f"
#define POSTGRES_GSS_REQUEST "\0\0\0\x08\x04\xd2\x16\x30"
enum { POSTGRES_REQUEST_BYTES = 8 };

enum {
	HELLO_ROOM = PROXYPROTO_SIGNED_MAX + POSTGRES_REQUEST_BYTES, /* headroom for `head` */
};

struct hello {
	struct dispatch dispatch; /* zeroed until the connection is routed */
	struct mono since;	  /* start of the current attempt */
	struct addr local;	  /* the address that the client connected to */
	bool has_local;
	bool sni_only;	      /* the received PROXY header forbids coalescing */
	bool negotiates;      /* a GSSENCRequest or an SSLRequest was answered */
	bool is_postgres;     /* an SSLRequest was accepted */
	bool awaits_postgres; /* the server has yet to accept our SSLRequest */
	bool awaits_socket;   /* the server's descriptor is a placeholder; see sandbox/broker.h */
	uint16_t head;	      /* length of the outgoing PROXY header and SSLRequest */
	uint32_t size;	      /* of the pooled buffer */
	uint32_t len;	      /* client's bytes at bytes[HELLO_ROOM] */
	uint32_t raw_len;     /* length of the ClientHello; 0: unknown */
	uint32_t sent;	      /* of head + len */
	uint8_t bytes[];
};

/* Allocates *h, or resizes it if it exists and is not queued, to hold `want` client bytes, at most
 * SNI_RAW_MAX. Returns false and keeps *h if out of memory. */
bool hello_reserve(struct buffers *b, struct hello **h, size_t want);

/* Frees *h and sets it to NULL. */
void hello_drop(struct buffers *b, struct hello **h);

/* Removes the first n bytes. */
void hello_cut(struct hello *h, size_t n);

static inline uint8_t *hello_bytes(struct hello *h)
{
	return h->bytes + HELLO_ROOM;
}

static inline size_t hello_room(const struct hello *h)
{
	return h->size - sizeof(*h) - HELLO_ROOM - h->len;
}

/* Returns the unsent part of the PROXY header and the client's bytes. */
static inline struct span hello_unsent(const struct hello *h)
{
	return span_of(h->bytes + HELLO_ROOM - h->head + h->sent, h->head + h->len - h->sent);
}

#endif
