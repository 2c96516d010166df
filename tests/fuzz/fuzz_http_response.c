/* A response head parses the same in any pieces, and only a regular one allows connection reuse. */
#include "base/bug.h"
#include "http/bytes.h"
#include "http/reply.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static enum http_head_status parse_in_steps(struct span bytes, size_t step, struct http_head *h)
{
	enum http_head_status status;
	size_t n = 0;

	http_head_begin(h, HTTP_RESPONSE);
	do {
		n = bytes.n - n > step ? n + step : bytes.n;
		status = http_head_parse(h, span_of(bytes.p, n));
	} while (status == HTTP_HEAD_MORE && n < bytes.n);
	return status;
}

static void check_done(const struct http_head *h, struct span bytes)
{
	struct http_reply reply;
	const char *error;

	BUG_ON(h->status < 100 || h->status > 999 || h->minor > 1 || h->len > bytes.n);
	BUG_ON(memchr(bytes.p, '\0', h->len));
	for (unsigned i = 0; i < h->n_fields; i++) {
		const struct http_field *f = &h->fields[i];

		BUG_ON((size_t)f->value.at + f->value.n > h->len);
		BUG_ON(f->name.n == 0 || !http_is_all(http_part(bytes, f->name), HTTP_BYTE_TOKEN));
		BUG_ON(!h->is_irregular && !http_is_text(http_part(bytes, f->value)));
	}
	if (!http_reply_validate(h, bytes, (struct http_asked){0}, &reply, &error))
		return;
	BUG_ON(reply.has_length && reply.body.kind == HTTP_BODY_CHUNKED);
	BUG_ON(reply.keeps_alive && h->is_irregular);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const size_t steps[] = {1, 2, 3, 100};
	static struct http_head whole, h;
	struct span bytes = span_of(data, size);
	enum http_head_status status = parse_in_steps(bytes, SIZE_MAX, &whole);

	for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
		BUG_ON(parse_in_steps(bytes, steps[i], &h) != status);
		BUG_ON(h.status != whole.status || h.len != whole.len || h.error != whole.error);
	}
	if (status == HTTP_HEAD_DONE)
		check_done(&whole, bytes);
	BUG_ON(status == HTTP_HEAD_MORE && size >= HTTP_HEAD_MAX);
	return 0;
}
