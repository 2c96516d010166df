/* What a member with public addresses publishes for DNS failover, whether or not it changes records
 * itself. doc/internals/protocol.md#dns_failover has the format. */
#ifndef DNSSYNC_STATUS_H
#define DNSSYNC_STATUS_H

#include "base/span.h"

#include <string.h>

enum { DNSSYNC_PUBLIC_MAX = 8, DNSSYNC_STATUS_BYTES_MAX = 32 + 19 * DNSSYNC_PUBLIC_MAX };

struct dnssync_ip {
	uint8_t bytes[16]; /* IPv4 mapped */
};

static inline bool dnssync_ip_eq(struct dnssync_ip a, struct dnssync_ip b)
{
	return memcmp(a.bytes, b.bytes, sizeof(a.bytes)) == 0;
}

static inline bool dnssync_is_ipv4(struct dnssync_ip a)
{
	return memcmp(a.bytes, (uint8_t[12]){[10] = 0xff, 0xff}, 12) == 0;
}

struct dnssync_status {
	/* Set by the caller. */
	bool is_closed;		/* it cannot accept connections at any address */
	bool lacks_certificate; /* that another member has */
	uint8_t stopping_s;	/* for how long it has been waiting for its connections to end */
	struct dnssync_public {
		struct dnssync_ip ip;
		uint16_t port; /* of the listener that visitors reach there; 0: none is open */
		bool has_tls;
	} addresses[DNSSYNC_PUBLIC_MAX];
	size_t n_addresses;

	/* Set by dnssync_fill_status(), and otherwise 0. */
	uint64_t names_digest, records_digest;
	uint32_t pass;	    /* numbers the successful passes of all members; its latest */
	uint32_t heartbeat; /* the latest that it has written into a comment */
};

/* Returns the encoded status, which is in `buf`. */
struct span dnssync_status_encode(
	const struct dnssync_status *s, uint8_t buf[DNSSYNC_STATUS_BYTES_MAX]);

/* Returns false if the value is empty, malformed or of another version. */
bool dnssync_status_decode(struct span value, struct dnssync_status *ret);

#endif
