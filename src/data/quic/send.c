/* Sends datagrams to clients, directly or through a balancer. */
#include "data/quic/endpoint.h"

#include "net/udp.h"

enum { SILENCE_MS = 50 };

_Static_assert((int)QUIC_RELAY_BYTES <= (int)UDP_PREFIX_MAX, "the writer copies the header");

static struct quic_relay_address relay_address(const struct addr *a)
{
	struct quic_relay_address ret = {.port = a->port};

	addr_to_ipv6(a, ret.ip);
	return ret;
}

bool quic_wrap(const struct quic_path *path, enum quic_relay_direction direction, uint32_t server,
	struct span datagram, uint8_t ret[QUIC_RELAY_BYTES])
{
	const struct quic_relay relay = {
		direction, server, relay_address(&path->client), relay_address(&path->local)};

	return quic_relay_seal(quic_endpoint_keys(path->socket->endpoint), &relay, datagram, ret);
}

/* Sends a copy of a datagram through the current owner of the VIP. After a failover, a client that
 * only downloads is silent, so the new balancer would never see the connection. The copy makes the
 * client send an acknowledgement. */
static void search_balancer(struct quic_path *path, struct span datagram)
{
	struct quic_endpoint *e = path->socket->endpoint;
	int *fd = &e->search_fds[path->local.family == AF_INET6];
	uint8_t header[QUIC_RELAY_BYTES];
	struct udp_writer w;

	path->heard = loop_now(e->loop);
	if (*fd < 0)
		*fd = udp_open(path->local.family);
	if (*fd < 0 || !quic_wrap(path, QUIC_RELAY_TO_CLIENT, path->server, datagram, header))
		return;
	udp_writer_init(&w, *fd, NULL, &path->local);
	udp_write(&w, span_of(header, sizeof(header)), datagram);
	udp_flush(&w);
}

void quic_send(struct quic_path *path, struct span bytes, size_t segment)
{
	struct loop *loop = path->socket->endpoint->loop;
	bool relayed = path->via.family != AF_UNSPEC;
	struct span rest = bytes;
	struct udp_writer w;

	if (bytes.n == 0 || segment == 0)
		return;
	udp_writer_init(&w, path->socket->watch.fd, relayed ? &path->via_local : &path->local,
		relayed ? &path->via : &path->client);
	while (rest.n > 0)
		udp_write(&w, span_of(NULL, 0), udp_next(&rest, segment));
	udp_flush(&w);
	/* Do not copy handshake packets: a copy would count against the amplification limit. */
	if (relayed && !(bytes.p[0] & 0x80) &&
		mono_reached(loop_now(loop), mono_add_ms(path->heard, SILENCE_MS)))
		search_balancer(path, udp_next(&bytes, segment));
}

/* Version 0 is Version Negotiation itself, which never gets a reply (RFC 9000 6.1). */
bool quic_negotiate_version(const struct quic_datagram *d)
{
	const struct quic_packet *p = &d->packet;
	struct quic_path path = d->path;
	struct loop *loop = path.socket->endpoint->loop;
	uint8_t packet[QUIC_INITIAL_DATAGRAM_MIN];
	struct wire_writer w = wire_write(packet, sizeof(packet));

	if (p->type != QUIC_PACKET_OTHER_VERSION || p->version == 0 ||
		d->bytes.n < QUIC_INITIAL_DATAGRAM_MIN)
		return false;
	if (snapshot_is_banned(loop_snapshot(loop), &path.client) ||
		!listener_allows(loop, path.socket->listener.slot, &path.client))
		return true;
	wire_put_u8(&w, 0xc0); /* a long header with the fixed bit */
	wire_put_u32(&w, 0);
	wire_put_u8(&w, (uint8_t)p->scid.n);
	wire_put_bytes(&w, p->scid);
	wire_put_u8(&w, (uint8_t)p->dcid.n);
	wire_put_bytes(&w, p->dcid);
	wire_put_u32(&w, QUIC_V1);
	wire_put_u32(&w, QUIC_V2);
	quic_send(&path, span_of(packet, wire_written(&w)), wire_written(&w));
	return true;
}
