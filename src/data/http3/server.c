/* One worker's HTTP/3 server: it finds each datagram's connection, or answers without state. No
 * stateless reply is larger than the datagram that caused it. */
#include "config-build.h"

#ifdef HAVE_HTTP3
#include "data/http3/internal.h"

#include <ngtcp2/ngtcp2_crypto.h>
#include <sodium.h>
#include <stdlib.h>

enum {
	NEAR_SLOTS = 128,
	RETRY_TOKEN_S = 10,
	RESET_RANDOM_BYTES = 25, /* makes a reset look like an ordinary packet (RFC 9000 10.3) */
};

static struct http3_server *server_of(struct quic_handler *handler)
{
	return container_of(handler, struct http3_server, handler);
}

static void reply(const struct quic_datagram *d, const uint8_t *packet, ngtcp2_ssize n)
{
	struct quic_path path = d->path;

	if (n > 0 && (size_t)n < d->bytes.n)
		quic_send(&path, span_of(packet, (size_t)n), (size_t)n);
}

/* Sends a stateless reset for a connection that this worker no longer has. */
static bool reset(const struct http3_server *server, const struct quic_datagram *d)
{
	uint8_t token[NGTCP2_STATELESS_RESET_TOKENLEN], random[RESET_RANDOM_BYTES];
	uint8_t packet[sizeof(token) + sizeof(random)];
	size_t n = sizeof(random);
	struct quic_owner owner;
	ngtcp2_cid id;

	if (!server->crypto || d->bytes.n <= sizeof(token) + NGTCP2_MIN_STATELESS_RESET_RANDLEN ||
		!quic_cid_decode(
			quic_endpoint_keys(d->path.socket->endpoint), d->packet.dcid, &owner))
		return false;
	if (d->bytes.n <= sizeof(packet))
		n = d->bytes.n - sizeof(token) - 1;
	ngtcp2_cid_init(&id, d->packet.dcid.p, QUIC_CID_BYTES);
	randombytes_buf(random, n);
	if (ngtcp2_crypto_generate_stateless_reset_token(
		    token, server->secret, sizeof(server->secret), &id) == 0)
		reply(d, packet,
			ngtcp2_pkt_write_stateless_reset(packet, sizeof(packet), token, random, n));
	return true;
}

void http3_refuse(const struct quic_datagram *d, const ngtcp2_pkt_hd *header, uint64_t code)
{
	uint8_t packet[NGTCP2_MAX_UDP_PAYLOAD_SIZE];

	reply(d, packet,
		ngtcp2_crypto_write_connection_close(packet, sizeof(packet), header->version,
			&header->scid, &header->dcid, code, NULL, 0));
}

void http3_retry(const struct http3_server *server, const struct quic_datagram *d,
	const ngtcp2_pkt_hd *header)
{
	uint8_t token[NGTCP2_CRYPTO_MAX_RETRY_TOKENLEN2], packet[NGTCP2_MAX_UDP_PAYLOAD_SIZE];
	ngtcp2_cid id = {.datalen = QUIC_CID_BYTES};
	struct sockaddr_storage client = {0};
	socklen_t size = addr_to_sockaddr(&d->path.client, &client);
	ngtcp2_ssize n;

	if (!quic_issue_cid(&d->path, id.data))
		return;
	n = ngtcp2_crypto_generate_retry_token2(token, server->secret, sizeof(server->secret),
		header->version, (struct sockaddr *)&client, size, &id, &header->dcid,
		http3_now(server->http->loop));
	if (n > 0)
		reply(d, packet,
			ngtcp2_crypto_write_retry(packet, sizeof(packet), header->version,
				&header->scid, &id, &header->dcid, token, (size_t)n));
}

/* Returns 0, or ngtcp2's reason why the packet has no valid Retry token. */
static int read_token(const struct http3_server *server, const struct quic_datagram *d,
	const ngtcp2_pkt_hd *header, ngtcp2_cid *ret_original)
{
	struct sockaddr_storage client = {0};
	socklen_t size = addr_to_sockaddr(&d->path.client, &client);

	if (header->tokenlen == 0)
		return NGTCP2_CRYPTO_ERR_UNREADABLE_TOKEN;
	return ngtcp2_crypto_verify_retry_token2(ret_original, header->token, header->tokenlen,
		server->secret, sizeof(server->secret), header->version, (struct sockaddr *)&client,
		size, &header->dcid, RETRY_TOKEN_S * NGTCP2_SECONDS, http3_now(server->http->loop));
}

/* Tests whether a new client must validate its address with a Retry. This bounds the memory, CPU
 * time and connection slots that forged source addresses can take. */
static bool needs_retry(struct http3_server *server)
{
	struct loop *loop = server->http->loop;
	uint64_t second = loop_now(loop).us / 1000000;
	uint32_t open = atomic_load_explicit(&loop->load->connections, memory_order_relaxed);

	if (server->second != second) {
		server->second = second;
		server->n_started = 0;
	}
	return server->n_unvalidated >= HTTP3_UNVALIDATED_MAX ||
	       server->n_handshakes >= HTTP3_HANDSHAKES_MAX ||
	       open >= loop->config->limits.connections / 2 ||
	       ++server->n_started > HTTP3_UNVALIDATED_PER_SECOND;
}

static bool prepare(struct http3_server *server)
{
	if (server->crypto)
		return true;
	if (!server->batch)
		server->batch = malloc(HTTP3_BATCH_BYTES);
	if (!server->batch || (!server->near.slots && !wheel_init(&server->near, NEAR_SLOTS, 1000,
							      loop_now(server->http->loop))))
		return false;
	randombytes_buf(server->secret, sizeof(server->secret));
	server->crypto = http3_crypto_new();
	return server->crypto != NULL;
}

/* Tests for a banned or denied address. It gets a Retry first, so that the log and counters name
 * only validated addresses. */
static bool is_unwanted(struct loop *loop, const struct quic_path *path)
{
	return snapshot_is_banned(loop_snapshot(loop), &path->client) ||
	       !listener_allows(loop, path->socket->listener.slot, &path->client);
}

/* Takes a connection slot. Drops the oldest handshake if there are too many: refusing the newest
 * would let idle handshakes lock every client out. */
static bool enter(struct http3_server *server)
{
	struct loop *loop = server->http->loop;

	if (!loop_take_slot(loop))
		return false;
	if (server->n_handshakes >= HTTP3_HANDSHAKES_MAX)
		http_conn_finish(
			&container_of(server->handshakes.next, struct http3, in_handshakes)->conn,
			END_TLS_TIMEOUT);
	return true;
}

static void handle_initial(struct http3_server *server, const struct quic_datagram *d)
{
	struct loop *loop = server->http->loop;
	ngtcp2_pkt_hd header;
	ngtcp2_cid original;
	int token_error;

	if (ngtcp2_accept(&header, d->bytes.p, d->bytes.n) != 0 || !prepare(server))
		return;
	token_error = read_token(server, d, &header, &original);
	if (token_error == NGTCP2_CRYPTO_ERR_VERIFY_TOKEN)
		http3_refuse(d, &header, NGTCP2_INVALID_TOKEN);
	else if (token_error != 0 && (header.dcid.datalen < NGTCP2_MIN_INITIAL_DCIDLEN ||
					     is_unwanted(loop, &d->path) || needs_retry(server)))
		http3_retry(server, d, &header);
	else if (!enter(server))
		http3_refuse(d, &header, NGTCP2_CONNECTION_REFUSED);
	else
		http3_accept(server, d, &header, token_error == 0 ? &original : NULL);
}

/* Moves a connection to the socket that has replaced its own, if there is one. Returns its socket. */
static struct quic_socket *follow_socket(struct http3 *h3)
{
	if (!h3->paths[0].socket)
		return h3->socket;
	h3->socket = quic_socket_for(&h3->paths[0]);
	for (size_t i = 0; i < HTTP3_PATHS; i++)
		if (h3->paths[i].socket)
			h3->paths[i].socket = h3->socket;
	return h3->socket;
}

static bool on_deliver(struct quic_handler *handler, const struct quic_datagram *d)
{
	struct loop *loop = server_of(handler)->http->loop;
	struct span id = d->packet.dcid;
	struct list *owner;
	struct http3 *h3;

	/* One socket event brings many datagrams, and each can expand to megabytes of headers. */
	memory_watch_check(&loop->memory, loop, MEMORY_WATCH_PACKET_BYTES);
	counter_add(&loop->counters->steps, 1);
	if (d->packet.type == QUIC_PACKET_SHORT && id.n > QUIC_CID_BYTES)
		id.n = QUIC_CID_BYTES;
	owner = http3_ids_find(&server_of(handler)->ids, id);
	if (!owner)
		return false;
	h3 = container_of(owner, struct http3, ids);
	if (h3->socket == d->path.socket || follow_socket(h3) == d->path.socket)
		http3_receive(h3, d);
	return true;
}

static bool on_accept(struct quic_handler *handler, const struct quic_datagram *d)
{
	struct http3_server *server = server_of(handler);

	if (d->packet.type == QUIC_PACKET_SHORT)
		return reset(server, d);
	if (d->bytes.n < QUIC_INITIAL_DATAGRAM_MIN || server->http->loop->draining ||
		!d->path.socket->listener.conf->tls)
		return false;
	if (d->packet.type != QUIC_PACKET_INITIAL)
		return quic_negotiate_version(d);
	handle_initial(server, d);
	return true;
}

static void on_socket_closed(struct quic_handler *handler, struct quic_socket *socket)
{
	list_for_each_safe (it, &server_of(handler)->http->conns) {
		struct http_conn *c = container_of(it, struct http_conn, open);

		if (http_conn_is_http3(c) &&
			follow_socket(container_of(c, struct http3, conn)) == socket)
			http_conn_finish(c, c->loop->draining ? END_STOPPING : END_SERVER_SHUTDOWN);
	}
}

struct quic_handler *http3_server_handler(struct http3_server *server)
{
	return &server->handler;
}

int http3_server_wait_ms(const struct http3_server *server, int ms)
{
	int near_ms;

	if (ms == 0 || wheel_is_empty(&server->near))
		return ms;
	near_ms = (int)((mono_diff_us(mono_now(), wheel_next(&server->near)) + 999) / 1000);
	return ms < 0 || near_ms < ms ? near_ms : ms;
}

static void on_due(struct wheel_timer *t, void *arg)
{
	(void)arg;
	http_conn_schedule(&container_of(t, struct http3, near)->conn);
}

void http3_server_run_timers(struct http3_server *server)
{
	if (!wheel_is_empty(&server->near))
		wheel_advance(&server->near, loop_now(server->http->loop), on_due, NULL);
}

struct http3_server *http3_server_new(struct http *http)
{
	struct http3_server *server = calloc(1, sizeof(*server));

	if (!server)
		return NULL;
	server->http = http;
	list_init(&server->handshakes);
	server->handler = (struct quic_handler){
		.deliver = on_deliver, .accept = on_accept, .on_socket_closed = on_socket_closed};
	return server;
}

void http3_server_free(struct http3_server *server)
{
	if (!server)
		return;
	http3_crypto_free(server->crypto);
	http3_ids_release(&server->ids);
	wheel_release(&server->near);
	free(server->batch);
	sodium_memzero(server->secret, sizeof(server->secret));
	free(server);
}
#endif
