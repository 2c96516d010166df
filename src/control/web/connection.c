#include "control/web/connection.h"

#include "control/core/timer.h"
#include "http/status.h"

#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum connection_state {
	WEB_ASKING,
	WEB_DEFERRED,  /* waiting for web_response_send() */
	WEB_WRITING,   /* streaming a long response */
	WEB_ANSWERED,  /* sending the response; input is discarded */
	WEB_LINGERING, /* sent; waiting for the client to close or time out */
};

struct web_connection {
	struct list node, waits; /* in `open` or `refused`; in `waiting` */
	struct web_connections *connections;
	struct bufferevent *bev;
	struct event *deadline;
	enum connection_state state;
	struct addr client;
	struct http_head head;
	struct web_response respond;
	void (*cancel)(void *arg); /* while WEB_DEFERRED */
	void *cancel_arg;
	bool begun;   /* its head is out */
	bool chunked; /* otherwise closing ends the body */
};

static void end(struct web_connection *v)
{
	if (v->state == WEB_DEFERRED)
		v->cancel(v->cancel_arg);
	list_del(&v->node);
	list_del(&v->waits);
	v->connections->n--;
	textbuf_release(&v->respond.body);
	free(v->respond.state);
	event_free_if(v->deadline);
	if (v->bev)
		bufferevent_free(v->bev);
	free(v);
}

/* --- answering --- */

static void put_head(struct textbuf *e, const struct web_response *a, bool chunked)
{
	textbuf_fmt(e, "HTTP/1.1 %u %s\r\nContent-Type: %s\r\n", a->code, http_reason(a->code),
		a->type);
	if (chunked)
		textbuf_str(e, "Transfer-Encoding: chunked\r\n");
	else if (!a->more) /* a streamed response has no known length */
		textbuf_fmt(e, "Content-Length: %zu\r\n", a->body.len);
	textbuf_str(e, "Cache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\n"
		       "Connection: close\r\n");
	if (a->retry_after_s)
		textbuf_fmt(e, "Retry-After: %u\r\n", a->retry_after_s);
	textbuf_str(e, a->fields ? a->fields : "");
	textbuf_str(e, "\r\n");
}

/* Takes the body. */
static void send_response(struct web_connection *v, struct web_response *a, bool with_body)
{
	struct textbuf head = {0};
	bool ok;

	put_head(&head, a, false);
	v->state = WEB_ANSWERED;
	ok = !head.failed && !a->body.failed &&
	     bufferevent_write(v->bev, head.buf, head.len) == 0 &&
	     (!with_body || a->body.len == 0 ||
		     bufferevent_write(v->bev, a->body.buf, a->body.len) == 0);
	textbuf_release(&head);
	textbuf_release(&a->body);
	if (!ok)
		end(v);
}

static void send_text(struct web_connection *v, unsigned code, const char *text)
{
	struct web_response a = {.code = code, .type = "text/plain; charset=utf-8"};

	textbuf_str(&a.body, text);
	textbuf_char(&a.body, '\n');
	send_response(v, &a, true);
}

static void send_refusal(struct web_connection *v)
{
	struct addr client = v->client;
	char text[256], ip[ADDR_TEXT_MAX];

	client.scope = 0;
	snprintf(text, sizeof(text),
		"this source is not in status.http.allow\n"
		"To admit it, add \"%s\" or its network to that list. The default is loopback "
		"only, whatever status.http.bind is.",
		addr_format_ip(&client, ip));
	send_text(v, 403, text);
}

void web_respond_text(struct web_response *a, unsigned code, const char *text)
{
	a->code = code;
	textbuf_str(&a->body, text);
}

void web_response_defer(struct web_response *a, void (*cancel)(void *arg), void *arg)
{
	struct web_connection *v = container_of(a, struct web_connection, respond);

	v->state = WEB_DEFERRED;
	v->cancel = cancel;
	v->cancel_arg = arg;
}

void web_response_send(struct web_response *a)
{
	send_response(container_of(a, struct web_connection, respond), a, true);
}

/* --- a long answer --- */

static void take_turn(struct web_connections *connections)
{
	timer_add_ms(connections->turn, 0);
}

static void wait_for_turn(struct web_connection *v)
{
	list_add_tail(&v->connections->waiting, &v->waits);
	take_turn(v->connections);
}

static void on_written(struct bufferevent *bev, void *arg);

/* Sends the buffered part of the body. */
static void send_chunk(struct web_connection *v)
{
	struct web_response *a = &v->respond;
	struct textbuf out = {0};
	bool ok, empty;

	if (!v->begun)
		put_head(&out, a, v->chunked);
	if (v->chunked && a->body.len > 0)
		textbuf_fmt(&out, "%zx\r\n", a->body.len);
	textbuf_span(&out, span_of(a->body.buf, a->body.len));
	if (v->chunked && a->body.len > 0)
		textbuf_str(&out, "\r\n");
	if (v->chunked && !a->more)
		textbuf_str(&out, "0\r\n\r\n");
	v->begun = true;
	if (!a->more)
		v->state = WEB_ANSWERED;
	textbuf_release(&a->body);
	ok = !out.failed && bufferevent_write(v->bev, out.buf, out.len) == 0;
	empty = out.len == 0;
	textbuf_release(&out);
	if (!ok)
		end(v);
	else if (empty) /* an empty write triggers no callback */
		on_written(v->bev, v);
}

static void write_piece(struct web_connection *v)
{
	struct web_response *a = &v->respond;
	size_t enough = a->body.len + WEB_CHUNK_BYTES;

	while (a->more && a->body.len < enough && !a->body.failed)
		if (!a->more(a->state, &a->body))
			a->more = NULL;
	if (a->body.failed && v->begun)
		end(v); /* omit the last chunk to signal truncation */
	else if (a->body.failed)
		send_text(v, 503, "out of memory");
	else if (!a->more && !v->begun)
		send_response(v, a, true);
	else if (!v->begun && a->body.len < WEB_BUFFERED_MAX)
		wait_for_turn(v);
	else
		send_chunk(v);
}

static void on_turn(evutil_socket_t fd, short what, void *arg)
{
	struct web_connections *connections = arg;
	struct web_connection *v;

	(void)fd;
	(void)what;
	if (list_is_empty(&connections->waiting))
		return;
	v = container_of(connections->waiting.next, struct web_connection, waits);
	list_del(&v->waits);
	if (!list_is_empty(&connections->waiting))
		take_turn(connections);
	write_piece(v);
}

/* --- asking --- */

struct span web_header(const struct web_request *q, const char *name)
{
	const struct http_head *h = q->head;

	for (unsigned i = 0; i < h->n_fields; i++) {
		struct span found = http_part(q->bytes, h->fields[i].name);

		if (found.n == strlen(name) &&
			strncasecmp((const char *)found.p, name, found.n) == 0)
			return http_part(q->bytes, h->fields[i].value);
	}
	return span_of(NULL, 0);
}

bool web_strip_prefix(struct span text, const char *prefix, struct span *ret_rest)
{
	size_t n = strlen(prefix);

	if (text.n < n || !span_eq(span_of(text.p, n), span_str(prefix)))
		return false;
	*ret_rest = span_of(text.p + n, text.n - n);
	return true;
}

static void respond(struct web_connection *v, struct span bytes)
{
	struct web_response *a = &v->respond;
	struct http_request request;
	struct web_request q;
	const char *error = "";
	unsigned code = http_request_validate(&v->head, bytes, &request, &error);

	if (code) {
		send_text(v, code, error);
		return;
	}
	q = (struct web_request){.method = request.method,
		.path = request.path,
		.query = request.query,
		.authority = request.authority,
		.host = request.host.host,
		.client = v->client,
		.head = &v->head,
		.bytes = bytes};
	v->connections->respond(v->connections->arg, &q, a);
	if (v->state == WEB_DEFERRED)
		return;
	if (!a->more || request.method == HTTP_HEAD) {
		send_response(v, a, request.method != HTTP_HEAD);
		return;
	}
	v->state = WEB_WRITING;
	v->chunked = request.minor > 0;
	wait_for_turn(v);
}

/* --- the socket --- */

static void take(struct web_connection *v, struct evbuffer *in)
{
	size_t n = evbuffer_get_length(in);
	struct span bytes = span_of(evbuffer_pullup(in, -1), n);

	switch (http_head_parse(&v->head, bytes)) {
	case HTTP_HEAD_DONE:
		respond(v, bytes);
		break;
	case HTTP_HEAD_MORE:
		if (n >= WEB_HEAD_MAX)
			send_text(v, 431, "request headers exceed 8192 bytes");
		break;
	case HTTP_HEAD_BAD:
		send_text(v, v->head.code, v->head.error);
		break;
	}
}

static void on_read(struct bufferevent *bev, void *arg)
{
	struct web_connection *v = arg;
	struct evbuffer *in = bufferevent_get_input(bev);

	if (v->state == WEB_ASKING)
		take(v, in);
	else
		evbuffer_drain(in, evbuffer_get_length(in));
}

/* Continues or finishes the response. Closing with unread input would send a reset, so wait for
 * the client to close or time out. */
static void on_written(struct bufferevent *bev, void *arg)
{
	struct web_connection *v = arg;
	struct evbuffer *in = bufferevent_get_input(bev);

	if (v->state == WEB_WRITING) {
		timer_add_ms(v->deadline, WEB_TIMEOUT_MS);
		wait_for_turn(v);
	}
	if (v->state != WEB_ANSWERED)
		return;
	v->state = WEB_LINGERING;
	evbuffer_drain(in, evbuffer_get_length(in));
	shutdown(bufferevent_getfd(bev), SHUT_WR);
	timer_add_ms(v->deadline, WEB_LINGER_MS);
}

static void on_event(struct bufferevent *bev, short what, void *arg)
{
	struct web_connection *v = arg;

	(void)bev;
	/* A half-closed client can still read. */
	if (v->state != WEB_ASKING && v->state != WEB_LINGERING && what & BEV_EVENT_EOF)
		return;
	end(v);
}

static void on_deadline(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	end(arg);
}

/* --- life --- */

bool web_connections_init(struct web_connections *connections)
{
	list_init(&connections->open);
	list_init(&connections->refused);
	list_init(&connections->waiting);
	connections->turn = evtimer_new(connections->base, on_turn, connections);
	return connections->turn != NULL;
}

void web_connection_begin(
	struct web_connections *connections, int fd, const struct addr *client, bool refused)
{
	struct web_connection *v = calloc(1, sizeof(*v));

	if (!v) {
		close(fd);
		return;
	}
	v->connections = connections;
	v->client = *client;
	v->respond = (struct web_response){.code = 200, .type = "text/plain; charset=utf-8"};
	list_init(&v->waits);
	list_add_tail(refused ? &connections->refused : &connections->open, &v->node);
	connections->n++;
	http_head_begin(&v->head, HTTP_REQUEST);
	v->deadline = evtimer_new(connections->base, on_deadline, v);
	v->bev = bufferevent_socket_new(connections->base, fd, BEV_OPT_CLOSE_ON_FREE);
	if (!v->bev)
		close(fd);
	if (!v->bev || !v->deadline) {
		end(v);
		return;
	}
	bufferevent_setcb(v->bev, on_read, on_written, on_event, v);
	bufferevent_setwatermark(v->bev, EV_READ, 0, WEB_HEAD_MAX);
	timer_add_ms(v->deadline, WEB_TIMEOUT_MS);
	bufferevent_enable(v->bev, EV_READ | EV_WRITE);
	if (refused)
		send_refusal(v);
}

static bool end_oldest(struct web_connections *connections, enum connection_state state)
{
	list_for_each (it, &connections->open) {
		struct web_connection *v = container_of(it, struct web_connection, node);

		if (v->state == state) {
			end(v);
			return true;
		}
	}
	return false;
}

static bool end_first(struct list *of)
{
	if (list_is_empty(of))
		return false;
	end(container_of(of->next, struct web_connection, node));
	return true;
}

bool web_connections_make_room(struct web_connections *connections)
{
	return end_first(&connections->refused) || end_oldest(connections, WEB_LINGERING) ||
	       end_oldest(connections, WEB_ASKING) || end_oldest(connections, WEB_WRITING);
}

void web_connections_release(struct web_connections *connections)
{
	while (end_first(&connections->refused) || end_first(&connections->open))
		;
	event_free_if(connections->turn);
}
