/* An nghttp2 option that the proxy and the health checks share. */
#ifndef RUNTIME_HTTP2_OPTION_H
#define RUNTIME_HTTP2_OPTION_H

#include <nghttp2/nghttp2.h>

/* The installed library may be older than the headers. This function is from nghttp2 1.50. */
static void http2_skip_blank_check(nghttp2_option *option, int value) __attribute__((
	weakref("nghttp2_option_set_no_rfc9113_leading_and_trailing_ws_validation")));

/* Accepts whitespace around header values, which RFC 9113 8.2.1 forbids. gRPC error messages may
 * end in a space, and a reset would hide the error. */
static inline void http2_option_allow_blanks(nghttp2_option *option)
{
	if (http2_skip_blank_check)
		http2_skip_blank_check(option, 1);
}

#endif
