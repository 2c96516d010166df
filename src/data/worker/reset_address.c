#include "data/worker/reset_address.h"

#include "data/http/conn.h"
#include "data/stream/mirror.h"
#include "data/worker/internal.h"
#include "net/stream.h"
#include "runtime/message.h"

/* Tests whether a socket uses the address. If so, lets it send its reset even if the address is gone already. */
static bool prepare_reset(int fd, const struct addr *local, const struct addr *address)
{
	if (fd < 0 || !addr_ip_eq(local, address))
		return false;
	stream_set_transparent(fd);
	return true;
}

static bool loses_source(const struct conn *c, const struct addr *address)
{
	struct addr source;

	if (c->step == STEP_MIRRORED)
		return mirrored_loses_source(c, address);
	return stream_local(conn_fd(c, SERVER), &source) == 0 && addr_ip_eq(&source, address);
}

static bool reset_stream(struct conn *c, void *address)
{
	struct addr local = conn_local(c);

	if (!addr_ip_eq(&local, address) && !loses_source(c, address))
		return true;
	for (unsigned side = 0; side < SIDES; side++)
		if (conn_fd(c, side) >= 0)
			stream_set_transparent(conn_fd(c, side));
	conn_finish(c, END_VIP_MOVED);
	return true;
}

static void reset_http(struct http *h, const struct addr *address)
{
	list_for_each_safe (it, &h->conns) {
		struct http_conn *c = container_of(it, struct http_conn, open);
		struct addr local;

		if (prepare_reset(c->ops->socket(c, &local), &local, address))
			http_conn_finish(c, END_VIP_MOVED);
	}
}

void worker_reset_address(struct worker *w, const struct worker_command *command)
{
	struct worker_event *r = worker_event_new(WORKER_EVENT_ADDRESS_RESET, w->loop.index);
	struct addr address = command->address;
	uint32_t before;

	conn_table_each(&w->streams.conns, mirrored_release, &address);
	before = worker_open(w);
	conn_table_each(&w->streams.conns, reset_stream, &address);
	reset_http(w->http, &address);
	if (r) {
		r->tag = command->tag;
		r->n = before - worker_open(w);
	}
	quic_proxy_forget_address(&w->quic_proxy, &address);
	loop_send_event(&w->loop, r);
}
