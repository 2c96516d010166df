#include "data/worker/reset_address.h"

#include "data/http/conn.h"
#include "data/stream/conn.h"
#include "data/worker/internal.h"
#include "net/stream.h"
#include "runtime/message.h"

/* Asks the socket, because a PROXY header can name the VIP on a connection that stays. The reset
 * must get out even if the address is gone already. */
static bool prepare_reset(int fd, const struct addr *address)
{
	struct addr local;

	if (stream_local(fd, &local) < 0 || !addr_ip_eq(&local, address))
		return false;
	stream_set_transparent(fd);
	return true;
}

static bool prepare_quic_close(const struct quic_path *path, const struct addr *address)
{
	if (!path->socket || !addr_ip_eq(quic_path_local(path), address))
		return false;
	stream_set_transparent(path->socket->watch.fd);
	return true;
}

static bool reset_stream(struct conn *c, void *address)
{
	if (prepare_reset(conn_fd(c, CLIENT), address))
		conn_finish(c, END_VIP_MOVED);
	return true;
}

static void reset_http(struct http *h, const struct addr *address)
{
	list_for_each_safe (it, &h->conns) {
		struct http_conn *c = container_of(it, struct http_conn, open);

		if (http_conn_is_http3(c) ? prepare_quic_close(http3_path(c), address)
					  : prepare_reset(c->link.watch.fd, address))
			http_conn_finish(c, END_VIP_MOVED);
	}
}

void worker_reset_address(struct worker *w, const struct worker_command *command)
{
	struct worker_event *r = worker_event_new(WORKER_EVENT_ADDRESS_RESET, w->loop.index);
	struct addr address = command->address;
	uint32_t before = worker_open(w);

	conn_table_each(&w->streams.conns, reset_stream, &address);
	reset_http(w->http, &address);
	if (r) {
		r->tag = command->tag;
		r->n = before - worker_open(w);
	}
	quic_proxy_forget_address(&w->quic_proxy, &address);
	loop_send_event(&w->loop, r);
}
