#include "http/template.h"

#include "http/bytes.h"
#include "http/rewrite.h"

static const char *const names[] = {
	[HTTP_VAR_CLIENT_IP] = "client_ip",
	[HTTP_VAR_CLIENT_PORT] = "client_port",
	[HTTP_VAR_METHOD] = "method",
	[HTTP_VAR_SCHEME] = "scheme",
	[HTTP_VAR_HOST] = "host",
	[HTTP_VAR_HOSTNAME] = "hostname",
	[HTTP_VAR_PORT] = "port",
	[HTTP_VAR_PATH] = "path",
	[HTTP_VAR_QUERY] = "query",
	[HTTP_VAR_URI] = "uri",
	[HTTP_VAR_URL] = "url",
	[HTTP_VAR_NODE] = "node",
	[HTTP_VAR_UUID] = "uuid",
	[HTTP_VAR_STATUS] = "status",
	[HTTP_VAR_HEADER] = "header",
	[HTTP_VAR_COOKIE] = "cookie",
	[HTTP_VAR_PARAMETER] = "query",
};

/* Ends *text before the first separator. Returns false if there is none. */
static bool cut(struct span *text, char separator, struct span *ret_after)
{
	const uint8_t *at = memchr(text->p, separator, text->n);

	if (!at)
		return false;
	*ret_after = span_of(at + 1, (size_t)(span_end(*text) - at) - 1);
	text->n = (size_t)(at - text->p);
	return true;
}

static bool parse_variable(struct span name, struct http_template_part *ret)
{
	struct span filter = {0};
	bool has_argument;

	if (cut(&name, '|', &filter)) {
		ret->urlencode = http_is(filter, "urlencode");
		ret->last = http_is(filter, "last");
		if (!ret->urlencode && !ret->last)
			return false;
	}
	has_argument = cut(&name, ':', &ret->text);
	if (has_argument && (ret->text.n == 0 || !http_is_all(ret->text, HTTP_BYTE_TOKEN)))
		return false;
	for (size_t i = HTTP_VAR_CLIENT_IP; i < sizeof(names) / sizeof(names[0]); i++) {
		if (has_argument == (i >= HTTP_VAR_HEADER) && http_is(name, names[i])) {
			ret->variable = (enum http_variable)i;
			return !ret->last || i == HTTP_VAR_HEADER;
		}
	}
	return false;
}

bool http_template_next(struct span *rest, struct http_template_part *ret)
{
	const uint8_t *brace = memchr(rest->p, '{', rest->n);
	struct span name = span_of(rest->p + 1, rest->n - 1), after;

	*ret = (struct http_template_part){.variable = HTTP_VAR_LITERAL};
	if (brace != rest->p) {
		ret->text = span_of(rest->p, brace ? (size_t)(brace - rest->p) : rest->n);
		after = span_of(span_end(ret->text), rest->n - ret->text.n);
	} else if (name.n > 0 && name.p[0] == '{') {
		ret->text = span_of(brace, 1);
		after = span_of(name.p + 1, name.n - 1);
	} else if (!cut(&name, '}', &after) || !parse_variable(name, ret)) {
		return false;
	}
	*rest = after;
	return true;
}

void http_urlencode(struct wire_writer *w, struct span text)
{
	uint8_t encoded[3];

	for (size_t i = 0; i < text.n; i++)
		wire_put_bytes(w, span_of(encoded, http_encode_byte(text.p[i], encoded)));
}

/* Returns the offset of the first byte from `at` on that is, or is not, in the set. */
static size_t skip(struct span url, size_t at, const char *set, bool while_in)
{
	while (at < url.n && (strchr(set, url.p[at]) != NULL) == while_in)
		at++;
	return at;
}

/* The offsets at which the parts of a URL end. All are 0 for a URL with only a path. */
struct url_parts {
	size_t scheme, slashes, authority;
};

/* Browsers ignore tabs, read '\' as '/', and accept any number of slashes before the host. */
static struct url_parts split_url(struct span url)
{
	size_t colon = skip(url, 0, ":/\\?#", false), at = skip(url, 0, " \t", true);
	struct url_parts parts = {.scheme = colon < url.n && url.p[colon] == ':' ? colon + 1 : 0};

	for (int i = 0; i < 2 && parts.scheme == 0; i++) {
		if (at == url.n || !strchr("/\\", url.p[at]))
			return parts;
		at = skip(url, at + 1, "\t", true);
	}
	parts.slashes = skip(url, parts.scheme > 0 ? parts.scheme : at, "/\\\t", true);
	parts.authority = skip(url, parts.slashes, "/\\?#", false);
	return parts;
}

size_t http_origin_length(struct span url)
{
	return split_url(url).authority;
}

/* Replaces n bytes at `at` with a slash. */
static void put_slash(struct wire_writer *w, size_t at, size_t n)
{
	size_t rest = wire_written(w) - at - n;

	if (n == 0)
		wire_put_u8(w, 0);
	if (w->failed)
		return;
	memmove(w->start + at + 1, w->start + at + n, rest);
	w->start[at] = '/';
	w->p = w->start + at + 1 + rest;
}

/* Tests whether the first n_fixed bytes of an authority ask for more: a label after "app-" or
 * "app.", a number after "app", or a port after "app:". */
static bool is_left_open(struct span authority, size_t n_fixed)
{
	uint8_t last = authority.p[n_fixed - 1];

	if (last == ':')
		return skip(authority, n_fixed, "0123456789", true) == authority.n;
	return last == '.' || last == '-' ||
	       (skip(authority, 0, ".:", false) > n_fixed &&
		       http_is_byte(authority.p[n_fixed], HTTP_BYTE_DIGIT));
}

void http_location_confine(struct wire_writer *w, size_t n_fixed, struct span own_host)
{
	struct span url = span_of(w->start, wire_written(w));
	struct url_parts parts = split_url(url);
	struct span host = span_of(url.p + parts.slashes, parts.authority - parts.slashes);
	struct span scheme = span_of(url.p, parts.slashes);

	if (parts.authority <= n_fixed ||
		((http_is(scheme, "http://") || http_is(scheme, "https://")) &&
			http_same(host, own_host)))
		return;
	if (n_fixed < parts.scheme || split_url(span_of(url.p, n_fixed)).slashes == 0)
		put_slash(w, 0, parts.scheme > 0 ? 0 : parts.slashes);
	else if (n_fixed > parts.slashes && !is_left_open(host, n_fixed - parts.slashes))
		put_slash(w, n_fixed, 0);
}
