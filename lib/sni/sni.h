/*
 * Reads the server name and ALPN list from a TLS ClientHello, for routing without terminating TLS
 * (RFC 8446 4.1.2 and 5.1, RFC 6066 3, RFC 7301 3.1). Stateless and without allocation. The input
 * always starts at the connection's first byte:
 *
 *         switch (sni_parse(bytes, &hello)) {
 *         case SNI_DONE:  route by hello.name; forward every byte; break;
 *         case SNI_MORE:  read until there are hello.need bytes, call again; break;
 *         default:        sni_alert(hello.alert, record), send it, close; break;
 *         }
 *
 * The hello may be split into non-empty handshake records, with no other record between them.
 * Unknown versions, suites and extensions (GREASE, ECH) are left to the server. Lengths must add
 * up, server_name and ALPN may each appear once, and server_name must hold exactly one non-empty
 * host name. Otherwise the hello is refused, because the server might read a different name.
 *
 * A name that hostname_normalize() rejects is refused with unrecognized_name. A trailing dot and a
 * ":port" are ignored. An IP literal, which RFC 6066 forbids, counts as no name.
 */
#ifndef SNI_SNI_H
#define SNI_SNI_H

#include "base/span.h"

enum {
	SNI_MESSAGE_MAX = 16384, /* bytes of the ClientHello with its 4-byte handshake header */
	SNI_RAW_MAX = 32768,	 /* bytes of the hello as sent, record headers included */
	SNI_NAME_SIZE = 256,
	SNI_ALPN_SIZE = 256,
	SNI_ALERT_BYTES = 7,
};

enum sni_status {
	SNI_DONE,
	SNI_MORE,
	SNI_NOT_TLS,   /* decided on the first two bytes; an SSL 2 hello is not TLS either */
	SNI_MALFORMED, /* TLS, but invalid or ambiguous */
	SNI_TOO_LARGE,
};

/* TLS alert descriptions (RFC 8446 6), those that this library and its callers send. */
enum sni_alert_code {
	SNI_ALERT_UNEXPECTED_MESSAGE = 10,
	SNI_ALERT_RECORD_OVERFLOW = 22,
	SNI_ALERT_ILLEGAL_PARAMETER = 47,
	SNI_ALERT_ACCESS_DENIED = 49,
	SNI_ALERT_DECODE_ERROR = 50,
	SNI_ALERT_PROTOCOL_VERSION = 70,
	SNI_ALERT_INTERNAL_ERROR = 80,
	SNI_ALERT_UNRECOGNIZED_NAME = 112,
};

struct sni {
	/*
	 * For SNI_MORE: the total length to wait for, above bytes.n and at most SNI_RAW_MAX.
	 * Waiting for it keeps the parsing cost nearly linear even if the hello arrives byte by
	 * byte.
	 */
	size_t need;
	/* For SNI_DONE: the hello's length on the wire, including record headers. */
	size_t raw_len;
	uint16_t legacy_version;
	/* Lower case, without trailing dot and port, NUL-terminated; name_len 0: no name. */
	uint16_t name_len;
	char name[SNI_NAME_SIZE];
	/* The length-prefixed ALPN protocols, as many as fit. alpn_len is 0 if there are none. */
	uint16_t alpn_len;
	uint8_t alpn[SNI_ALPN_SIZE];
	/* For the error statuses: the alert to send, and the reason as a static string. */
	enum sni_alert_code alert;
	const char *error;
};

/* Parses a ClientHello. Sets only the members that belong to the returned status. */
enum sni_status sni_parse(struct span bytes, struct sni *out);

/* Returns the first offered protocol that is not GREASE, or an empty span. Borrows from `hello`. */
struct span sni_alpn_first(const struct sni *hello);

/*
 * Writes a fatal alert record. The record version is TLS 1.2, as RFC 8446 5.1 requires. TLS 1.0
 * clients accept it too, because no version has been negotiated yet.
 */
void sni_alert(enum sni_alert_code code, uint8_t out[SNI_ALERT_BYTES]);

#endif
