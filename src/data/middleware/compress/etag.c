#include "data/middleware/compress/etag.h"

enum { SUFFIX_LEN = sizeof(ETAG_SUFFIX) - 1 };

struct tag {
	struct span text;   /* with its W/ and quotes */
	struct span opaque; /* without them */
	bool is_weak, is_quoted;
};

/* Consumes `rest` through its next quoted tag. A tag has no escapes, and no other part of these headers
 * has quotes (RFC 9110 8.8.3, RFC 4918 10.4.2). */
static bool next_quoted(struct span *rest, struct tag *ret)
{
	const uint8_t *open = rest->n > 0 ? memchr(rest->p, '"', rest->n) : NULL;
	const uint8_t *close =
		open ? memchr(open + 1, '"', (size_t)(span_end(*rest) - open - 1)) : NULL;
	const uint8_t *start;

	if (!close)
		return false;
	ret->is_quoted = true;
	ret->is_weak = open - rest->p >= 2 && memcmp(open - 2, "W/", 2) == 0;
	start = ret->is_weak ? open - 2 : open;
	ret->text = span_of(start, (size_t)(close + 1 - start));
	ret->opaque = span_of(open + 1, (size_t)(close - open - 1));
	*rest = span_of(close + 1, (size_t)(span_end(*rest) - close - 1));
	return true;
}

/* Like next_quoted(), but a `value` without any quotes is one tag. Some clients remove the quotes, and
 * their servers accept that. */
static bool next_tag(struct span value, struct span *rest, struct tag *ret)
{
	size_t prefix;

	if (next_quoted(rest, ret))
		return true;
	if (value.n == 0 || rest->n < value.n || memchr(value.p, '"', value.n))
		return false;
	prefix = value.n >= 2 && memcmp(value.p, "W/", 2) == 0 ? 2 : 0;
	*ret = (struct tag){value, span_of(value.p + prefix, value.n - prefix), prefix > 0, false};
	*rest = span_of(span_end(value), 0);
	return true;
}

static bool parse_one(struct span text, struct tag *ret)
{
	struct span rest = text;

	return next_quoted(&rest, ret) && ret->text.n == text.n;
}

/* Some clients remove the W/, so only the suffix counts. */
static bool is_marked(const struct tag *t)
{
	return t->opaque.n >= SUFFIX_LEN &&
	       memcmp(span_end(t->opaque) - SUFFIX_LEN, ETAG_SUFFIX, SUFFIX_LEN) == 0;
}

static struct span without_suffix(const struct tag *t)
{
	return span_of(t->opaque.p, t->opaque.n - SUFFIX_LEN);
}

static size_t put(uint8_t *out, size_t at, struct span bytes)
{
	if (bytes.n > 0)
		memcpy(out + at, bytes.p, bytes.n);
	return at + bytes.n;
}

size_t etag_mark(struct span tag, uint8_t *out)
{
	struct tag t;
	size_t n;

	if (!parse_one(tag, &t))
		return 0;
	n = put(out, 0, span_str("W/\""));
	n = put(out, n, t.opaque);
	return put(out, n, span_str(ETAG_SUFFIX "\""));
}

size_t etag_restore(struct span value, uint8_t *out)
{
	struct span rest = value, uncopied = value;
	struct tag t;
	size_t n = 0;

	while (next_tag(value, &rest, &t)) {
		struct span quote = span_of("\"", t.is_quoted);

		if (!is_marked(&t))
			continue;
		n = put(out, n, span_of(uncopied.p, (size_t)(t.text.p - uncopied.p)));
		n = put(out, n, quote);
		n = put(out, n, without_suffix(&t));
		n = put(out, n, quote);
		uncopied = rest;
	}
	return put(out, n, uncopied);
}

bool etag_may_be_changed(struct span value)
{
	struct span rest = value;
	struct tag t;

	while (next_tag(value, &rest, &t))
		if (t.is_weak || is_marked(&t))
			return true;
	return false;
}

enum etag_form etag_find(struct span list, struct span tag)
{
	enum etag_form form = ETAG_AS_ISSUED;
	struct span rest = list;
	struct tag issued, t;

	if (!parse_one(tag, &issued))
		return form;
	while (next_tag(list, &rest, &t)) {
		bool is_same = span_eq(t.opaque, issued.opaque);

		if (is_same && t.is_weak == issued.is_weak)
			return ETAG_AS_ISSUED;
		if (is_marked(&t) && span_eq(without_suffix(&t), issued.opaque))
			form = ETAG_MARKED;
		else if (is_same && t.is_weak && form != ETAG_MARKED)
			form = ETAG_WEAKENED;
	}
	return form;
}
