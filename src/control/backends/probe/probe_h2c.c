#include "control/backends/probe/probe_h2c_internal.h"

#include "runtime/http2_option.h"

#include <nghttp2/nghttp2.h>
#include <stdlib.h>

struct probe_h2c {
	nghttp2_session *session;
	const struct probe_plan *plan;
	struct probe_content *content;
	size_t sent;	 /* bytes of the request body */
	unsigned status; /* of the response being received */
	bool answered;	 /* the final response headers are complete */
	bool closed;	 /* the stream is closed */
	bool has_retry_after;
};

/* --- nghttp2 callbacks --- */

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
	size_t name_len, const uint8_t *value, size_t value_len, uint8_t flags, void *user)
{
	struct probe_h2c *h = user;

	(void)session;
	(void)frame;
	(void)flags;
	if (!h->answered && span_eq(span_of(name, name_len), span_str(":status")) && value_len == 3)
		h->status = (value[0] - '0') * 100u + (value[1] - '0') * 10u + (value[2] - '0');
	h->has_retry_after |= span_eq(span_of(name, name_len), span_str("retry-after"));
	return 0;
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
	struct probe_h2c *h = user;

	(void)session;
	h->answered |= frame->hd.type == NGHTTP2_HEADERS && h->status >= 200;
	return 0;
}

static int on_close(nghttp2_session *session, int32_t id, uint32_t code, void *user)
{
	struct probe_h2c *h = user;

	(void)session;
	(void)id;
	(void)code;
	h->closed = true;
	return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data,
	size_t n, void *user)
{
	struct probe_h2c *h = user;

	(void)session;
	(void)flags;
	(void)id;
	if (h->content)
		probe_content_feed(h->content, h->plan->health->contains, span_of(data, n));
	return 0;
}

static ssize_t on_read_body(nghttp2_session *session, int32_t id, uint8_t *buf, size_t size,
	uint32_t *flags, nghttp2_data_source *source, void *user)
{
	struct probe_h2c *h = user;
	struct span body = h->plan->health->send;
	size_t n = body.n - h->sent < size ? body.n - h->sent : size;

	(void)session;
	(void)id;
	(void)source;
	memcpy(buf, body.p + h->sent, n);
	h->sent += n;
	if (h->sent == body.n)
		*flags |= NGHTTP2_DATA_FLAG_EOF;
	return (ssize_t)n;
}

/* --- lifecycle --- */

static bool open_session(struct probe_h2c *h)
{
	nghttp2_session_callbacks *on;
	nghttp2_option *option;
	int error;

	if (nghttp2_session_callbacks_new(&on) != 0)
		return false;
	if (nghttp2_option_new(&option) != 0) {
		nghttp2_session_callbacks_del(on);
		return false;
	}
	http2_option_allow_blanks(option);
	nghttp2_session_callbacks_set_on_header_callback(on, on_header);
	nghttp2_session_callbacks_set_on_frame_recv_callback(on, on_frame);
	nghttp2_session_callbacks_set_on_stream_close_callback(on, on_close);
	nghttp2_session_callbacks_set_on_data_chunk_recv_callback(on, on_data);
	error = nghttp2_session_client_new2(&h->session, on, h, option);
	nghttp2_option_del(option);
	nghttp2_session_callbacks_del(on);
	return error == 0;
}

static nghttp2_nv field(const char *name, const char *value)
{
	return (nghttp2_nv){(uint8_t *)(uintptr_t)name, (uint8_t *)(uintptr_t)value, strlen(name),
		strlen(value), NGHTTP2_NV_FLAG_NONE};
}

static bool submit_request(struct probe_h2c *h, const struct probe_target *target,
	const char *scheme, const char *host)
{
	enum { PSEUDO_HEADERS = 4 };
	static const nghttp2_settings_entry no_push = {NGHTTP2_SETTINGS_ENABLE_PUSH, 0};
	static const nghttp2_data_provider body = {.read_callback = on_read_body};
	nghttp2_nv fields[PSEUDO_HEADERS + PROBE_HEADERS_MAX] = {
		field(":method", probe_plan_method(h->plan)),
		field(":scheme", scheme),
		field(":authority", host),
		field(":path", h->plan->health->path),
	};
	struct probe_headers headers;

	probe_plan_headers(h->plan, target, &headers);
	for (size_t i = 0; i < headers.n; i++)
		fields[PSEUDO_HEADERS + i] = field(headers.all[i].name, headers.all[i].value);
	return nghttp2_submit_settings(h->session, NGHTTP2_FLAG_NONE, &no_push, 1) == 0 &&
	       nghttp2_submit_request(h->session, NULL, fields, PSEUDO_HEADERS + headers.n,
		       h->plan->health->send.n > 0 ? &body : NULL, NULL) > 0;
}

struct probe_h2c *probe_h2c_new(const struct probe_plan *plan, const struct probe_target *target,
	const char *scheme, const char *host, struct probe_content *content)
{
	struct probe_h2c *h = calloc(1, sizeof(*h));

	if (!h)
		return NULL;
	h->plan = plan;
	h->content = content;
	if (open_session(h) && submit_request(h, target, scheme, host))
		return h;
	probe_h2c_free(h);
	return NULL;
}

void probe_h2c_free(struct probe_h2c *h)
{
	if (!h)
		return;
	nghttp2_session_del(h->session);
	free(h);
}

/* --- I/O --- */

size_t probe_h2c_write(struct probe_h2c *h, char *buf, size_t size)
{
	const uint8_t *frame;
	size_t n = 0;
	ssize_t more;

	while ((more = nghttp2_session_mem_send(h->session, &frame)) > 0 &&
		(size_t)more <= size - n) {
		memcpy(buf + n, frame, (size_t)more);
		n += (size_t)more;
	}
	return n;
}

static bool awaits_content(const struct probe_h2c *h)
{
	return h->content && !h->content->done && !h->closed &&
	       probe_plan_expects(h->plan, h->status);
}

enum probe_h2c_status probe_h2c_read(
	struct probe_h2c *h, struct span bytes, unsigned *ret_status, const char **ret_why)
{
	if (nghttp2_session_mem_recv(h->session, bytes.p, bytes.n) < 0) {
		*ret_why = "not HTTP/2";
		return PROBE_H2C_BAD;
	}
	if (h->answered && !awaits_content(h)) {
		*ret_status = h->status;
		return PROBE_H2C_DONE;
	}
	if (!h->closed && nghttp2_session_want_read(h->session))
		return PROBE_H2C_MORE;
	*ret_why = "the stream was reset";
	return PROBE_H2C_BAD;
}

bool probe_h2c_has_retry_after(const struct probe_h2c *h)
{
	return h->has_retry_after;
}

void probe_h2c_end(struct probe_h2c *h)
{
	nghttp2_session_terminate_session(h->session, NGHTTP2_NO_ERROR);
}
