/*
 * Parses and writes PROXY protocol headers, versions 1 and 2 (doc/proxy-protocol.txt of HAProxy
 * 2.6). Stateless and without allocation. The input starts at the connection's first byte, and the
 * payload starts at `consumed`.
 *
 * Version 1 must be spelled exactly as specified, in at most 107 bytes with its CRLF. Version 2 has
 * at most PROXYPROTO_MAX bytes. A CRC32c TLV is verified; those of struct proxyproto_tlvs
 * are returned; other TLVs are skipped, but their lengths must add up. The contents of LOCAL are
 * ignored. UNIX sockets, datagrams, UNKNOWN and UNSPEC are valid but give no addresses, so those of
 * the connection apply.
 */
#ifndef PROXYPROTO_PROXYPROTO_H
#define PROXYPROTO_PROXYPROTO_H

#include "base/span.h"

enum {
	PROXYPROTO_MAX = 4096,	    /* longest header accepted */
	PROXYPROTO_TEXT_MAX = 255,  /* longest ALPN protocol or authority written */
	PROXYPROTO_WRITE_MAX = 593, /* no written header is longer */
};

enum proxyproto_status {
	PROXYPROTO_DONE,
	PROXYPROTO_MORE,
	PROXYPROTO_NONE, /* the connection does not begin with a PROXY header */
	PROXYPROTO_MALFORMED,
};

enum proxyproto_family {
	PROXYPROTO_UNSPEC,
	PROXYPROTO_INET,
	PROXYPROTO_INET6,
};

/* An IPv4-mapped address stays IPv6 here. The caller converts it if needed. */
struct proxyproto_addr {
	enum proxyproto_family family;
	uint16_t port;	   /* host byte order */
	uint8_t bytes[16]; /* network byte order; IPv4 uses the first four and zeroes the rest */
};

struct proxyproto {
	/* For PROXYPROTO_MORE: the minimum total length that could complete the header. */
	size_t need;
	/* For PROXYPROTO_DONE: */
	size_t consumed;
	uint8_t version;
	bool local; /* sent by the proxy on its own behalf, for instance a health check */
	struct proxyproto_addr source, destination;
	struct span alpn, authority;   /* empty if not sent; borrowed from the bytes parsed */
	bool sni_only;		       /* see struct proxyproto_tlvs */
	uint32_t mirror_round_trip_us; /* the same */
	/* For PROXYPROTO_MALFORMED: the reason, as a static string. */
	const char *error;
};

/* Parses a header. Sets only the members that belong to the returned status. */
enum proxyproto_status proxyproto_parse(struct span bytes, struct proxyproto *out);

/* Each writer returns the bytes written to `buf`, 0 if they do not fit; PROXYPROTO_WRITE_MAX always
 * fit. Addresses of different families, or of none, are written as UNKNOWN (UNSPEC). An empty
 * `alpn` or `authority` is left out; so is one longer than PROXYPROTO_TEXT_MAX. */
size_t proxyproto_write_v1(void *buf, size_t size, const struct proxyproto_addr *source,
	const struct proxyproto_addr *destination);

struct proxyproto_tlvs {
	struct span alpn;      /* one protocol, without a length byte */
	struct span authority; /* the host name that the client asked for */
	/* The server was chosen for the SNI name alone, and should refuse requests for other hosts.
	 * Sent as the custom type 0xE7 with the value "sni-only". */
	bool sni_only;
	/* The sender expects to mirror the connection, and has this round trip to the client. Unless it
	 * is 0, it is sent as the custom type 0xE9 with the value "mirror1" and a u32. */
	uint32_t mirror_round_trip_us;
};

size_t proxyproto_write_v2(void *buf, size_t size, const struct proxyproto_addr *source,
	const struct proxyproto_addr *destination, const struct proxyproto_tlvs *tlvs);

/* Write the header for the proxy's own connections, such as health checks. */
size_t proxyproto_write_v1_unknown(void *buf, size_t size);
size_t proxyproto_write_v2_local(void *buf, size_t size);

#endif
