#include "control/backends/probe/probe_record.h"

#include "control/backends/probe/probe_io_internal.h"
#include "http/bytes.h"
#include "http/chunked.h"
#include "http/head.h"
#include "http/status.h"

#include <errno.h>
#include <inttypes.h>

enum {
	BODY_MS = 250, /* time for the rest of a response, which may be endless */
	BODY_BYTES = 1 << 20,
};

/* The reply may be cut short or malformed, so `head` gets the lines up to that point. */
static struct span parse(const struct probe_record *r, struct http_head *head)
{
	struct span bytes = span_of(r->reply, r->n_reply);

	http_head_begin(head, HTTP_RESPONSE);
	http_head_parse(head, bytes);
	return bytes;
}

/* Tests whether the reply is empty, or an incomplete status line, whose status cannot be read yet. */
static bool is_starting(const struct probe_record *r)
{
	return memcmp(r->reply, "HTTP/", r->n_reply < 5 ? r->n_reply : 5) == 0 &&
	       !memchr(r->reply, '\n', r->n_reply);
}

enum probe_progress probe_record_read(struct probe *p)
{
	struct probe_record *r = p->record;
	size_t n = 0, room = sizeof(r->reply) - r->n_reply;
	bool was_starting = is_starting(r);
	enum probe_progress progress = probe_recv(p, p->buf, p->room, &n);

	if (progress == PROBE_WANTS_READ || progress == PROBE_WANTS_WRITE)
		return progress;
	if (n > 0 && r->received == 0)
		r->ms = mono_diff_us(p->started, mono_now()) / 1000;
	memcpy(r->reply + r->n_reply, p->buf, n < room ? n : room);
	r->n_reply += n < room ? n : room;
	if (was_starting && !is_starting(r))
		probe_arm(p, BODY_MS);
	r->received += n;
	r->is_http2 =
		r->n_reply >= 9 && r->reply[0] == 0 && memcmp(r->reply + 3, "\4\0\0\0\0\0", 6) == 0;
	if (n > 0 && !r->is_http2 && r->received < BODY_BYTES)
		return PROBE_MOVED;
	probe_finish(p, CHECK_L7OK);
	return PROBE_OVER;
}

static enum probe_stage stage_of(const struct probe *p)
{
	if (p->result.status == CHECK_L6OK)
		return STAGE_NOT_HTTP;
	if (p->state <= PROBE_CONNECTING && p->result.status != CHECK_L4OK)
		return STAGE_CONNECT;
	return p->state <= PROBE_HANDSHAKING && probe_plan_uses_tls(p->plan, &p->target)
		       ? STAGE_HANDSHAKE
		       : STAGE_REQUEST;
}

static void join_chunks(struct probe_record *r)
{
	struct span in = probe_record_body(r), run;
	struct http_chunked chunks = {.padded = true};

	r->n_reply -= in.n;
	while (in.n > 0 && http_chunked_next(&chunks, &in, &run) == HTTP_CHUNKED_DATA) {
		memmove(r->reply + r->n_reply, run.p, run.n);
		r->n_reply += run.n;
	}
}

void probe_record_end(struct probe *p)
{
	struct probe_record *r = p->record;
	struct http_head head;

	parse(r, &head);
	r->status = head.status;
	if (probe_record_header(r, "transfer-encoding").n > 0)
		join_chunks(r);
	r->stage = stage_of(p);
	r->error = p->error == ETIMEDOUT && r->received > 0 ? 0 : p->error;
	r->got_alert = p->got_alert;
	if (r->received == 0)
		r->ms = p->result.duration_us / 1000;
	if (r->error == 0)
		probe_shutdown_tls(p);
}

bool probe_record_next_header(
	const struct probe_record *r, const char *name, size_t *at, struct span *ret_value)
{
	struct http_head head;
	struct span bytes = parse(r, &head);

	while (*at < head.n_fields) {
		const struct http_field *f = &head.fields[(*at)++];

		if (http_is(http_part(bytes, f->name), name)) {
			*ret_value = http_part(bytes, f->value);
			return true;
		}
	}
	return false;
}

struct span probe_record_header(const struct probe_record *r, const char *name)
{
	struct span value = {0};

	probe_record_next_header(r, name, &(size_t){0}, &value);
	return value;
}

struct span probe_record_body(const struct probe_record *r)
{
	struct http_head head;

	http_head_begin(&head, HTTP_RESPONSE);
	if (http_head_parse(&head, span_of(r->reply, r->n_reply)) != HTTP_HEAD_DONE)
		return span_of(NULL, 0);
	return span_of(r->reply + head.len, r->n_reply - head.len);
}

void probe_record_describe(const struct probe_record *a, struct textbuf *out)
{
	if (a->status)
		textbuf_fmt(
			out, "%u %s in %" PRIu64 " ms", a->status, http_reason(a->status), a->ms);
	else if (a->is_http2)
		textbuf_str(out, "it speaks HTTP/2");
	else if (a->stage == STAGE_NOT_HTTP)
		textbuf_fmt(out, "TLS handshake in %" PRIu64 " ms", a->ms);
	else if (a->error == ETIMEDOUT)
		textbuf_fmt(out, "no %s within %" PRIu64 " s",
			a->stage == STAGE_CONNECT ? "connection" : "response",
			(a->ms + 500) / 1000);
	else if (a->stage == STAGE_CONNECT)
		textbuf_fmt(out, "cannot connect: %s", strerror(a->error));
	else if (a->got_alert)
		textbuf_str(out, "refused with a TLS alert");
	else if (a->check.status == CHECK_L6CERTIFICATE)
		textbuf_fmt(out, "the TLS handshake failed: %s", a->check.detail);
	else if (a->stage == STAGE_HANDSHAKE)
		textbuf_str(out, "the TLS handshake failed");
	else
		textbuf_str(out,
			a->n_reply > 0 ? "the reply is not HTTP" : "closed without a response");
}
