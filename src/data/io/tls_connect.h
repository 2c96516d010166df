/* Starts TLS on a connection to a server. After the handshake, use the functions of tls.h. */
#ifndef DATA_IO_TLS_CONNECT_H
#define DATA_IO_TLS_CONNECT_H

#include "data/io/tls.h"
#include "net/addr.h"
#include "tls/client_error.h"

enum tls_alpn { TLS_ALPN_NONE, TLS_ALPN_HTTP1, TLS_ALPN_H2 };

struct tls_target {
	const struct tls_client *settings;
	const char *host; /* NULL: the server has no name */
	const struct addr *addr;
	enum tls_alpn alpn;
	struct span preamble;		   /* an unsigned PROXY header, to precede the handshake */
	struct counters_backend *counters; /* may be NULL */
};

/* Creates client-side TLS state. Borrows `fd`, which may still be connecting, and the counters.
 * Returns NULL if out of memory. */
struct tls *tls_connect_new(struct loop *loop, const struct tls_target *target, int fd);

/* Moves an established connection to the calling worker, whose cache gets its later session tickets. Returns
 * false if out of memory. The connection may then only be closed. */
bool tls_connect_move(struct tls *t, struct loop *loop);

/* Continues the handshake. Returns 0 when it is done, -EAGAIN, or a negative errno or TLS error
 * code. With `sends_next`, the last message is corked and the caller must send data at once.
 *
 * In TLS 1.3 the server checks a client certificate later, so the first tls_recv() may still return
 * -TLS_ERROR_CLIENT_CERTIFICATE. */
int tls_connect(struct tls *t, bool sends_next);

/* After -EAGAIN, tests whether the handshake waits to write and not to read. */
bool tls_connect_wants_write(const struct tls *t);

/* Tests whether the connection is open and has no unread data. Processes session tickets. */
bool tls_is_idle(struct tls *t);

/* Tests whether the TCP connection is established and the handshake waits for the server. */
bool tls_connect_awaits_server(const struct tls *t);

#endif
