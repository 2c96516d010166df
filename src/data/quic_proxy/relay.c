/* Moves datagrams between a client and its server. */
#include "data/quic_proxy/internal.h"

#include <errno.h>

enum { AMPLIFICATION_MAX = 3 }; /* RFC 9000 8.1 */

void flow_flush(struct quic_proxy *p)
{
	if (!p->flows || !p->flows->writing)
		return;
	udp_flush(&p->flows->writer);
	p->flows->writing = NULL;
}

void flow_send_to_server(struct flow *f, struct span datagram)
{
	struct quic_flows *all = f->proxy->flows;
	uint8_t header[QUIC_RELAY_BYTES];

	if (all->writing != f) {
		flow_flush(f->proxy);
		udp_writer_init(&all->writer, f->server.fd, NULL, NULL);
		all->writing = f;
	}
	if (f->link != LINK_PLAIN &&
		quic_wrap(&f->path, QUIC_RELAY_TO_SERVER, f->token, datagram, header))
		udp_write(&all->writer, span_of(header, sizeof(header)), datagram);
	if (f->link != LINK_RELAYED)
		udp_write(&all->writer, span_of(NULL, 0), datagram);
}

/* Learns the server's connection ID, and from it whether the server is a node of this cluster. */
static void inspect_reply(struct flow *f, struct span datagram)
{
	struct quic_packet packet;
	struct quic_owner owner;

	if (!quic_packet_parse(datagram, &packet) ||
		(packet.type != QUIC_PACKET_INITIAL && packet.type != QUIC_PACKET_RETRY))
		return;
	flow_cid_set(&f->server_cid, packet.scid);
	f->retried = packet.type == QUIC_PACKET_RETRY;
	if (f->retried)
		f->first_cid = f->server_cid;
	if (f->link != LINK_UNKNOWN)
		return;
	if (quic_cid_decode(quic_endpoint_keys(f->proxy->endpoint), packet.scid, &owner) &&
		owner.server == f->token)
		f->link = LINK_RELAYED;
	else
		f->link = LINK_PLAIN;
}

/* Tests whether a send would exceed the amplification limit of an unvalidated address. For a
 * resumed flow the server enforces that limit, because only it knows whether the address is
 * validated. */
static bool would_amplify(const struct flow *f, size_t n)
{
	return f->state != FLOW_OPEN && !f->resumed &&
	       f->bytes_out + n > AMPLIFICATION_MAX * f->bytes_in;
}

/* A server that sends application data and no Initial packet has completed the handshake. */
static bool completes_handshake(const struct udp_message *messages, int n)
{
	for (const struct udp_message *m = messages; m < messages + n; m++)
		for (struct span rest = m->bytes; rest.n > 0;) {
			struct span datagram = udp_next(&rest, m->segment);
			struct quic_packet packet;

			while (quic_packet_parse(datagram, &packet) &&
				packet.type != QUIC_PACKET_INITIAL) {
				if (packet.type == QUIC_PACKET_SHORT)
					return true;
				udp_next(&datagram, packet.bytes.n);
			}
		}
	return false;
}

static void send_to_client(struct flow *f, struct udp_message *messages, int n)
{
	struct udp_writer w;
	size_t sent = 0;

	udp_writer_init(&w, f->path.socket->watch.fd, &f->path.local, &f->path.client);
	for (struct udp_message *m = messages; m < messages + n; m++)
		while (m->bytes.n > 0) {
			struct span datagram = udp_next(&m->bytes, m->segment);

			if (datagram.p[0] & 0x80)
				inspect_reply(f, datagram);
			if (would_amplify(f, sent + datagram.n))
				continue;
			udp_write(&w, span_of(NULL, 0), datagram);
			sent += datagram.n;
		}
	udp_flush(&w);
	flow_account_out(f, sent);
}

/* A closed UDP port does not count against the server's health, which its TCP clients share. The
 * client's retransmission starts a new flow, which may get another server. */
void flow_on_server(struct watch *watch, unsigned edges)
{
	struct flow *f = container_of(watch, struct flow, server);
	struct udp_message messages[UDP_READ_MAX];
	int n = udp_read(f->proxy->endpoint->reader, watch->fd, messages);

	if (n == -ECONNREFUSED) {
		flow_free(f, f->replied ? END_SERVER_RESET : END_CONNECT_FAILED);
		return;
	}
	if (f->state == FLOW_HANDSHAKE && f->changed_cid &&
		completes_handshake(messages, n > 0 ? n : 0)) {
		flow_validate(f);
		if (f->state == FLOW_CLOSED)
			return;
	}
	if (n > 0) {
		f->active = loop_now(flow_loop(f));
		send_to_client(f, messages, n);
		f->replied = true;
	}
	if (n == -EAGAIN || (n > 0 && n < UDP_READ_MAX && !(edges & POLLER_ERROR)))
		return;
	/* More datagrams may be waiting. Re-adding the watch queues a new event behind those of
	 * other flows. */
	poller_mute(flow_loop(f)->poller, watch);
	if (!poller_watch(flow_loop(f)->poller, watch, false))
		flow_free(f, END_NO_MEMORY);
}
