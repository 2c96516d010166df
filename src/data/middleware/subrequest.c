#include "config-build.h"

#include "data/middleware/subrequest.h"

#include "data/http/account.h"
#include "data/http/respond.h"
#include "data/proxy/proxy.h"

#include <errno.h>
#include <stdlib.h>

static struct subrequest *subrequest_of(const struct http_exchange *x)
{
	return container_of(x->in, struct subrequest, in);
}

static void end_exchange(struct subrequest *s)
{
	loop_stop_timer(s->x->conn->loop, &s->timer);
	http_account_upstream_end(s->x);
	http_edits_release(&s->x->request_edits);
	http_exchange_free(s->x);
	s->x = NULL;
}

/* Advances the exchange. Returns true if it has ended. */
static bool run(struct subrequest *s)
{
	struct loop *loop = s->x->conn->loop;
	enum http_proxy_state state = http_proxy_run(s->x);

	if (state == HTTP_PROXY_WAIT || state == HTTP_PROXY_YIELD) {
		loop_set_timer(
			loop, &s->timer, state == HTTP_PROXY_WAIT ? s->deadline : loop_now(loop));
		return false;
	}
	if (state == HTTP_PROXY_DONE)
		s->status = s->x->status;
	end_exchange(s);
	return true;
}

/* --- the stand-in for a client protocol --- */

static bool keep_body(struct subrequest *s, struct span bytes)
{
	uint8_t *body;

	if (bytes.n == 0 || (s->discards_success_body && s->x->status < 300))
		return true;
	body = realloc(s->body, s->body_len + bytes.n);
	if (!body)
		return false;
	memcpy(body + s->body_len, bytes.p, bytes.n);
	s->body = body;
	s->body_len += bytes.n;
	return true;
}

/* Stores response bytes from x->out. The proxy passes each head in one piece. Heads that arrive
 * before x->status is set are 1xx responses, and are dropped. */
static int collect(struct http_exchange *x)
{
	struct subrequest *s = subrequest_of(x);
	struct span bytes = http_buffer_held(x->out);
	bool kept;

	http_account_response(x, bytes.n);
	if (bytes.p && x->status != 0 && !s->head) {
		const uint8_t *body = (const uint8_t *)memmem(bytes.p, bytes.n, "\r\n\r\n", 4) + 4;

		bytes = span_of(body, (size_t)(span_end(bytes) - body));
		s->head = x->out;
		s->head->end -= (uint32_t)bytes.n;
		x->out = NULL;
	}
	kept = x->bytes_out <= CONFIG_PAGE_MAX && (x->status == 0 || keep_body(s, bytes));
	http_buffer_drop(http_conn_pool(x->conn), &x->out);
	return kept ? 0 : -ENOBUFS;
}

static enum http_read_result read_nothing(struct http_exchange *x)
{
	(void)x;
	return HTTP_READ_END;
}

static bool watch_nothing(struct http_exchange *x)
{
	(void)x;
	return true;
}

static void end_nothing(struct http_exchange *x)
{
	(void)x;
}

static bool is_gone(const struct http_exchange *x)
{
	const struct http_exchange *parent = subrequest_of(x)->parent;

	return parent->protocol->is_gone(parent);
}

static void drive(struct http_exchange *x)
{
	struct subrequest *s = subrequest_of(x);

	if (run(s))
		s->done(s);
}

static void fail(struct http_exchange *x, enum end_reason reason)
{
	struct subrequest *s = subrequest_of(x);

	x->reason = (uint8_t)reason;
	end_exchange(s);
	s->done(s);
}

static const struct http_protocol protocol = {
	.read = read_nothing,
	.send = collect,
	.watch = watch_nothing,
	.is_gone = is_gone,
	.end = end_nothing,
	.drive = drive,
	.wake = drive,
	.finish = fail,
};

/* --- the request --- */

static void on_timer(struct timer *t)
{
	struct subrequest *s = container_of(t, struct subrequest, timer);

	if (mono_reached(loop_now(s->x->conn->loop), s->deadline))
		fail(s->x, END_ANSWER_TIMEOUT);
	else
		drive(s->x);
}

bool subrequest_prepare(struct subrequest *s, struct http_exchange *parent, struct span head)
{
	struct pins *pins = &parent->conn->loop->pins;
	struct http_exchange *x = http_exchange_new(parent->conn, &protocol, &s->in);
	const char *why;

	if (!x)
		return false;
	s->parent = parent;
	s->x = x;
	timer_init(&s->timer, on_timer);
	pins_drop(pins, x->pin);
	x->pin = pins_add(pins, parent->pin);
	x->client = parent->client;
	x->listener = parent->listener;
	x->route = parent->route;
	x->bytes_in = head.n;
	x->request_edits.pool = http_conn_pool(x->conn);
	http_edits_merge(&x->request_edits, &parent->request_edits);
	http_edits_rebase(&x->request_edits, &parent->head, &x->head);
	http_head_begin(&x->head, HTTP_REQUEST);
	return http_head_parse(&x->head, head) == HTTP_HEAD_DONE &&
	       http_request_validate(&x->head, head, &x->request, &why) == 0;
}

bool subrequest_send(struct subrequest *s, struct span head, const struct subrequest_target *to)
{
	struct http_exchange *x = s->x;

	x->request = (struct http_request){
		.method = HTTP_GET,
		.method_text = span_str("GET"),
		.authority = x->request.authority,
		.host = x->request.host,
		.path = to->uri,
		.body.kind = HTTP_BODY_NONE,
		.keeps_alive = true,
		.minor = 1,
	};
	x->request_edits.added_bytes += (uint32_t)(to->uri.n + x->server_host.n);
	x->assigned.backend = generation_backend_slot(http_exchange_generation(x), to->backend);
	s->done = to->done;
	s->deadline = mono_add_ms(x->started, to->timeout_ms);
	if (!http_proxy_begin(x, head) || x->request_edits.failed) {
		end_exchange(s);
		return true;
	}
	http_head_begin(&x->head, HTTP_RESPONSE);
	return run(s);
}

/* --- the response --- */

static bool is_end_to_end(struct span name)
{
	enum http_field_id id = http_field_id(name);

	return !http_field_is_of_connection(id) && id != HTTP_CONTENT_LENGTH && id != HTTP_TRAILER;
}

bool subrequest_next_header(
	const struct subrequest *s, size_t *at, struct span *ret_name, struct span *ret_value)
{
	struct span head = http_buffer_held(s->head);

	while (*at + 2 < head.n) {
		const uint8_t *start = head.p + *at, *end = memchr(start, '\r', head.n - *at);
		struct span line = span_of(start, (size_t)(end - start));

		*at += line.n + 2;
		if (start > head.p && !http_field_line(line, ret_name, ret_value) &&
			is_end_to_end(*ret_name))
			return true;
	}
	return false;
}

void subrequest_relay(struct subrequest *s, unsigned status, struct http_edits *edits)
{
	const struct http_local_response response = {.status = status,
		.body = span_of(s->body, s->body_len),
		.borrows_body = true,
		.edits = edits};
	struct span name, value;

	for (size_t at = 0; subrequest_next_header(s, &at, &name, &value);)
		if (s->status >= 300 || !http_uncached_value(name, value))
			http_edits_add(edits, name, value);
	http_respond(s->parent, &response);
}

void subrequest_release(struct subrequest *s)
{
	if (!s->parent)
		return;
	if (s->x) {
		s->x->reason = END_CLIENT_CLOSED;
		end_exchange(s);
	}
	http_buffer_drop(http_conn_pool(s->parent->conn), &s->head);
	free(s->body);
	*s = (struct subrequest){0};
}
