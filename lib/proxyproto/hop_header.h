/* Encodes and decodes the header that precedes each request that one cluster member forwards to
 * another (doc/internals/protocol.md#forwarded-requests). Pure; any thread. */
#ifndef PROXYPROTO_HOP_HEADER_H
#define PROXYPROTO_HOP_HEADER_H

#include "base/span.h"

enum { HOP_VERSION = 1, HOP_NAME_MAX = 255, HOP_LIMITS_MAX = 16, HOP_FIXED_BYTES = 82 };
enum { HOP_TERMS_BYTES = 6, HOP_ANY_RETRIES = UINT8_MAX };
enum { HOP_HEADER_MAX = HOP_FIXED_BYTES + 8 * HOP_LIMITS_MAX + HOP_NAME_MAX + HOP_TERMS_BYTES };

enum hop_flag {
	HOP_SECURE = 1,		/* the client uses TLS */
	HOP_NEW_CONNECTION = 2, /* the receiver has not admitted the client's connection yet */
	HOP_OFFERS_QUIC = 4,	/* the sender's listener serves HTTP/3 */
	HOP_LAST_RESORT = 8, /* no other node is left, so the receiver retries and reports errors */
	HOP_HAS_TERMS = 16,  /* always set, because 0.8.0 refuses a header without it */
	/* With HOP_LAST_RESORT: a request that waits for a restart is declined once another node can serve
	 * it. Only for a route with ANNOUNCED_WAITS. */
	HOP_MAY_RETURN = 32,
	/* The sender has run its middleware, and counts the request. Only for a route that announces `spread`. */
	HOP_SPREAD = 64,
};

/* One byte that the receiver sends in the place of a response head. */
enum hop_signal {
	HOP_SEND_BODY = 1, /* a server is connected; the response follows */
	HOP_DECLINED = 2,  /* the request may go to another node */
	HOP_CLOSING = 3,   /* declined because the connection closes; a new one may succeed */
	HOP_COUNTED = 4,   /* the u64 id of a shared rate limit follows; precedes 2 or 3 */
	HOP_DELIVERED = 5, /* a server got the request and failed; precedes 2 or 3 */
};

enum { HOP_COUNTED_BYTES = 9 };

/* The ids of the shared rate limits that have counted a request. */
struct hop_limits {
	uint8_t n;
	uint64_t ids[HOP_LIMITS_MAX];
};

struct hop_address {
	uint8_t ip[16]; /* IPv4 is mapped */
	uint16_t port;
};

/* The sender's limits on serving the request. */
struct hop_terms {
	uint32_t rank;	    /* the lowest rank of a route that may serve it */
	uint8_t deliveries; /* how often a server has got it and failed */
	uint8_t retries;    /* how often it may be sent again in all, or HOP_ANY_RETRIES */
};

struct hop_header {
	uint8_t flags;
	uint8_t major, minor; /* the client's HTTP version */
	uint64_t from, to;    /* node ids */
	uint64_t connection;  /* identifies the client's connection on the sender */
	struct hop_address client, local;
	uint8_t visitor[16]; /* the client after `client_address` was applied */
	struct hop_limits counted;
	struct hop_terms terms;
	char listener[HOP_NAME_MAX + 1];
};

bool hop_limits_has(const struct hop_limits *l, uint64_t id);

/* Adds an id unless the list has it or is full. */
void hop_limits_add(struct hop_limits *l, uint64_t id);

/* Writes a header and returns its length. */
size_t hop_header_write(const struct hop_header *h, uint8_t ret[HOP_HEADER_MAX]);

/* Returns the length of the header that starts `bytes`, 0 if it is incomplete, or -1 if it is
 * malformed. */
int hop_header_parse(struct span bytes, struct hop_header *ret);

#endif
