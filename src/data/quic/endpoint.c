#include "data/quic/internal.h"

#include "net/overlap.h"
#include "net/stream.h"
#include "net/udp.h"
#include "runtime/sockets/quic_shared.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

_Static_assert((int)QUIC_SECRET_BYTES == (int)STICKY_SECRET_BYTES, "keys derive from these");

void quic_endpoint_init(struct quic_endpoint *e, struct loop *loop)
{
	*e = (struct quic_endpoint){.loop = loop, .search_fds = {-1, -1}};
	list_init(&e->sockets);
}

/* Derives the QUIC keys as independent subkeys of the sticky cookie secrets, which already follow
 * the cluster keys and survive an upgrade. */
const struct quic_keys *quic_endpoint_keys(struct quic_endpoint *e)
{
	const struct snapshot *v = loop_snapshot(e->loop);
	const struct sticky *shared = v->sticky;

	if (shared && (v->number != e->keys_snapshot || e->keys->n == 0)) {
		quic_keys_set(e->keys, shared->secrets, shared->n);
		e->keys_snapshot = v->number;
	}
	return e->keys;
}

bool quic_issue_cid(const struct quic_path *path, uint8_t ret[QUIC_CID_BYTES])
{
	struct quic_endpoint *e = path->socket->endpoint;
	const struct quic_owner owner = {path->server, e->shared->process, (uint8_t)e->loop->index};

	return quic_cid_encode(quic_endpoint_keys(e), &owner, e->nonce++, ret);
}

static bool start(struct quic_endpoint *e, struct quic_shared *shared)
{
	if (e->shared)
		return true;
	if (!e->reader)
		e->reader = udp_reader_new();
	if (!e->keys)
		e->keys = calloc(1, sizeof(*e->keys));
	e->inbox = (struct watch){.cb = quic_on_inbox, .fd = shared->inboxes[e->loop->index]};
	if (!e->reader || !e->keys || !poller_add_priority(e->loop->poller, &e->inbox))
		return false;
	e->nonce = prng_next(&e->loop->prng);
	e->shared = shared;
	return true;
}

static struct quic_socket *find(struct quic_endpoint *e, uint32_t number)
{
	list_for_each (it, &e->sockets)
		if (container_of(it, struct quic_socket, in_all)->number == number)
			return container_of(it, struct quic_socket, in_all);
	return NULL;
}

struct quic_socket *quic_socket_at(struct quic_endpoint *e, const struct addr *local)
{
	list_for_each (it, &e->sockets) {
		struct quic_socket *s = container_of(it, struct quic_socket, in_all);

		if (s->generation == loop_newest(e->loop)->number &&
			overlap_covers(&s->bound, local))
			return s;
	}
	return NULL;
}

struct quic_socket *quic_socket_for(const struct quic_path *path)
{
	struct quic_socket *own = path->socket, *next;
	struct quic_endpoint *e = own->endpoint;

	if (own->generation == loop_newest(e->loop)->number || e->closed)
		return own;
	next = quic_socket_at(e, quic_path_local(path));
	return next && next->listener.slot == own->listener.slot ? next : own;
}

static void socket_free(struct quic_socket *s)
{
	struct loop *loop = s->endpoint->loop;

	poller_remove_priority(loop->poller, &s->watch);
	if (s->watch.fd >= 0)
		close(s->watch.fd);
	pins_drop(&loop->pins, s->listener.pin);
	list_del(&s->in_all);
	free(s);
}

/* Adds a UDP socket. Duplicates its descriptor, because connections drain after the control thread
 * closes the original. */
static struct quic_socket *add(struct quic_endpoint *e, const struct generation_socket *socket)
{
	struct loop *loop = e->loop;
	struct quic_socket *s = malloc(sizeof(*s));

	if (!s)
		return NULL;
	*s = (struct quic_socket){
		.listener = {.loop = loop,
			.slot = socket->listener,
			.pin = pins_add(&loop->pins, loop->pins.newest)},
		.endpoint = e,
		.watch = {.cb = quic_on_readable,
			.fd = fcntl(socket->fds[loop->index], F_DUPFD_CLOEXEC, 0)},
		.number = socket->number,
	};
	list_add_tail(&e->sockets, &s->in_all);
	if (s->watch.fd >= 0 && stream_local(s->watch.fd, &s->bound) == 0 &&
		poller_add_priority(loop->poller, &s->watch))
		return s;
	socket_free(s);
	return NULL;
}

static void end_connections(struct quic_socket *s)
{
	struct quic_handler *h = quic_handler_of(s);

	if (h)
		h->on_socket_closed(h, s);
}

bool quic_endpoint_follow(struct quic_endpoint *e, const struct generation_socket *socket)
{
	struct quic_socket *s = find(e, socket->number);

	if (!s && !e->handed_over && start(e, socket->quic))
		s = add(e, socket);
	if (!s)
		return e->handed_over;
	s->generation = loop_newest(e->loop)->number;
	if (s->listener.slot != socket->listener)
		end_connections(s);
	s->listener.slot = socket->listener;
	s->listener.conf = loop_newest(e->loop)->listeners[socket->listener];
	s->listener.counters = &e->loop->counters->listeners[socket->listener];
	pins_renew(&e->loop->pins, &s->listener.pin);
	return true;
}

void quic_endpoint_remove(struct quic_endpoint *e, uint32_t number, bool handed_over)
{
	struct quic_socket *s = find(e, number);

	e->handed_over |= handed_over;
	if (s && handed_over) {
		poller_remove_priority(e->loop->poller, &s->watch);
	} else if (s) {
		end_connections(s);
		socket_free(s);
	}
}

void quic_endpoint_close(struct quic_endpoint *e)
{
	e->closed = true;
	list_for_each (it, &e->sockets) {
		struct quic_socket *s = container_of(it, struct quic_socket, in_all);

		end_connections(s);
		poller_remove_priority(e->loop->poller, &s->watch);
		close(s->watch.fd);
		s->watch.fd = -1;
	}
}

void quic_endpoint_release(struct quic_endpoint *e)
{
	if (!e->loop)
		return;
	list_for_each_safe (it, &e->sockets)
		socket_free(container_of(it, struct quic_socket, in_all));
	poller_remove_priority(e->loop->poller, &e->inbox);
	for (size_t i = 0; i < 2; i++)
		if (e->search_fds[i] >= 0)
			close(e->search_fds[i]);
	if (e->keys)
		quic_keys_release(e->keys);
	free(e->keys);
	udp_reader_free(e->reader);
}
