/* Finds a flow's server: by server name for a new connection, by connection ID for a known one. */
#include "data/quic_proxy/internal.h"

#include "config/routing/addr_set.h"
#include "data/quic_proxy/directory.h"
#include "data/upstream/balancer.h"
#include "runtime/route.h"
#include "sni/sni.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

_Static_assert((int)QUIC_INITIAL_MAX <= (int)LOOP_SCRATCH_BYTES, "packets are decrypted there");

/* --- servers --- */

/* Returns a server's token: a nonzero hash of the names of the backend and the server. */
static uint32_t token_of(const struct snapshot_server *s)
{
	return (uint32_t)(s->name_hash >> 32 ^ s->name_hash) | 1;
}

static const struct snapshot_server *find_server(const struct snapshot_backend *b, uint32_t token)
{
	for (size_t i = 0; i < b->n_servers; i++)
		if (token_of(&b->servers[i]) == token)
			return &b->servers[i];
	return NULL;
}

/* Opens the flow's UDP socket to a server. Returns END_NONE on success. */
static enum end_reason connect_to(struct flow *f, const struct snapshot_server *s)
{
	struct loop *loop = flow_loop(f);
	int fd;

	f->server_id = s->id;
	f->token = token_of(s);
	f->max_connections = s->max_connections;
	f->server_addr = s->addr;
	if (s->addr.family == AF_UNIX)
		return END_CONNECT_FAILED;
	if (flow_config(f)->preserve_port)
		f->server_addr.port = f->path.local.port;
	fd = udp_connect(&f->server_addr);
	if (fd < 0)
		return errno_is_shortage(-fd) ? END_NO_DESCRIPTORS : END_CONNECT_FAILED;
	f->server.fd = fd;
	if ((unsigned)fd >= loop->fd_ceiling || !poller_watch(loop->poller, &f->server, false)) {
		close(fd);
		f->server.fd = -1;
		return END_NO_DESCRIPTORS;
	}
	flow_account_server(f);
	flow_set_state(f, FLOW_HANDSHAKE);
	return END_NONE;
}

/* Connections that share a client socket get the same server, because their datagrams cannot be
 * told apart once they change connection IDs. */
static void prefer_sibling(
	struct flow *f, const struct snapshot_backend *b, struct balancer_state *ch)
{
	for (struct flow *s = flow_next(f); s && !ch->has_preferred; s = flow_next(s)) {
		const struct snapshot_server *server = find_server(b, s->token);

		if (server && s->state == FLOW_OPEN && s->link == LINK_PLAIN) {
			ch->has_preferred = true;
			ch->preferred = server->name_hash;
		}
	}
}

static enum end_reason choose_server(struct flow *f)
{
	struct loop *loop = flow_loop(f);
	const struct snapshot_backend *b = &loop_snapshot(loop)->backends[f->backend];
	struct balancer_host host = {.name = span_of(f->names, f->name_len)};
	struct balancer_state state = {.host = flow_config(f)->preserve_port ? NULL : &host};
	struct selected_server chosen;
	enum upstream_choice choice;

	if (f->route != ROUTE_NONE)
		state.balance = flow_config(f)->routes[f->route].balance;
	prefer_sibling(f, b, &state);
	choice = balancer_select(loop, f->backend, &f->path.client, &state, &chosen);
	if (choice != UPSTREAM_CHOSEN)
		return choice == UPSTREAM_FULL ? END_SERVERS_FULL : END_NO_SERVER;
	/* flow_validate() takes the slot again */
	balancer_release(loop, f->backend, chosen.server);
	if (b->conf->proxy_protocol != PROXY_OFF && loop->config->cluster.name)
		f->link = LINK_UNKNOWN;
	return connect_to(f, &b->servers[chosen.server_index]);
}

/* --- by server name --- */

static bool route_allows(const struct config_listener *l, int route, const struct addr *client)
{
	const struct config_route *r = route == ROUTE_NONE ? NULL : &l->routes[route];

	return !r || (!addr_set_has(r->deny_set, client) &&
			     (r->n_allow == 0 || addr_set_has(r->allow_set, client)));
}

static int route_names(const struct flow *f, const struct config_listener *l, int *ret_route)
{
	return route_normal(l, span_of(f->names, f->name_len),
		span_of(f->names + f->name_len, f->alpn_len), ret_route);
}

static bool keep_names(struct flow *f, const struct sni *hello, struct span alpn)
{
	f->names = malloc((size_t)hello->name_len + ACCESS_ALPN_MAX);
	if (!f->names)
		return false;
	f->name_len = (uint8_t)hello->name_len;
	f->alpn_len = (uint8_t)MIN(alpn.n, ACCESS_ALPN_MAX);
	memcpy(f->names, hello->name, f->name_len);
	if (f->alpn_len > 0)
		memcpy(f->names + f->name_len, alpn.p, f->alpn_len);
	return true;
}

static enum end_reason route_hello(struct flow *f, struct span record)
{
	struct loop *loop = flow_loop(f);
	const struct config_listener *l = generation_listener(loop_newest(loop), f->listener);
	struct sni hello;
	int route, backend;

	if (!l)
		return END_NO_ROUTE;
	if (sni_parse(record, &hello) != SNI_DONE)
		return END_HELLO_MALFORMED;
	if (!keep_names(f, &hello, route_protocol(l, &hello)))
		return END_NO_MEMORY;
	pins_renew(&loop->pins, &f->pin);
	f->hello_us = flow_age_us(f);
	backend = route_names(f, l, &route);
	f->route = (int16_t)route;
	if (backend == ROUTE_NONE)
		return f->name_len > 0 ? END_NO_ROUTE : END_NO_NAME;
	if (!route_allows(l, route, &f->path.client))
		return END_SOURCE_REFUSED;
	f->backend = generation_backend_slot(flow_generation(f), backend);
	flow_account_backend(f);
	return choose_server(f);
}

static bool hold(struct flow_hello *h, struct span datagram)
{
	if (h->n == HELD_DATAGRAMS_MAX || datagram.n > HELD_BYTES_MAX - h->used)
		return false;
	memcpy(h->bytes + h->used, datagram.p, datagram.n);
	h->held[h->n++] = span_of(h->bytes + h->used, datagram.n);
	h->used += datagram.n;
	return true;
}

static void send_held(struct flow *f)
{
	for (size_t i = 0; i < f->hello->n; i++)
		flow_send_to_server(f, f->hello->held[i]);
	flow_flush(f->proxy);
	free(f->hello);
	f->hello = NULL;
}

/* Reads each of the coalesced Initial packets. Skips other packets, as a server would. */
static enum quic_hello_status add_packets(struct flow *f, struct span rest, struct span *ret_record)
{
	enum quic_hello_status status = QUIC_HELLO_MORE;
	struct quic_packet packet;
	struct span frames;

	while (status == QUIC_HELLO_MORE && quic_packet_parse(rest, &packet)) {
		if (span_eq(packet.dcid, flow_cid_bytes(&f->first_cid)) &&
			quic_initial_open(&packet, flow_loop(f)->scratch, &frames))
			status = quic_hello_add(&f->hello->hello, frames, ret_record);
		udp_next(&rest, packet.bytes.n);
	}
	return status;
}

void flow_read_hello(struct flow *f, const struct quic_datagram *d)
{
	enum quic_hello_status status = QUIC_HELLO_TOO_LARGE;
	enum end_reason refused;
	struct span record;

	if (d->packet.type != QUIC_PACKET_INITIAL || d->bytes.n < QUIC_INITIAL_DATAGRAM_MIN)
		return;
	if (hold(f->hello, d->bytes))
		status = add_packets(f, d->bytes, &record);
	if (status == QUIC_HELLO_MORE)
		return;
	if (status == QUIC_HELLO_DONE)
		refused = route_hello(f, record);
	else
		refused =
			status == QUIC_HELLO_TOO_LARGE ? END_HELLO_TOO_LARGE : END_HELLO_MALFORMED;
	if (refused == END_NONE)
		send_held(f);
	else
		flow_close(f, refused);
}

/* Applies bans and allow lists. Rate limits wait for address validation, because a forged source
 * could otherwise lock out the real client. */
static enum end_reason screen(struct flow *f)
{
	struct loop *loop = flow_loop(f);

	if (snapshot_is_banned(loop_snapshot(loop), &f->path.client)) {
		counter_add(&loop->counters->listeners[f->listener].banned, 1);
		return END_BANNED;
	}
	return listener_allows(loop, f->listener, &f->path.client) ? END_NONE : END_SOURCE_REFUSED;
}

static void start_new(struct quic_proxy *p, const struct quic_datagram *d)
{
	struct flow *f = flow_new(p, &d->path);
	enum end_reason refused;

	if (!f)
		return;
	flow_cid_set(&f->first_cid, d->packet.dcid);
	flow_account_in(f, d->bytes.n);
	refused = screen(f);
	if (refused == END_NONE)
		f->hello = malloc(sizeof(*f->hello));
	if (!f->hello) {
		flow_close(f, refused == END_NONE ? END_NO_MEMORY : refused);
		return;
	}
	f->hello->n = f->hello->used = 0;
	quic_hello_init(&f->hello->hello);
	flow_read_hello(f, d);
}

/* --- by connection ID --- */

struct target {
	int route;
	uint16_t backend;
	const struct snapshot_server *server;
};

/* Finds a route for a resumed flow. The server name is unknown, so any route that admits the client
 * and leads to the server will do. */
static bool find_target(
	struct loop *loop, const struct quic_path *path, uint32_t token, struct target *ret)
{
	const struct snapshot *v = loop_snapshot(loop);
	const struct config_listener *l =
		generation_listener(v->generation, path->socket->listener.slot);

	for (int route = ROUTE_NONE; l && route < (int)l->n_routes; route++) {
		int backend = route == ROUTE_NONE ? l->default_backend : l->routes[route].backend;

		if (backend < 0 || !route_allows(l, route, &path->client))
			continue;
		ret->route = route;
		ret->backend = generation_backend_slot(v->generation, backend);
		ret->server = find_server(&v->backends[ret->backend], token);
		if (ret->server)
			return true;
	}
	return false;
}

static bool resume(struct quic_proxy *p, const struct quic_datagram *d)
{
	struct quic_endpoint *e = p->endpoint;
	struct quic_owner owner;
	bool relayed =
		quic_cid_decode(quic_endpoint_keys(e), d->packet.dcid, &owner) && owner.server;
	uint32_t token = relayed ? owner.server : directory_find(e, d->packet.dcid);
	enum end_reason refused;
	struct target target;
	struct flow *f;

	if (token == 0 || !find_target(e->loop, &d->path, token, &target))
		return false;
	f = flow_new(p, &d->path);
	if (!f)
		return true;
	pins_renew(&e->loop->pins, &f->pin);
	f->resumed = true;
	f->link = relayed ? LINK_RELAYED : LINK_PLAIN;
	f->token = token;
	flow_account_in(f, d->bytes.n);
	refused = screen(f);
	if (refused == END_NONE) {
		f->route = (int16_t)target.route;
		f->backend = target.backend;
		flow_account_backend(f);
		refused = connect_to(f, target.server);
	}
	if (refused == END_NONE)
		flow_send_to_server(f, d->bytes);
	else
		flow_close(f, refused);
	return true;
}

bool flow_start(struct quic_handler *h, const struct quic_datagram *d)
{
	struct quic_proxy *p = container_of(h, struct quic_proxy, handler);
	struct loop *loop = p->endpoint->loop;
	struct span frames;

	if (loop->draining)
		return false;
	if (d->packet.type == QUIC_PACKET_OTHER_VERSION)
		return quic_negotiate_version(d);
	if (!quic_initial_open(&d->packet, loop->scratch, &frames))
		return resume(p, d);
	if (d->bytes.n >= QUIC_INITIAL_DATAGRAM_MIN)
		start_new(p, d);
	return true;
}

/* --- reload --- */

static bool is_still_routed(struct flow *f, const struct config_listener *l, int *ret_route)
{
	const struct generation *g = loop_newest(flow_loop(f));

	if (f->names)
		return generation_backend_slot(g, route_names(f, l, ret_route)) == f->backend;
	for (*ret_route = 0; (size_t)*ret_route < l->n_routes; ++*ret_route)
		if (generation_backend_slot(g, l->routes[*ret_route].backend) == f->backend)
			return true;
	*ret_route = ROUTE_NONE;
	return generation_backend_slot(g, l->default_backend) == f->backend;
}

bool flow_migrate(struct flow *f)
{
	struct loop *loop = flow_loop(f);
	const struct config_listener *l = generation_listener(loop_newest(loop), f->listener);
	int route;

	if (!l || !is_still_routed(f, l, &route))
		return flow_generation(f)->backends[f->backend]->on_removed != ON_GONE_CLOSE;
	f->route = (int16_t)route;
	pins_renew(&loop->pins, &f->pin);
	return true;
}
