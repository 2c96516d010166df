/* Parses Basic credentials in an Authorization header (RFC 7617). Pure; any thread. */
#ifndef HTTP_BASIC_H
#define HTTP_BASIC_H

#include "base/span.h"

enum { HTTP_BASIC_MAX = 768 }; /* limit on the decoded "user:password" */

/*
 * Decodes the header value into `buf`, which the results point into. The password may be empty.
 * Fails for another scheme, and for malformed or overlong credentials or control bytes.
 */
bool http_basic_parse(struct span value, uint8_t buf[HTTP_BASIC_MAX], struct span *ret_user,
	struct span *ret_password);

#endif
