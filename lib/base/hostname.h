/*
 * Normalizes host names for comparison: lower case, no trailing dot, no port (RFC 1034 3.1, RFC
 * 6066 3, RFC 9110 4.2.3). Input must be ASCII; see lib/idna for other names. Thread-safe.
 */
#ifndef BASE_HOSTNAME_H
#define BASE_HOSTNAME_H

#include "base/span.h"

enum {
	HOSTNAME_MAX = 253,	 /* bytes of a name without its trailing dot (RFC 1035 2.3.4) */
	HOSTNAME_LABEL_MAX = 63, /* bytes of one label */
	HOSTNAME_SIZE = 256,	 /* buffer size for any name and its NUL */
};

enum hostname_status {
	HOSTNAME_EMPTY = -1,
	HOSTNAME_TOO_LONG = -2,
	HOSTNAME_BAD_LABEL = -3, /* an empty label, or one longer than 63 bytes */
	/* Something other than letters, digits, '-', '_', '.' and a last ":port". */
	HOSTNAME_BAD_BYTE = -4,
};

/*
 * Writes the normalized name and a NUL. Returns its length (1 to 253), or an enum hostname_status
 * with `out` undefined. Accepts "_", which real names contain, and hyphens at either end of a
 * label. A ":port" is a colon and at most five digits.
 */
int hostname_normalize(struct span name, char out[HOSTNAME_SIZE]);

/*
 * Returns whether resolvers would read a normalized name as an IPv4 address: its last label is
 * numeric, which no top-level domain is (RFC 3696 2).
 */
bool hostname_is_address(struct span normalized);

#endif
