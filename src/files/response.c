#include "config-build.h"

#include "files/response.h"

#include "files/protocol.h"
#include "http/status.h"

#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

enum { INLINE_MAX = 8192 }; /* a body up to this size is sent together with its head */

/* --- heads --- */

static inline void put_header(struct files_response *r, const char *name, const char *value)
{
	if (!value[0])
		return;
	textbuf_str(&r->bytes, name);
	textbuf_str(&r->bytes, ": ");
	textbuf_str(&r->bytes, value);
	textbuf_str(&r->bytes, "\r\n");
}

static void begin_head(struct files_response *r, unsigned status, uint64_t max_age_s)
{
	struct textbuf *out = &r->bytes;

	textbuf_str(out, "HTTP/1.1 ");
	textbuf_u64(out, status);
	textbuf_char(out, ' ');
	textbuf_str(out, http_reason(status));
	textbuf_str(out, max_age_s ? "\r\nCache-Control: max-age=" : "\r\nCache-Control: no-cache");
	if (max_age_s)
		textbuf_u64(out, max_age_s);
	textbuf_str(out, "\r\n");
	put_header(r, "Vary", r->varies ? "Accept" : "");
	put_header(r, "Connection", r->is_last ? "close" : "");
	put_header(r, FILES_HEADER_CAUSE, r->cause ? files_causes[r->cause].name : "");
}

static void end_head(struct files_response *r, const char *type, uint64_t length)
{
	put_header(r, "Content-Type", type);
	textbuf_str(&r->bytes, "Content-Length: ");
	textbuf_u64(&r->bytes, length);
	textbuf_str(&r->bytes, "\r\n\r\n");
}

static void end_with(struct files_response *r, const char *type, struct textbuf *body)
{
	end_head(r, type, body->len);
	if (!r->is_head)
		textbuf_span(&r->bytes, span_of(body->buf, body->len));
	textbuf_release(body);
}

/* `why` may be NULL. */
static void end_with_text(struct files_response *r, unsigned status, const char *why)
{
	struct textbuf text = {0};

	textbuf_fmt(
		&text, "%u %s%s%s\n", status, http_reason(status), why ? ": " : "", why ? why : "");
	end_with(r, "text/plain; charset=utf-8", &text);
}

/* --- responses --- */

/* If the file has shrunk, the rest stays for sendfile(), whose failure aborts the response. */
static void read_small_body(struct files_response *r)
{
	ssize_t n = 0;

	if (r->left > 0 && r->left <= INLINE_MAX && textbuf_reserve(&r->bytes, r->left))
		n = pread(r->fd, r->bytes.buf + r->bytes.len, r->left, r->offset);
	if (n <= 0)
		return;
	r->bytes.len += (size_t)n;
	r->offset += n;
	r->left -= (uint64_t)n;
}

void files_response_file(struct files_response *r, const struct files_content *c)
{
	const struct files_selection *s = &c->selection;
	uint64_t size = (uint64_t)c->entry->st.st_size;

	r->fd = c->entry->fd;
	r->overwrite = files_overwrite_of(&c->entry->st);
	begin_head(r, s->status, s->status < 400 ? c->max_age_s : 0);
	if (s->status == 416)
		textbuf_fmt(&r->bytes, "Content-Range: bytes */%" PRIu64 "\r\n", size);
	if (s->status == 412 || s->status == 416)
		return end_with_text(r, s->status, NULL);
	put_header(r, "ETag", c->validators.etag);
	put_header(r, "Last-Modified", c->validators.modified);
	if (s->status == 304)
		return c->describes_unsent ? end_head(r, c->type, size)
					   : textbuf_str(&r->bytes, "\r\n");
	put_header(r, "Accept-Ranges", s->status == 404 ? "" : "bytes");
	if (s->status == 206)
		textbuf_fmt(&r->bytes,
			"Content-Range: bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64 "\r\n", s->first,
			s->first + s->n - 1, size);
	end_head(r, c->type, s->n);
	r->offset = (off_t)s->first;
	r->left = r->is_head ? 0 : s->n;
	read_small_body(r);
}

void files_response_error(struct files_response *r, enum files_cause cause)
{
	unsigned status = files_causes[cause].status;

	r->cause = cause;
	r->is_last |= cause == FILES_CAUSE_DESCRIPTORS; /* that frees one */
	begin_head(r, status, 0);
	end_with_text(r, status, status == 404 ? NULL : files_causes[cause].text);
}

void files_response_malformed(struct files_response *r)
{
	begin_head(r, 400, 0);
	end_with_text(r, 400, NULL);
}

void files_response_redirect(struct files_response *r, unsigned status, struct span start,
	const char *middle, struct span end)
{
	begin_head(r, status, 0);
	textbuf_str(&r->bytes, "Location: ");
	textbuf_span(&r->bytes, start);
	textbuf_str(&r->bytes, middle);
	textbuf_span(&r->bytes, end);
	textbuf_str(&r->bytes, "\r\n");
	end_with_text(r, status, NULL);
}

void files_response_list(struct files_response *r)
{
	struct textbuf page = {0};
	int error = files_listing_step(r->listing, &page);

	if (error == EAGAIN)
		return;
	files_listing_free(r->listing);
	r->listing = NULL;
	if (error) {
		textbuf_release(&page);
		return files_response_error(r, files_cause_of_errno(error));
	}
	begin_head(r, 200, 0);
	end_with(r, "text/html; charset=utf-8", &page);
}

void files_response_release(struct files_response *r)
{
	textbuf_release(&r->bytes);
	files_listing_free(r->listing);
	if (r->fd >= 0)
		close(r->fd);
	*r = FILES_NO_RESPONSE;
}
