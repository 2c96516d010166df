/* A non-blocking, edge-triggered connection, plain or TLS. HTTP code does all I/O through a link
 * and never sees the descriptor. */
#ifndef DATA_IO_LINK_H
#define DATA_IO_LINK_H

#include "base/span.h"
#include "net/addr.h"
#include "net/congestion.h"
#include "poller/poller.h"
#include "runtime/counters.h"

#include <sys/types.h>

struct tls;
struct tls_listener;
struct tls_target;
struct loop;

/* What the kernel does about the peer's data. After we have sent something, it expects a dialogue, and delays
 * each ACK by 40 ms in the hope of a reply. */
enum link_acks {
	LINK_ACKS_PROMPT,  /* a new connection, or one that was told to acknowledge at once */
	LINK_ACKS_REPLIED, /* we have sent last */
	LINK_ACKS_DELAYED, /* data has arrived since */
};

struct link {
	struct watch watch; /* the descriptor is -1 when closed */
	struct tls *tls;    /* NULL: plain */
	bool readable : 1;  /* a read may return data */
	bool blocked : 1;   /* a send would block */
	bool ended : 1;	    /* a FIN arrived, perhaps after unread data */
	bool failed : 1;    /* a reset or error arrived */
	bool watches_writes : 1;
	bool finished : 1; /* the sending side is shut down */
	bool connecting : 1; /* the socket is awaited, or the TLS handshake with a server is not done */
	bool awaits_socket : 1;	      /* the descriptor is a placeholder; see sandbox/broker.h */
	bool watches_placeholder : 1; /* events are not those of the socket yet */
	bool limits_unread : 1;
	uint8_t acks : 2; /* enum link_acks */
	struct congestion congestion;
	uint32_t sent_bytes; /* counted until the unsent data is limited */
};

/* Takes ownership of a socket. `cb` must pass its events to link_note() first. */
void link_init(struct link *l, int fd, poller_cb *cb);
void link_note(struct link *l, unsigned edges);

/* Like link_init(), for a socket that is connecting to `to`, or for its placeholder. */
void link_init_outgoing(struct link *l, int fd, const struct addr *to, poller_cb *cb);

/* Replaces the placeholder while `awaits_socket` is set, as link_send() does. Call link_watch() afterwards.
 * Returns 0, -EAGAIN, or another negative errno. */
int link_receive_socket(struct link *l);

/* Tests whether the placeholder was replaced since the last link_watch(). */
static inline bool link_has_new_socket(const struct link *l)
{
	return l->watches_placeholder && !l->awaits_socket;
}

static inline bool link_is_open(const struct link *l)
{
	return l->watch.fd >= 0;
}

/* Watches for input, and for writability if `writes` is set or the link is blocked. Returns
 * false if out of memory. */
bool link_watch(struct link *l, struct poller *p, bool writes);

/* Stops watching a link that stays open, so that another poller can watch it. */
void link_unwatch(struct link *l, struct poller *p);

/* Starts server-side TLS. `first` holds bytes already read. Returns false if out of memory. */
bool link_secure(
	struct link *l, struct loop *loop, const struct tls_listener *at, struct span first);

/* Continues the handshake. LINK_FAILED sets *ret_reason. */
enum link_state { LINK_READY, LINK_WAITS, LINK_FAILED };
enum link_state link_handshake(struct link *l, enum end_reason *ret_reason);

/* Starts client-side TLS. Returns false if out of memory. link_send() runs the handshake and
 * returns -EAGAIN meanwhile, so call it after every event. It may fail with a TLS error code. */
bool link_start_tls(struct link *l, struct loop *loop, const struct tls_target *target);

/* Returns the negotiated protocol, or an empty span. */
struct span link_alpn(const struct link *l);

/* Drops TLS, so that input can be discarded after a failed handshake. */
void link_unsecure(struct link *l);

/* Returns the bytes read, 0 at the end of input, -EAGAIN, or another negative errno. */
ssize_t link_recv(struct link *l, void *buf, size_t n);

/* Sends at least one of `bytes` and returns the count, or -EAGAIN, or another negative errno.
 * Never returns 0 for a span that is not empty, so a send loop always makes progress or ends.
 * Blocks at about TRANSPORT_BULK_BYTES of unsent data. Data in flight does not count. */
ssize_t link_send(struct link *l, struct span bytes);

/* Like link_send(), for a link that many streams share. Once it has carried more than small messages, little
 * unsent data stays in the socket, where a later frame could not overtake it. */
ssize_t link_send_frames(struct link *l, struct span bytes);

/* Keeps a nearby peer from queueing megabytes in the socket. Only the first call has a cost. */
void link_limit_unread(struct link *l);

/* Returns true if the peer sent a FIN or a reset, or if its next TLS record is close_notify. Consumes no data. */
bool link_peer_has_closed(struct link *l);

/* Tests whether the connection is open and has no unread data. */
bool link_is_idle(const struct link *l);

/* Tests whether the socket has unread data. */
bool link_has_unread(const struct link *l);

/* Returns the number of sent bytes that the peer has not acknowledged. */
unsigned link_unacked(const struct link *l);

/* Sends a pending TCP acknowledgement at once. */
void link_acknowledge(struct link *l);

/* Call it before waiting for more from a client that gets no reply yet. With Nagle's algorithm, the client holds
 * that back until its last bytes are acknowledged. */
static inline void link_expect_more(struct link *l)
{
	if (l->acks == LINK_ACKS_DELAYED)
		link_acknowledge(l);
}

/* Shuts down the sending side. */
void link_end(struct link *l);

/* Samples the TCP statistics. Call it before closing. */
void link_account(const struct link *l, struct loop *loop, struct counters_transport *t);

/* Close normally, or with a reset. Both accept a closed link. */
void link_close(struct link *l, struct poller *p);
void link_reset(struct link *l, struct poller *p);

/* Gets the local address. */
bool link_local(const struct link *l, struct addr *ret);

#endif
