#include "http/reply.h"

#include "http/bytes.h"

enum { SWITCHING = 101, NO_CONTENT = 204, NOT_MODIFIED = 304 };

struct judge {
	const struct http_head *head;
	struct span bytes;
	struct http_reply *r;
	const char *error;
	unsigned n_options;
	bool has_coding, says_close, says_keep_alive, is_irregular;
	bool has_bad_length; /* not a number, or several that differ */
};

static bool refuse(struct judge *j, const char *why)
{
	j->error = why;
	return false;
}

/* Records a Content-Length. Some servers repeat the same value, which is accepted. */
static void add_length(struct judge *j, struct span value)
{
	uint64_t length = 0;

	while (value.n > 1 && value.p[0] == '0')
		value = span_of(value.p + 1, value.n - 1);
	if (!http_number(value, &length) || (j->r->has_length && j->r->length != length))
		j->has_bad_length = true;
	j->is_irregular |= j->r->has_length;
	j->r->has_length = true;
	j->r->length = length;
}

static void add_lengths(struct judge *j, struct span list)
{
	struct span word;

	if (list.n > 0 && http_is_all(list, HTTP_BYTE_DIGIT)) {
		add_length(j, list);
		return;
	}
	j->is_irregular = true;
	while (http_next_word(&list, &word))
		add_length(j, word);
}

/* Gateways that copy headers repeat "chunked" without applying it twice. */
static bool judge_coding(struct judge *j, struct span list)
{
	struct span word;

	j->is_irregular |= list.n == 0 || j->head->minor == 0;
	while (http_next_word(&list, &word)) {
		bool is_chunked = http_is(word, "chunked");

		if (!is_chunked && !http_is(word, "identity"))
			return refuse(j, "a Transfer-Encoding other than \"chunked\"");
		j->is_irregular |= j->has_coding || !is_chunked;
		j->has_coding |= is_chunked;
	}
	return true;
}

static bool judge_connection(struct judge *j, struct span list)
{
	struct span word;

	while (http_next_word(&list, &word)) {
		if (++j->n_options > HTTP_CONNECTION_OPTIONS_MAX)
			return refuse(j, "more than 16 Connection options");
		j->says_close |= http_is(word, "close");
		j->says_keep_alive |= http_is(word, "keep-alive");
	}
	return true;
}

static bool judge_field(struct judge *j, const struct http_field *f)
{
	struct span value = http_part(j->bytes, f->value);

	switch (f->id) {
	case HTTP_CONTENT_LENGTH:
		add_lengths(j, value);
		return true;
	case HTTP_TRANSFER_ENCODING:
		return judge_coding(j, value);
	case HTTP_CONNECTION:
		return judge_connection(j, value);
	case HTTP_UPGRADE:
		j->r->upgrade = value;
		return true;
	case HTTP_DATE:
		j->r->has_date = true;
		return true;
	default:
		return true;
	}
}

static bool has_no_body(const struct http_reply *r, struct http_asked asked)
{
	return asked.head || r->status < 200 || r->status == NO_CONTENT ||
	       r->status == NOT_MODIFIED;
}

/* Drops a Content-Length that is overridden by chunking (RFC 9112 6.3), or is bad but not needed. */
static bool settle_length(struct judge *j, struct http_asked asked)
{
	if (!j->r->has_length || !(j->has_coding || j->has_bad_length))
		return true;
	j->r->has_length = false;
	j->is_irregular = true;
	return j->has_coding || has_no_body(j->r, asked) ||
	       refuse(j, "invalid or conflicting Content-Length");
}

static void find_body(struct judge *j, struct http_asked asked)
{
	struct http_reply *r = j->r;

	if (has_no_body(r, asked))
		return;
	if (j->has_coding) {
		r->body.kind = HTTP_BODY_CHUNKED;
	} else if (!r->has_length) {
		r->body.kind = HTTP_BODY_CLOSE;
	} else if (r->length > 0) {
		r->body.kind = HTTP_BODY_LENGTH;
		r->body.length = r->length;
	}
}

bool http_reply_judge(const struct http_head *h, struct span bytes, struct http_asked asked,
	struct http_reply *ret, const char **ret_error)
{
	struct judge j = {.head = h, .bytes = bytes, .r = ret, .is_irregular = h->is_irregular};
	bool ok = true;

	*ret = (struct http_reply){.status = h->status};
	for (unsigned i = 0; ok && i < h->n_fields; i++)
		ok = judge_field(&j, &h->fields[i]);
	ok = ok && settle_length(&j, asked);
	if (ok && h->status == SWITCHING && (!asked.upgrade || ret->upgrade.n == 0))
		ok = refuse(&j, "101 response without an Upgrade request");
	if (ok)
		find_body(&j, asked);
	ret->keeps_alive = (h->minor == 1 ? !j.says_close : j.says_keep_alive && !j.says_close) &&
			   ret->body.kind != HTTP_BODY_CLOSE && h->status != SWITCHING &&
			   !j.is_irregular;
	*ret_error = j.error;
	return ok;
}
