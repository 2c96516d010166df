#include "control/backends/health/probe_record.h"

#include "control/backends/health/probe_io_internal.h"
#include "http/bytes.h"
#include "http/head.h"

#include <errno.h>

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

void probe_record_end(struct probe *p)
{
	struct probe_record *r = p->record;
	struct http_head head;

	parse(r, &head);
	r->status = head.status;
	r->stage = stage_of(p);
	r->error = p->error == ETIMEDOUT && r->received > 0 ? 0 : p->error;
	r->got_alert = p->got_alert;
	if (r->received == 0)
		r->ms = p->result.duration_us / 1000;
	if (r->error == 0)
		probe_shutdown_tls(p);
}

struct span probe_record_header(const struct probe_record *r, const char *name)
{
	struct http_head head;
	struct span bytes = parse(r, &head);

	for (size_t i = 0; i < head.n_fields; i++)
		if (http_is(http_part(bytes, head.fields[i].name), name))
			return http_part(bytes, head.fields[i].value);
	return span_of(NULL, 0);
}
