/* TLS over a non-blocking socket, with OpenSSL. I/O goes through link.h. A close
 * without close_notify counts as a normal end, because HTTP framing detects truncation. */
#ifndef DATA_IO_TLS_H
#define DATA_IO_TLS_H

#include "base/span.h"
#include "data/io/pins.h"
#include "runtime/counters.h"
#include "tls/mtls_result.h"

#include <stdbool.h>
#include <sys/types.h>

struct tls;
struct loop;

/* OpenSSL objects that one worker reuses. Starts zeroed. */
struct tls_cache {
	struct tls *spares;
	unsigned n_spares;
	struct tls_session *sessions; /* sessions with servers; allocated on first use */
	struct tls_client *hop;	      /* for connections between members; likewise */
};

/* A TLS listener in one generation. */
struct tls_listener {
	uint16_t listener; /* slot */
	pin_t pin;
};

/* Creates server-side TLS state. Borrows `fd` and copies `first`, the bytes already read from it.
 * Returns NULL if out of memory. */
struct tls *tls_new(struct loop *loop, const struct tls_listener *at, int fd, struct span first);

/* Sets the address that the client connected to, if that is not the socket's. It selects the certificate
 * for a client without SNI, also with QUIC. Ignores AF_UNSPEC. */
struct addr;
void tls_set_local(struct tls *t, const struct addr *local);

/* Frees the TLS state or keeps it for reuse. Accepts NULL. */
void tls_free(struct tls *t);

/* Moves to the newest generation if the listener has TLS there. I/O calls do this too. */
void tls_renew(struct tls *t);

/* Frees the cache after the last connection has closed. */
void tls_cache_release(struct tls_cache *cache);

enum tls_state { TLS_DONE, TLS_WANTS_READ, TLS_WANTS_WRITE, TLS_FAILED };

/* Continues the handshake. On failure, sends an alert if one applies and sets *ret_reason. */
enum tls_state tls_handshake(struct tls *t, enum end_reason *ret_reason);

/* Tests whether something has been sent since the last data arrived, which acknowledges that data. */
bool tls_has_replied(const struct tls *t);

/* Records that the socket is readable. `end` means that a FIN or reset follows the data. */
void tls_readable(struct tls *t, bool end);

/* Work like stream_recv() and stream_send(). A short read does not mean that no data is left. A
 * flood of empty records gives -EPROTO. tls_send() writes one record and may cork it, so call it
 * until all is sent or it returns -EAGAIN. */
ssize_t tls_recv(struct tls *t, void *buf, size_t n);
ssize_t tls_send(struct tls *t, struct span bytes);

/* Returns what tls_recv would for one byte, without consuming it. */
ssize_t tls_peek(struct tls *t);

/* Tests whether the last read returned -EAGAIN because it must write first. */
bool tls_wants_room(const struct tls *t);

/* Returns true if a blocked tls_send() must be finished before the next read. A read may send the
 * reply to a key update, and OpenSSL fails the connection if another record is still unsent. */
bool tls_must_write_first(const struct tls *t);

/* Tests whether the last read drained both the socket and OpenSSL's buffer. */
bool tls_is_empty(const struct tls *t);

/* Sends close_notify if the socket accepts it at once. */
void tls_end(struct tls *t);

/* Tests whether a normalised name is the SNI name or is covered by the certificate. */
bool tls_covers_name(const struct tls *t, struct span name);

/* Applies mtls_check_host() to a client's connection, with the current policies. */
enum mtls_result tls_check_host(
	struct tls *t, struct span host, const struct mtls_identity **ret_identity);

/* Return the SNI name and the ALPN protocol, or an empty span. Valid while the connection lives. */
struct span tls_name(const struct tls *t);
struct span tls_alpn(const struct tls *t);

#endif
