/* Reason phrases of HTTP status codes (RFC 9110 15). */
#ifndef HTTP_STATUS_H
#define HTTP_STATUS_H

/* Returns the reason phrase, or the name of the status class for an unlisted code. */
const char *http_reason(unsigned status);

#endif
