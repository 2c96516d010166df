/* Stands in for this folder in a build without ngtcp2 and nghttp3. The configuration then refuses
 * `quic` on HTTP listeners, so no HTTP/3 connection exists. */
#include "config-build.h"
#include "data/http3/http3.h"

#ifndef HAVE_HTTP3
#include <stdlib.h>

#pragma GCC diagnostic ignored "-Wunused-parameter"
/* NOLINTBEGIN(misc-unused-parameters) */

struct http3_server *http3_server_new(struct http *http)
{
	return malloc(1);
}

void http3_server_free(struct http3_server *server)
{
	free(server);
}

struct quic_handler *http3_server_handler(struct http3_server *server)
{
	return NULL;
}

int http3_server_wait_ms(const struct http3_server *server, int ms)
{
	return ms;
}

void http3_server_run_timers(struct http3_server *server)
{
}

/* NOLINTEND(misc-unused-parameters) */
#endif
