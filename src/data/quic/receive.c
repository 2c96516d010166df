/* Reads datagrams and brings each to the handler, worker or process that owns it. */
#include "data/quic/internal.h"

#include "net/udp.h"
#include "runtime/sockets/quic_shared.h"

#include <errno.h>

/* Precedes a datagram in an inbox. Another version of the program may read it, so a new layout
 * needs a new inbox name in runtime/sockets/quic_shared.c. */
struct inbox_header {
	struct addr bound, client, local, via, via_local;
	uint32_t server;
};

_Static_assert(sizeof(struct inbox_header) == 124, "the layout is part of the upgrade handoff");

/* Forwards a datagram to another worker's inbox. Returns false if that process has exited. A full
 * inbox drops the datagram. */
static bool send_to_inbox(int fd, const struct quic_datagram *d)
{
	const struct quic_path *p = &d->path;
	struct inbox_header header = {
		p->socket->bound, p->client, p->local, p->via, p->via_local, p->server};
	struct iovec parts[] = {
		{&header, sizeof(header)}, {(void *)(uintptr_t)d->bytes.p, d->bytes.n}};
	const struct msghdr message = {.msg_iov = parts, .msg_iovlen = 2};

	return sendmsg(fd, &message, MSG_NOSIGNAL) >= 0 || (errno != EPIPE && errno != ECONNRESET);
}

/* Forwards a datagram to the most recent old process, which passes unknown ones on to older
 * processes. */
static void send_to_old_process(
	struct quic_endpoint *e, size_t worker, const struct quic_datagram *d)
{
	for (size_t i = 1; i < e->shared->n_processes; i++)
		if (send_to_inbox(e->shared->outboxes[i][worker], d))
			return;
}

/* Forwards a datagram to the worker or process that its connection ID names. Returns false if it
 * names no other one. */
static bool send_to_owner(struct quic_endpoint *e, const struct quic_datagram *d)
{
	struct quic_owner owner;

	if (!quic_cid_decode(quic_endpoint_keys(e), d->packet.dcid, &owner) ||
		owner.worker >= e->shared->n_workers)
		return false;
	if (owner.process != e->shared->process)
		send_to_old_process(e, owner.worker, d);
	else if (owner.worker != e->loop->index)
		send_to_inbox(e->shared->outboxes[0][owner.worker], d);
	else
		return false;
	return true;
}

static void dispatch(struct quic_datagram *d)
{
	struct quic_endpoint *e = d->path.socket->endpoint;
	struct quic_handler *h;

	d->path.socket = quic_socket_for(&d->path);
	h = quic_handler_of(d->path.socket);
	d->path.heard = loop_now(e->loop);
	if (!h || !quic_packet_parse(d->bytes, &d->packet) || h->deliver(h, d))
		return;
	if (h == e->termination && send_to_owner(e, d))
		return;
	if (!h->accept(h, d))
		send_to_old_process(e, e->loop->index, d);
}

static void flush(struct quic_handler *h)
{
	if (h && h->flush)
		h->flush(h);
}

static struct addr addr_of(const struct quic_relay_address *a)
{
	struct addr addr = addr_from_ipv6(a->ip, 0);

	addr.port = a->port;
	return addr;
}

/* Replaces the datagram's addresses with those in its header, and removes the header. */
static bool unwrap(struct quic_datagram *d, enum quic_relay_direction direction)
{
	struct quic_path *p = &d->path;
	struct quic_relay relay;

	if (!quic_relay_open(quic_endpoint_keys(p->socket->endpoint), d->bytes, &relay) ||
		relay.direction != direction)
		return false;
	p->via = p->client;
	p->via_local = p->local;
	p->client = addr_of(&relay.client);
	p->local = addr_of(&relay.local);
	p->server = relay.server;
	d->bytes = span_of(d->bytes.p + QUIC_RELAY_BYTES, d->bytes.n - QUIC_RELAY_BYTES);
	return true;
}

/* Forwards a datagram from a node that has lost its balancer. The client's reply starts a flow. */
static void return_to_client(struct quic_datagram *d)
{
	struct quic_path *p = &d->path;

	if (!unwrap(d, QUIC_RELAY_TO_CLIENT) || !addr_eq(&p->local, &p->via_local) ||
		snapshot_is_banned(loop_snapshot(p->socket->endpoint->loop), &p->client))
		return;
	p->via.family = AF_UNSPEC;
	quic_send(p, d->bytes, d->bytes.n);
}

/* As with PROXY headers, the sources in accept_proxy must send a header and no others may. */
static void receive(struct quic_datagram *d)
{
	const struct config_listener *l = d->path.socket->listener.conf;

	if (l->mode == MODE_HTTP &&
		snapshot_proxy_source(loop_snapshot(d->path.socket->endpoint->loop), l,
			&d->path.client) >= PROXY_SOURCE_BALANCER) {
		if (unwrap(d, QUIC_RELAY_TO_SERVER))
			dispatch(d);
	} else if (!quic_relay_is_present(d->bytes)) {
		dispatch(d);
	} else if (l->mode == MODE_PASSTHROUGH) {
		return_to_client(d);
	}
}

void quic_on_readable(struct watch *watch, unsigned edges)
{
	struct quic_socket *s = container_of(watch, struct quic_socket, watch);
	struct udp_message messages[UDP_READ_MAX];
	int n;

	(void)edges;
	n = udp_read(s->endpoint->reader, watch->fd, messages);
	for (int i = 0; i < n; i++) {
		struct udp_message *m = &messages[i];

		m->to.port = s->bound.port;
		while (m->bytes.n > 0)
			receive(&(struct quic_datagram){
				.path = {.socket = s, .client = m->from, .local = m->to},
				.bytes = udp_next(&m->bytes, m->segment)});
	}
	if (n > 0) {
		flush(s->endpoint->passthrough);
		flush(s->endpoint->termination);
	}
}

static struct quic_socket *find_bound(struct quic_endpoint *e, const struct addr *bound)
{
	list_for_each (it, &e->sockets)
		if (addr_eq(&container_of(it, struct quic_socket, in_all)->bound, bound))
			return container_of(it, struct quic_socket, in_all);
	return NULL;
}

static void receive_from_inbox(struct quic_endpoint *e, struct span bytes)
{
	struct quic_datagram d;
	struct inbox_header h;

	if (bytes.n <= sizeof(h))
		return;
	memcpy(&h, bytes.p, sizeof(h));
	d = (struct quic_datagram){.path = {find_bound(e, &h.bound), h.client, h.local, h.via,
					   h.via_local, h.server, {0}},
		.bytes = span_of(bytes.p + sizeof(h), bytes.n - sizeof(h))};
	if (!d.path.socket) /* a reload has changed the sender's bind, or this worker's */
		d.path.socket = quic_socket_at(e, quic_path_local(&d.path));
	if (d.path.socket)
		dispatch(&d);
}

void quic_on_inbox(struct watch *watch, unsigned edges)
{
	struct quic_endpoint *e = container_of(watch, struct quic_endpoint, inbox);
	struct udp_message messages[UDP_READ_MAX];
	int n;

	(void)edges;
	n = udp_read(e->reader, watch->fd, messages);
	for (int i = 0; i < n; i++)
		receive_from_inbox(e, messages[i].bytes);
	if (n > 0) {
		flush(e->passthrough);
		flush(e->termination);
	}
}
