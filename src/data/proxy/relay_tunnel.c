#include "data/http/account.h"
#include "data/proxy/pool.h"
#include "data/proxy/relay_internal.h"

#include <errno.h>

static enum http_relay_state end_direction(
	struct http_exchange *x, bool *ended, enum end_reason reason)
{
	if (!x->proxy->client_ended && !x->server_ended)
		x->reason = (uint8_t)reason;
	*ended = true;
	http_relay_note_progress(x);
	return HTTP_RELAY_WAIT;
}

/* Moves buffered input into *to, which must be empty. Returns the byte count. */
static ssize_t move_buffer(struct http_buffer **in, struct http_buffer **to)
{
	*to = *in;
	*in = NULL;
	return (ssize_t)http_buffer_held(*to).n;
}

/* Fills *to with input left over from before the upgrade, or else from the socket. Returns a byte
 * count, 0 at the end, or a negative errno. */
static ssize_t fill(struct http_exchange *x, struct link *link, struct http_buffer **in,
	struct http_buffer **to)
{
	struct http_buffer *b;
	ssize_t n;

	if (*in)
		return move_buffer(in, to);
	if (!link->readable)
		return -EAGAIN;
	if (!http_buffer_reserve(http_relay_pool(x), to, HTTP_RELAY_CHUNK))
		return -ENOMEM;
	b = *to;
	n = link_recv(link, b->bytes, http_buffer_room(b));
	if (n > 0)
		b->end += (uint32_t)n;
	else
		http_buffer_drop(http_relay_pool(x), to);
	return n;
}

/* Fills to_server with the client's tunnel data, like fill(). */
static ssize_t fill_from_client(struct http_exchange *x)
{
	struct http_conn *c = x->conn;
	ssize_t n;

	if (*x->in)
		return move_buffer(x->in, &x->proxy->to_server);
	if (x->protocol->is_http1) {
		n = fill(x, &c->link, x->in, &x->proxy->to_server);
		if (n > 0)
			http_account_read(c, (size_t)n);
		return n;
	}
	switch (x->protocol->read(x)) {
	case HTTP_READ_BYTES:
		return move_buffer(x->in, &x->proxy->to_server);
	case HTTP_READ_END:
		return 0;
	case HTTP_READ_RESET:
		return -ECONNRESET;
	default:
		return -EAGAIN;
	}
}

/* Stops sending after the server rejected a write. The tunnel stays open until the server's remaining
 * data is read. */
static enum http_relay_state lose_server(struct http_exchange *x)
{
	http_relay_forget_request(x);
	return end_direction(x, &x->proxy->client_ended, END_SERVER_RESET);
}

static enum http_relay_state tunnel_to_server(struct http_exchange *x)
{
	ssize_t n;

	if (!x->request_body.done &&
		!x->proxy->send_broken) /* the new protocol starts after the body */
		return http_relay_send_request(x);
	if (proxy_unsent(x).n == 0) {
		http_buffer_drop(http_relay_pool(x), &x->proxy->to_server);
		x->proxy->sent = 0;
		if (x->proxy->client_ended)
			return HTTP_RELAY_WAIT;
		n = fill_from_client(x);
		if (n == -EAGAIN)
			return HTTP_RELAY_WAIT;
		if (n == 0) {
			link_end(&x->proxy->upstream->link);
			return end_direction(x, &x->proxy->client_ended, END_CLIENT_CLOSED);
		}
		if (n < 0)
			return http_relay_failed(x, (int)-n, HTTP_RELAY_CLIENT_GONE);
		http_account_body(x, (size_t)n);
		http_relay_note_progress(x);
	}
	http_relay_send_unsent(x);
	return x->proxy->send_broken ? lose_server(x) : HTTP_RELAY_WAIT;
}

static enum http_relay_state tunnel_to_client(struct http_exchange *x)
{
	struct http_upstream *u = x->proxy->upstream;
	ssize_t n;

	if (!x->out && !x->server_ended) {
		n = fill(x, &u->link, &u->in, &x->out);
		if (n == -EAGAIN)
			return HTTP_RELAY_WAIT;
		if (n == 0) {
			x->protocol->end(x);
			return end_direction(x, &x->server_ended, END_SERVER_CLOSED);
		}
		if (n < 0)
			return HTTP_RELAY_SERVER_GONE;
		http_relay_note_progress(x);
	}
	return http_relay_send_response(x) == HTTP_RELAY_CLIENT_GONE ? HTTP_RELAY_CLIENT_GONE
								     : HTTP_RELAY_WAIT;
}

bool http_relay_tunnel_is_over(const struct http_exchange *x)
{
	return x->proxy->client_ended && x->server_ended && !x->out && proxy_unsent(x).n == 0;
}

enum http_relay_state http_relay_tunnel(struct http_exchange *x)
{
	enum http_relay_state state = tunnel_to_server(x);

	if (state == HTTP_RELAY_WAIT)
		state = tunnel_to_client(x);
	return state == HTTP_RELAY_WAIT && http_relay_tunnel_is_over(x) ? HTTP_RELAY_DONE : state;
}
