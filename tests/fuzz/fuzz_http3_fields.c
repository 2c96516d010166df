/* src/data/http3/fields: the head read from a request stream does not depend on how packets divide the stream, and no header adds a line to it.
 *
 * The input is one length byte, that many bytes of the client's QPACK encoder stream, and then the request stream. */
#include "config-build.h"

#include "base/bug.h"
#include "data/http3/internal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#ifdef HAVE_HTTP3
#include <nghttp3/nghttp3.h>
#include <stdlib.h>
#include <sys/param.h>

enum { REQUEST_ID = 0, ENCODER_ID = 2, TABLE_BYTES = 4096 };

static struct loop loop = {.now_is_known = true};

/* Opens an HTTP/3 session without QUIC. It has no callbacks, so no exchange starts. */
static void open_session(struct http3 *h3)
{
	static const nghttp3_callbacks none;
	nghttp3_settings settings;

	*h3 = (struct http3){.conn.loop = &loop};
	mux_init(&h3->mux, &h3->conn, &http3_stream_ops);
	nghttp3_settings_default(&settings);
	settings.qpack_max_dtable_capacity = TABLE_BYTES;
	settings.enable_connect_protocol = 1;
	BUG_ON(nghttp3_conn_server_new(&h3->session, &none, &settings, NULL, h3) != 0);
	BUG_ON(nghttp3_qpack_decoder_new(&h3->decoder, TABLE_BYTES, 0, nghttp3_mem_default()) != 0);
	nghttp3_conn_set_max_client_streams_bidi(h3->session, 1);
}

static void check_lines(struct span text, const struct mux_head *head)
{
	/* The request line and the empty line, then Host and the three Upgrade headers. */
	size_t max = 2 + (size_t)head->n_fields + (head->authority.n > 0) +
		     (mux_head_asks_tunnel(head) ? 3 : 0);
	size_t lines = 0;

	for (size_t i = 0; i < text.n; i++) {
		BUG_ON(text.p[i] == '\0');
		BUG_ON((text.p[i] == '\n') != (i > 0 && text.p[i - 1] == '\r'));
		lines += text.p[i] == '\n';
	}
	BUG_ON(lines > max);
}

/* Reads both streams in pieces of `step` bytes. Returns false on a protocol error. *ret is the head as HTTP/1 text, or stays NULL if the head is incomplete or refused. */
static bool read_head(
	struct span encoder, struct span request, size_t step, struct http_buffer **ret)
{
	struct http3_stream *s = calloc(1, sizeof(*s));
	struct http3 h3;
	int error = 0;

	BUG_ON(!s);
	open_session(&h3);
	mux_stream_init(&s->base, &h3.mux, REQUEST_ID);
	for (size_t at = 0; error == 0 && at < encoder.n; at += step)
		error = http3_read_control(&h3, ENCODER_ID, at,
			span_of(encoder.p + at, MIN(step, encoder.n - at)), false);
	for (size_t at = 0; error == 0 && at < request.n; at += step)
		error = http3_read_request(&h3, REQUEST_ID, &s->base,
			span_of(request.p + at, MIN(step, request.n - at)), false);
	if (error == 0 && s->has_head && !s->base.head.is_bad && !s->base.head.is_too_large &&
		mux_head_write(&loop.buffers, &s->base.head, "key", ret))
		check_lines(http_buffer_held(*ret), &s->base.head);
	mux_free_streams(&h3.mux, END_STOPPING);
	nghttp3_qpack_decoder_del(h3.decoder);
	nghttp3_conn_del(h3.session);
	return error == 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct http_buffer *whole = NULL, *split = NULL;
	struct span encoder, request;

	if (size == 0 || data[0] >= size)
		return 0;
	encoder = span_of(data + 1, data[0]);
	request = span_of(encoder.p + encoder.n, size - 1 - encoder.n);
	if (read_head(encoder, request, size, &whole) && read_head(encoder, request, 1, &split))
		BUG_ON(!whole != !split ||
			(whole && !span_eq(http_buffer_held(whole), http_buffer_held(split))));
	http_buffer_drop(&loop.buffers, &whole);
	http_buffer_drop(&loop.buffers, &split);
	buffers_release(&loop.buffers);
	return 0;
}
#else
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	(void)data;
	(void)size;
	return 0;
}
#endif
