#include "data/io/link.h"

#include "data/io/records.h"
#include "data/io/tls_connect.h"
#include "net/stream.h"
#include "net/transport.h"
#include "sandbox/broker.h"

#include <errno.h>
#include <sys/param.h>

void link_init(struct link *l, int fd, poller_cb *cb)
{
	*l = (struct link){.watch = {cb, fd, 0}};
}

void link_init_outgoing(struct link *l, int fd, const struct addr *to, poller_cb *cb)
{
	link_init(l, fd, cb);
	if (broker_connects(to))
		l->connecting = l->awaits_socket = l->watches_placeholder = true;
}

int link_receive_socket(struct link *l)
{
	int error = broker_finish_connect(l->watch.fd);

	l->blocked = error == EINPROGRESS;
	l->awaits_socket = error != 0;
	l->connecting = l->awaits_socket || l->tls;
	return l->blocked ? -EAGAIN : error == EAGAIN ? -EBUSY : -error;
}

void link_note(struct link *l, unsigned edges)
{
	if (l->watches_placeholder)
		edges = POLLER_WRITE;
	if (edges & POLLER_READ)
		l->readable = true;
	if (edges & POLLER_WRITE)
		l->blocked = false;
	if (edges & POLLER_END)
		l->ended = true;
	if (edges & POLLER_ERROR)
		l->failed = true;
	if (l->tls && (edges & (POLLER_READ | POLLER_END | POLLER_ERROR)))
		tls_readable(l->tls, l->ended || l->failed);
}

bool link_watch(struct link *l, struct poller *p, bool writes)
{
	if (link_has_new_socket(l)) {
		poller_forget(p, &l->watch);
		l->watches_placeholder = false;
	}
	writes |= l->blocked; /* a TLS read may need to write: see link_recv() */
	if (poller_is_watched(&l->watch) && (l->watches_writes || !writes))
		return true;
	l->watches_writes = writes;
	return poller_watch(p, &l->watch, writes);
}

void link_unwatch(struct link *l, struct poller *p)
{
	poller_remove(p, &l->watch);
	l->watches_writes = false;
}

/* With TLS, `readable` also covers OpenSSL's read-ahead buffer. It starts as true, because data
 * that is read with the end of the handshake produces no further poll event. */
bool link_secure(
	struct link *l, struct loop *loop, const struct tls_listener *at, struct span first)
{
	l->tls = tls_new(loop, at, l->watch.fd, first);
	l->readable = true;
	if (l->tls)
		tls_readable(l->tls, l->ended || l->failed);
	return l->tls != NULL;
}

enum link_state link_handshake(struct link *l, enum end_reason *ret_reason)
{
	enum tls_state state = tls_handshake(l->tls, ret_reason);

	l->acks = tls_has_replied(l->tls) ? LINK_ACKS_REPLIED : LINK_ACKS_DELAYED;
	switch (state) {
	case TLS_DONE:
		return LINK_READY;
	case TLS_WANTS_READ:
		l->readable = false;
		link_expect_more(l);
		return LINK_WAITS;
	case TLS_WANTS_WRITE:
		l->blocked = true;
		return LINK_WAITS;
	case TLS_FAILED:
		break;
	}
	return LINK_FAILED;
}

bool link_start_tls(struct link *l, struct loop *loop, const struct tls_target *target)
{
	l->tls = tls_connect_new(loop, target, l->watch.fd);
	l->connecting = l->tls != NULL;
	return l->connecting;
}

static int continue_connect(struct link *l)
{
	int result = l->awaits_socket ? link_receive_socket(l) : 0;

	if (result != 0 || !l->tls)
		return result;
	result = tls_connect(l->tls, true);
	l->connecting = result != 0;
	l->blocked = result == -EAGAIN && tls_connect_wants_write(l->tls);
	l->readable = result == 0 && (!tls_is_empty(l->tls) || l->ended || l->failed);
	return result;
}

struct span link_alpn(const struct link *l)
{
	return l->tls ? tls_alpn(l->tls) : span_of(NULL, 0);
}

void link_unsecure(struct link *l)
{
	tls_free(l->tls);
	l->tls = NULL;
}

/* A short read means that the socket is empty, which saves the read that returns EAGAIN, unless a
 * FIN or error is pending. With TLS only OpenSSL's own short read counts, because records end
 * anywhere. A TLS read may first have to send the reply to a key update; the link then stays
 * readable. */
ssize_t link_recv(struct link *l, void *buf, size_t n)
{
	ssize_t got;
	bool is_empty;

	if (l->connecting || (l->tls && tls_must_write_first(l->tls)))
		return -EAGAIN;
	got = l->tls ? tls_recv(l->tls, buf, n) : stream_recv(l->watch.fd, buf, n);
	is_empty = got > 0 && (l->tls ? tls_is_empty(l->tls) : (size_t)got < n);
	if (got == -EAGAIN && l->tls && tls_wants_room(l->tls))
		l->blocked = true;
	else if (got == -EAGAIN || (is_empty && !l->ended && !l->failed))
		l->readable = false;
	if (got > 0 && l->acks == LINK_ACKS_REPLIED)
		l->acks = LINK_ACKS_DELAYED;
	return got;
}

/* Sets the limit only once the link could exceed it, which saves small connections a system call. */
static inline ssize_t send_within(struct link *l, struct span bytes, uint32_t unsent_max)
{
	ssize_t sent = l->connecting ? continue_connect(l) : 0;

	if (sent < 0)
		return sent;
	if (l->sent_bytes < unsent_max) {
		l->sent_bytes = (uint32_t)MIN(l->sent_bytes + bytes.n, unsent_max);
		if (l->sent_bytes == unsent_max)
			stream_limit_unsent(l->watch.fd, unsent_max);
	}
	sent = l->tls ? tls_send(l->tls, bytes) : stream_send(l->watch.fd, bytes.p, bytes.n);
	if (sent == -EAGAIN || (sent >= 0 && (size_t)sent < bytes.n && !l->tls))
		l->blocked = true;
	if (sent > 0)
		l->acks = LINK_ACKS_REPLIED;
	if (congestion_is_watched(&l->congestion) && sent > 0)
		congestion_note_sent(&l->congestion, l->watch.fd, (size_t)sent);
	return sent;
}

ssize_t link_send(struct link *l, struct span bytes)
{
	return send_within(l, bytes, TRANSPORT_BULK_BYTES);
}

ssize_t link_send_frames(struct link *l, struct span bytes)
{
	enum { UNSENT_MAX = 16384 };

	return send_within(l, bytes, UNSENT_MAX);
}

void link_limit_unread(struct link *l)
{
	if (!l->limits_unread)
		transport_limit_unread(l->watch.fd);
	l->limits_unread = true;
}

bool link_peer_has_closed(struct link *l)
{
	ssize_t got;

	if (l->ended || l->failed)
		return true;
	if (!l->tls || !l->readable || l->blocked || tls_must_write_first(l->tls))
		return false;
	got = tls_peek(l->tls);
	return got <= 0 && got != -EAGAIN;
}

bool link_is_idle(const struct link *l)
{
	return !l->ended && !l->failed &&
	       (l->tls ? tls_is_idle(l->tls) : stream_is_silent(l->watch.fd));
}

bool link_has_unread(const struct link *l)
{
	return stream_has_unread(l->watch.fd);
}

unsigned link_unacked(const struct link *l)
{
	return stream_unacked(l->watch.fd);
}

void link_acknowledge(struct link *l)
{
	l->acks = LINK_ACKS_PROMPT;
	stream_quickack(l->watch.fd);
}

void link_end(struct link *l)
{
	if (!l->finished && l->tls)
		tls_end(l->tls);
	if (!l->finished)
		stream_end(l->watch.fd);
	l->finished = true;
}

void link_account(const struct link *l, struct loop *loop, struct counters_transport *t)
{
	if (l->watch.fd >= 0)
		account_transport(loop, t, l->watch.fd);
}

static int take_fd(struct link *l, struct poller *p)
{
	int fd = l->watch.fd;

	poller_forget(p, &l->watch);
	l->watch.fd = -1;
	link_unsecure(l);
	return fd;
}

void link_close(struct link *l, struct poller *p)
{
	int fd;

	/* Send no close_notify to a peer that has closed: it would only reply with a reset. */
	if (l->tls && !l->finished && !l->failed && !l->ended)
		tls_end(l->tls);
	fd = take_fd(l, p);

	if (fd >= 0)
		stream_close(fd);
}

void link_reset(struct link *l, struct poller *p)
{
	int fd = take_fd(l, p);

	if (fd >= 0)
		stream_reset(fd);
}

bool link_local(const struct link *l, struct addr *ret)
{
	return stream_local(l->watch.fd, ret) == 0;
}
