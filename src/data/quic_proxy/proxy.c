/* Matches client datagrams to flows, and applies worker commands to the flows. */
#include "data/quic_proxy/internal.h"

#include "data/quic_proxy/directory.h"

#include <stdlib.h>
#include <sys/param.h>

enum { LEARN_INTERVAL_MS = 1000 };

static struct quic_proxy *proxy_of(struct quic_handler *h)
{
	return container_of(h, struct quic_proxy, handler);
}

static bool has_server_cid(const struct flow *f, const struct quic_packet *packet)
{
	struct span cid = flow_cid_bytes(&f->server_cid);

	if (packet->type != QUIC_PACKET_SHORT)
		return f->replied && span_eq(packet->dcid, cid);
	return cid.n > 0 && cid.n <= packet->dcid.n && memcmp(packet->dcid.p, cid.p, cid.n) == 0;
}

static bool has_first_cid(const struct flow *f, const struct quic_packet *packet)
{
	return packet->type != QUIC_PACKET_SHORT && !f->resumed &&
	       span_eq(packet->dcid, flow_cid_bytes(&f->first_cid));
}

/* Guesses the flow of an unknown connection ID; servers issue further IDs in encrypted frames.
 * Picks a flow to the server that the ID encodes, or else the client's newest flow. */
static struct flow *guess_flow(struct flow *first, const struct quic_packet *packet)
{
	struct quic_owner owner;
	struct flow *best = NULL;

	if (!quic_cid_decode(quic_endpoint_keys(first->proxy->endpoint), packet->dcid, &owner))
		owner.server = 0;
	for (struct flow *f = first; f; f = flow_next(f)) {
		if (owner.server != 0 ? f->token != owner.server : !f->replied && !f->resumed)
			continue;
		if (f->state == (packet->type == QUIC_PACKET_SHORT ? FLOW_OPEN : FLOW_HANDSHAKE))
			return f;
		if (!best)
			best = f;
	}
	return best;
}

/* A server sends one Retry per Initial packet, each with its own ID. The client picks one, and
 * must keep its flow because the token is bound to the flow's port. */
static struct flow *adopt_retry(struct flow *first, const struct quic_packet *packet)
{
	for (struct flow *f = first; f && packet->has_token; f = flow_next(f))
		if (f->state == FLOW_HANDSHAKE && f->retried) {
			flow_cid_set(&f->first_cid, packet->dcid);
			return f;
		}
	return NULL;
}

static struct flow *find_flow(struct quic_proxy *p, const struct quic_datagram *d)
{
	struct flow *first = flow_first(p, &d->path);
	struct span frames;

	for (struct flow *f = first; f; f = flow_next(f))
		if (has_server_cid(f, &d->packet) || has_first_cid(f, &d->packet))
			return f;
	if (!first)
		return NULL;
	if (quic_initial_open(&d->packet, p->endpoint->loop->scratch, &frames))
		return adopt_retry(first, &d->packet);
	return guess_flow(first, &d->packet);
}

/* A client that uses the ID from the server's reply has received that reply. */
static bool proves_address(const struct flow *f, const struct quic_packet *packet)
{
	if (f->resumed)
		return f->replied;
	if (has_first_cid(f, packet))
		return f->replied && packet->type == QUIC_PACKET_HANDSHAKE;
	return f->replied && (has_server_cid(f, packet) || f->server_cid.n == 0);
}

/* Records the client's current ID, so that the connection survives a NAT rebinding. The interval
 * keeps one client from flushing the directory. */
static void learn_cid(struct flow *f, const struct quic_packet *packet)
{
	if (f->link != LINK_PLAIN || packet->type != QUIC_PACKET_SHORT || f->server_cid.n == 0 ||
		packet->dcid.n < f->server_cid.n || has_server_cid(f, packet) ||
		!mono_reached(f->active, mono_add_ms(f->learned, LEARN_INTERVAL_MS)))
		return;
	f->learned = f->active;
	flow_cid_set(&f->server_cid, span_of(packet->dcid.p, f->server_cid.n));
	directory_set(f->proxy->endpoint, flow_cid_bytes(&f->server_cid), f->token);
}

static bool deliver(struct quic_handler *h, const struct quic_datagram *d)
{
	struct flow *f = find_flow(proxy_of(h), d);

	if (!f)
		return false;
	f->active = d->path.heard;
	if (f->state == FLOW_CLOSED)
		return true;
	flow_account_in(f, d->bytes.n);
	if (f->state == FLOW_HELLO) {
		flow_read_hello(f, d);
		return true;
	}
	if (f->state == FLOW_OPEN) {
		learn_cid(f, &d->packet);
	} else if (proves_address(f, &d->packet)) {
		if (!flow_validate(f))
			return true;
	} else if (!f->resumed && !has_first_cid(f, &d->packet)) {
		/* OpenSSL's client changes its connection ID during the handshake. The server's
		 * reply then validates the address: see relay.c. */
		if (d->packet.type == QUIC_PACKET_SHORT || !f->replied)
			return true;
		f->changed_cid = true;
	}
	flow_send_to_server(f, d->bytes);
	return true;
}

static void flush(struct quic_handler *h)
{
	flow_flush(proxy_of(h));
}

/* Visits the flows in the states up to `last`. `visit` may close or free its flow. */
static void each_flow(struct quic_proxy *p, enum flow_state last,
	void (*visit)(struct flow *f, const void *arg), const void *arg)
{
	for (size_t state = 0; p->flows && state <= last; state++)
		list_for_each_safe (it, &p->flows->by_state[state])
			visit(container_of(it, struct flow, in_state), arg);
}

static void free_on_socket(struct flow *f, const void *socket)
{
	if (socket)
		f->path.socket = quic_socket_for(&f->path);
	if (!socket || f->path.socket == socket)
		flow_free(f, END_SERVER_SHUTDOWN);
}

static void on_socket_closed(struct quic_handler *h, struct quic_socket *socket)
{
	each_flow(proxy_of(h), FLOW_CLOSED, free_on_socket, socket);
}

/* Moves a flow to the newest configuration. That includes closed flows, which last while their
 * client sends and must not keep an old generation alive. */
static void migrate(struct flow *f, const void *arg)
{
	struct loop *loop = flow_loop(f);

	(void)arg;
	if (f->state == FLOW_CLOSED && generation_listener(loop_newest(loop), f->listener))
		pins_renew(&loop->pins, &f->pin);
	else if ((f->state == FLOW_HANDSHAKE || f->state == FLOW_OPEN) && !flow_migrate(f))
		flow_close(f, END_SERVER_SHUTDOWN);
}

void quic_proxy_reload(struct quic_proxy *p)
{
	each_flow(p, FLOW_CLOSED, migrate, NULL);
}

static void set_timer(struct flow *f, const void *arg)
{
	(void)arg;
	flow_set_timer(f);
}

void quic_proxy_drain(struct quic_proxy *p)
{
	each_flow(p, FLOW_OPEN, set_timer, NULL);
}

static uint64_t number_of(const struct flow *f)
{
	return (uint64_t)flow_loop(f)->index << 56 | f->sequence;
}

static void close_if_named(struct flow *f, const void *command)
{
	const struct worker_command *o = command;

	if (o->kind == WORKER_CLOSE_ALL || o->kind == WORKER_STOP ||
		(o->kind == WORKER_CLOSE_SERVER && f->server_id == o->server) ||
		(o->kind == WORKER_CLOSE_SESSION && number_of(f) == o->session) ||
		(o->kind == WORKER_CLOSE_BANNED &&
			snapshot_is_banned(loop_snapshot(flow_loop(f)), &f->path.client)))
		flow_close(f, o->reason);
}

void quic_proxy_close(struct quic_proxy *p, const struct worker_command *command)
{
	each_flow(p, FLOW_OPEN, close_if_named, command);
}

static void free_on_address(struct flow *f, const void *address)
{
	if (addr_ip_eq(quic_path_local(&f->path), address))
		flow_free(f, END_VIP_MOVED);
}

void quic_proxy_forget_address(struct quic_proxy *p, const struct addr *address)
{
	each_flow(p, FLOW_OPEN, free_on_address, address);
}

static struct session_info describe(const struct flow *f)
{
	static const char *const states[FLOW_STATES] = {"quic-hello", "quic-handshake", "quic"};
	struct mono now = loop_now(flow_loop(f));
	struct session_info s = {
		.number = number_of(f),
		.client = f->path.client,
		.local = f->path.local,
		.server = f->server_addr,
		.listener = f->listener,
		.backend = f->backend,
		.server_id = f->server_id,
		.age_ms = mono_diff_us(f->started, now) / 1000,
		.idle_ms = mono_diff_us(f->active, now) / 1000,
		.bytes_in = f->bytes_in,
		.bytes_out = f->bytes_out,
		.is_quic = true,
		.state = states[f->state],
	};

	if (f->names)
		memcpy(s.name, f->names, MIN(f->name_len, sizeof(s.name) - 1));
	return s;
}

size_t quic_proxy_describe(struct quic_proxy *p, struct session_info *ret, size_t max)
{
	size_t n = 0;

	for (int state = FLOW_OPEN; p->flows && state >= 0; state--)
		list_for_each (it, &p->flows->by_state[state]) {
			if (n == max)
				return n;
			ret[n++] = describe(container_of(it, struct flow, in_state));
		}
	return n;
}

void quic_proxy_init(struct quic_proxy *p, struct quic_endpoint *endpoint)
{
	*p = (struct quic_proxy){
		.handler = {deliver, flow_start, flush, on_socket_closed},
		.endpoint = endpoint,
	};
	endpoint->passthrough = &p->handler;
}

void quic_proxy_release(struct quic_proxy *p)
{
	each_flow(p, FLOW_CLOSED, free_on_socket, NULL);
	free(p->flows);
}
