/* Parses Cookie headers (RFC 6265 4.2.1). Malformed pairs are skipped, as servers do. */
#ifndef HTTP_COOKIE_H
#define HTTP_COOKIE_H

#include "base/span.h"

/* Consumes the next cookie, or returns false. Whitespace is trimmed, but quotes are kept. */
bool http_next_cookie(struct span *list, struct span *ret_name, struct span *ret_value);

#endif
