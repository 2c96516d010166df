#include "data/stream/server.h"

#include "data/io/proxy_header.h"
#include "data/stream/mirror.h"
#include "data/stream/routing.h"
#include "data/stream/streams.h"
#include "net/stream.h"
#include "sandbox/broker.h"

#include <errno.h>

static const struct config_route *route_of(const struct conn *c)
{
	return c->route >= 0 ? &conn_config(c)->routes[c->route] : NULL;
}

enum upstream_choice upstream_choose(struct conn *c)
{
	const struct config_listener *l = conn_config(c);
	const struct config_route *route = route_of(c);

	if (c->names && l->mode == MODE_PASSTHROUGH && !l->preserve_port)
		c->hello->dispatch.choice.host = &c->names->host;
	if (route)
		c->hello->dispatch.choice.balance = route->balance;
	return dispatch_select(&c->hello->dispatch, &c->client);
}

static struct endpoint endpoint_of(struct conn *c)
{
	struct endpoint to = assignment_endpoint(&c->assigned, c->streams->loop);
	struct addr local;

	if (conn_config(c)->preserve_port && to.addr.family != AF_UNIX &&
		stream_local(conn_fd(c, CLIENT), &local) == 0)
		to.addr.port = local.port;
	return to;
}

/* Tests whether the PROXY header must forbid HTTP/2 coalescing. A browser reuses a connection for all
 * hosts in its certificate. That takes it past a route that would refuse it. It also defeats a route which
 * balances by source, unless this connection's server was selected in the same way. */
static bool forbids_coalescing(const struct conn *c)
{
	int backend = conn_config(c)->source_backend;

	if (c->opaque)
		return false;
	if (c->hello->sni_only || route_refuses_any_name(c))
		return true;
	if (backend == CONFIG_SOURCE_NONE)
		return false;
	return generation_backend_slot(conn_generation(c), backend) != c->assigned.backend ||
	       config_route_balance(route_of(c), conn_backend(c)->balance) != BALANCE_SOURCE;
}

static size_t write_proxy_header(struct conn *c, enum config_proxy version, uint8_t *header)
{
	struct hello *h = c->hello;
	const struct proxyproto_tlvs tlvs = {.alpn = name_pair_alpn(c->names),
		.authority = name_pair_sni(c->names),
		.sni_only = forbids_coalescing(c),
		.mirror_round_trip_us =
			conn_config(c)->mirror ? mirror_announced_round_trip(c) : 0};

	if (!h->has_local)
		h->has_local = stream_local(conn_fd(c, CLIENT), &h->local) == 0;
	return proxy_header_write(header, version, &c->client, &h->local, &tlvs);
}

/* Writes the PROXY header and the SSLRequest, if needed, directly before the client's bytes. */
static void put_head(struct conn *c, const struct endpoint *to)
{
	enum config_proxy proxy = conn_backend(c)->proxy_protocol;
	struct hello *h = c->hello;
	uint8_t head[HELLO_ROOM];
	size_t n = proxy == PROXY_OFF ? 0 : write_proxy_header(c, proxy, head);

	if (n > 0 && (!to->tls || h->awaits_postgres)) /* or else TLS signs and sends it */
		n = proxy_trust_sign(loop_snapshot(c->streams->loop)->proxy_trust,
			conn_fd(c, SERVER), &to->addr, head, n);
	if (h->awaits_postgres) {
		memcpy(head + n, POSTGRES_SSL_REQUEST, POSTGRES_REQUEST_BYTES);
		n += POSTGRES_REQUEST_BYTES;
	}
	h->head = (uint16_t)n;
	memcpy(h->bytes + HELLO_ROOM - n, head, n);
}

static int start_tls(struct conn *c, const struct endpoint *to)
{
	struct side *server = &c->side[SERVER];
	struct span header =
		span_of(hello_unsent(c->hello).p, c->hello->awaits_postgres ? 0 : c->hello->head);

	server->tls = connector_start_tls(
		c->streams->dispatcher->connector, to, conn_fd(c, SERVER), header);
	if (!server->tls) {
		stream_close(conn_take_fd(c, SERVER));
		return ENOMEM;
	}
	stream_set_nodelay(conn_fd(c, SERVER));
	server->nodelay = true;
	return 0;
}

int upstream_connect(struct conn *c)
{
	struct endpoint to = endpoint_of(c);
	enum socket_class kind;
	struct addr source;
	int fd;

	if (conn_config(c)->mirror || c->mirror.obstacle != MIRROR_NO_OBSTACLE)
		mirror_prepare(c, &to, &source);
	fd = connector_open(c->streams->dispatcher->connector, &to, &kind);
	if (fd < 0)
		return -fd;
	c->socket_class = kind;
	c->side[SERVER].readable = c->side[SERVER].blocked = c->side[SERVER].ended = false;
	c->side[SERVER].failed = c->side[SERVER].eof = false;
	c->side[SERVER].nodelay = false;
	c->hello->sent = 0;
	c->hello->since = loop_now(c->streams->loop);
	conn_set_fd(c, SERVER, fd);
	c->hello->awaits_socket = broker_connects(&to.addr);
	c->hello->awaits_postgres = c->hello->is_postgres && (to.tls || !c->side[CLIENT].tls);
	put_head(c, &to);
	return to.tls ? start_tls(c, &to) : 0;
}

static int continue_tls(struct conn *c)
{
	struct side *server = &c->side[SERVER];
	int error = -tls_connect(server->tls, false);

	if (error != 0)
		return error;
	c->hello->sent = c->hello->head;
	server->readable = true; /* OpenSSL reads ahead */
	return 0;
}

/* Sends the head, which ends with an SSLRequest, and reads the server's "S". PostgreSQL refuses a
 * ClientHello that arrives before it has replied. */
static int negotiate_postgres(struct conn *c)
{
	struct hello *h = c->hello;
	char reply = 0;
	ssize_t n;

	if (h->sent < h->head) {
		n = stream_send(conn_fd(c, SERVER), hello_unsent(h).p, h->head - h->sent);
		if (n < 0)
			return (int)-n;
		h->sent += (uint32_t)n;
	}
	n = stream_recv(conn_fd(c, SERVER), &reply, 1);
	if (n < 0)
		return (int)-n;
	h->awaits_postgres = reply != 'S';
	if (reply == 'N')
		return TLS_ERROR_HANDSHAKE;
	return h->awaits_postgres ? ECONNRESET : 0;
}

static int receive_socket(struct conn *c)
{
	struct side *server = &c->side[SERVER];
	int error = broker_finish_connect(conn_fd(c, SERVER));

	/* The events so far were those of the placeholder. */
	server->readable = server->ended = server->failed = false;
	if (error != 0)
		return error == EINPROGRESS ? EAGAIN : error == EAGAIN ? EBUSY : error;
	poller_forget(c->streams->loop->poller, &server->watch);
	if (server->tls)
		tls_readable(server->tls, false);
	c->hello->awaits_socket = false;
	/* The server gets the whole connect timeout for its handshake. */
	c->hello->since = loop_now(c->streams->loop);
	loop_stop_timer(c->streams->loop, &c->timer);
	return 0;
}

int upstream_send_hello(struct conn *c)
{
	struct hello *h = c->hello;
	struct span rest;
	int error = h->awaits_socket ? receive_socket(c) : 0;
	ssize_t n;

	if (error == 0 && h->awaits_postgres)
		error = negotiate_postgres(c);
	if (error != 0)
		return error;
	if (c->side[SERVER].tls)
		return continue_tls(c);
	rest = hello_unsent(h);
	/* An empty send still reports whether the connection is established. */
	n = stream_send(conn_fd(c, SERVER), rest.p, rest.n);
	if (n < 0)
		return (int)-n;
	h->sent += (uint32_t)n;
	if ((size_t)n < rest.n && (!c->opaque || h->sent <= h->head))
		return EAGAIN;
	stream_quickack(conn_fd(c, SERVER));
	return 0;
}

void upstream_leave(struct conn *c)
{
	int fd = conn_take_fd(c, SERVER);

	if (fd >= 0)
		stream_close(fd);
	assignment_release(&c->assigned, c->streams->loop);
}

void upstream_failed(struct conn *c, int error)
{
	/* One closed port of a range must not count against the server's health. */
	if (error == ECONNREFUSED && conn_config(c)->preserve_port)
		error = ECONNRESET;
	/* Neither must an ignored SSLRequest, because a client can have one sent to any server. */
	if (c->hello->awaits_postgres && c->hello->sent > 0)
		error = ECONNRESET;
	if (error != ECOMM)
		counter_add(
			&c->streams->loop->counters->servers[c->assigned.server_id].connect_errors,
			1);
	dispatch_fail(&c->hello->dispatch, error);
	upstream_leave(c);
}
