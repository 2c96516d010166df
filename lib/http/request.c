#include "http/request.h"

#include "http/bytes.h"

enum { CONNECTION_BYTES_MAX = 1024 };

/* The state of validating one request. */
struct validation {
	const struct http_head *head;
	struct span bytes;
	struct http_request *r;
	const char *error;
	struct span host_field;
	uint16_t default_port; /* default for the scheme of an absolute target */
	size_t n_options, connection_bytes;
	bool has_host, has_coding, has_close, has_keep_alive, has_upgrade;
};

static unsigned refuse(struct validation *v, unsigned status, const char *why)
{
	v->error = why;
	return status;
}

/* --- the request line --- */

static enum http_method method_of(struct span text)
{
	static const char *const names[] = {
		[HTTP_GET] = "GET",
		[HTTP_HEAD] = "HEAD",
		[HTTP_POST] = "POST",
		[HTTP_PUT] = "PUT",
		[HTTP_DELETE] = "DELETE",
		[HTTP_OPTIONS] = "OPTIONS",
		[HTTP_TRACE] = "TRACE",
		[HTTP_CONNECT] = "CONNECT",
		[HTTP_QUERY] = "QUERY",
	};

	for (unsigned m = HTTP_GET; m < HTTP_OTHER_METHOD; m++)
		if (span_eq(text, span_str(names[m])))
			return (enum http_method)m;
	return HTTP_OTHER_METHOD;
}

bool http_method_is_safe(enum http_method method)
{
	return method == HTTP_GET || method == HTTP_HEAD || method == HTTP_OPTIONS ||
	       method == HTTP_TRACE || method == HTTP_QUERY;
}

bool http_method_is_idempotent(enum http_method method)
{
	return http_method_is_safe(method) || method == HTTP_PUT || method == HTTP_DELETE;
}

static struct span after(struct span s, size_t n)
{
	return span_of(s.p + n, s.n - n);
}

static void split_query(struct http_request *r, struct span path)
{
	const uint8_t *mark = memchr(path.p, '?', path.n);
	size_t n = mark ? (size_t)(mark - path.p) : path.n;

	r->path = span_of(path.p, n);
	r->query = after(path, n);
}

static size_t scheme_length(struct span target)
{
	static const char *const schemes[] = {"http://", "https://"};

	for (unsigned i = 0; i < 2; i++) {
		size_t n = strlen(schemes[i]);

		if (target.n > n && http_is(span_of(target.p, n), schemes[i]))
			return n;
	}
	return 0;
}

/* Parses an absolute-form target, which every server must accept (RFC 9112 3.2.2). */
static unsigned check_absolute(struct validation *v, struct span target)
{
	struct span rest = after(target, scheme_length(target));
	size_t n = 0;

	if (rest.n == target.n)
		return refuse(v, 400, "a target that is neither a path nor an http URI");
	while (n < rest.n && rest.p[n] != '/' && rest.p[n] != '?')
		n++;
	if (n == 0)
		return refuse(v, 400, "a target without a host");
	v->r->authority = span_of(rest.p, n);
	v->default_port = target.p[4] == ':' ? 80 : 443;
	rest = after(rest, n);
	if (rest.n > 0 && rest.p[0] == '/') {
		split_query(v->r, rest);
	} else {
		v->r->path = span_str("/");
		v->r->query = rest;
	}
	return 0;
}

static unsigned check_line(struct validation *v)
{
	struct http_request *r = v->r;
	struct span target = http_part(v->bytes, v->head->target);

	r->method_text = http_part(v->bytes, v->head->method);
	r->method = method_of(r->method_text);
	r->minor = v->head->minor;
	if (r->method == HTTP_CONNECT)
		return refuse(v, 501, "CONNECT is not supported");
	if (r->method == HTTP_TRACE)
		return refuse(v, 405, "TRACE is not allowed");
	if (target.p[0] == '/') {
		split_query(r, target);
		return 0;
	}
	if (target.n == 1 && target.p[0] == '*' && r->method == HTTP_OPTIONS) {
		r->path = target;
		r->query = after(target, 1);
		return 0;
	}
	return check_absolute(v, target);
}

/* --- headers --- */

static unsigned check_length(struct validation *v, struct span value)
{
	if (v->r->has_length)
		return refuse(v, 400, "more than one Content-Length");
	v->r->has_length = true;
	if (!http_number(value, &v->r->body.length))
		return refuse(v, 400, "Content-Length is not a number");
	if (v->r->body.length > 0)
		v->r->body.kind = HTTP_BODY_LENGTH;
	return 0;
}

static unsigned check_coding(struct validation *v, struct span value)
{
	if (v->has_coding)
		return refuse(v, 400, "more than one Transfer-Encoding");
	v->has_coding = true;
	if (!http_is(value, "chunked"))
		return refuse(v, 501, "a Transfer-Encoding other than \"chunked\"");
	if (v->head->minor == 0)
		return refuse(v, 400, "Transfer-Encoding in HTTP/1.0");
	v->r->body.kind = HTTP_BODY_CHUNKED;
	return 0;
}

static unsigned check_host(struct validation *v, struct span value)
{
	if (v->has_host)
		return refuse(v, 400, "more than one Host");
	v->has_host = true;
	v->host_field = value;
	return 0;
}

static unsigned check_expect(struct validation *v, struct span value)
{
	if (!http_is(value, "100-continue"))
		return refuse(v, 417, "an Expect other than \"100-continue\"");
	v->r->expects_continue = v->head->minor == 1;
	return 0;
}

/* Parses Connection. Its options are limited, because every header is compared with each. */
static unsigned check_connection(struct validation *v, struct span list)
{
	struct span word;

	v->connection_bytes += list.n;
	v->n_options++;
	for (size_t i = 0; i < list.n; i++)
		v->n_options += list.p[i] == ',';
	if (v->n_options > HTTP_CONNECTION_OPTIONS_MAX)
		return refuse(v, 400, "more than 16 Connection options");
	if (v->connection_bytes > CONNECTION_BYTES_MAX)
		return refuse(v, 400, "Connection options exceed 1024 bytes");
	while (http_next_word(&list, &word)) {
		v->has_close |= http_is(word, "close");
		v->has_keep_alive |= http_is(word, "keep-alive");
		v->has_upgrade |= http_is(word, "upgrade");
	}
	return 0;
}

static void note_te(struct validation *v, struct span list)
{
	struct span word;

	while (http_next_word(&list, &word))
		v->r->wants_trailers |= http_is(word, "trailers");
}

static unsigned check_field(struct validation *v, const struct http_field *f)
{
	struct span value = http_part(v->bytes, f->value);

	switch (f->id) {
	case HTTP_CONTENT_LENGTH:
		return check_length(v, value);
	case HTTP_TRANSFER_ENCODING:
		return check_coding(v, value);
	case HTTP_HOST:
		return check_host(v, value);
	case HTTP_EXPECT:
		return check_expect(v, value);
	case HTTP_CONNECTION:
		return check_connection(v, value);
	case HTTP_TE:
		note_te(v, value);
		return 0;
	case HTTP_UPGRADE:
		if (v->r->upgrade.n > 0)
			return refuse(v, 400, "more than one Upgrade");
		v->r->upgrade = value;
		return 0;
	default:
		return 0;
	}
}

static unsigned check_fields(struct validation *v)
{
	for (unsigned i = 0; i < v->head->n_fields; i++) {
		unsigned status = check_field(v, &v->head->fields[i]);

		if (status != 0)
			return status;
	}
	return 0;
}

/* --- checks across headers --- */

static unsigned check_authority(struct validation *v)
{
	struct http_request *r = v->r;

	if (!v->has_host && v->head->minor == 1)
		return refuse(v, 400, "no Host header");
	if (r->authority.n > 0 && v->has_host &&
		!http_authority_same(r->authority, v->host_field, v->default_port))
		return refuse(v, 400, "Host differs from the request target");
	if (r->authority.n == 0)
		r->authority = v->host_field;
	if (!v->has_host && r->authority.n == 0)
		return 0;
	return http_authority_parse(r->authority, &r->host)
		       ? 0
		       : refuse(v, 400, "Host is not a host name or address");
}

/*
 * Drops an Upgrade to HTTP or TLS, such as h2c. If the server accepted one, the client could tunnel
 * requests past the proxy's rules. Other protocols are left to the server.
 */
static void check_upgrade(struct validation *v)
{
	struct span list = v->r->upgrade, word;
	bool grantable = v->has_upgrade && v->head->minor == 1;

	while (http_next_word(&list, &word))
		if (http_is(word, "h2c") || http_is(word, "h2") ||
			(word.n >= 4 && http_is(span_of(word.p, 4), "TLS/")) ||
			(word.n >= 5 && http_is(span_of(word.p, 5), "HTTP/")))
			grantable = false;
	if (!grantable || !http_is_all(v->r->upgrade, HTTP_BYTE_TARGET | HTTP_BYTE_TEXT))
		v->r->upgrade = span_of(NULL, 0);
}

/* Finds the first valid Max-Forwards header (RFC 9110 7.6.2). */
static void find_max_forwards(struct validation *v)
{
	for (unsigned i = 0; i < v->head->n_fields && !v->r->max_forwards; i++) {
		const struct http_field *f = &v->head->fields[i];

		if (http_is(http_part(v->bytes, f->name), "max-forwards") &&
			http_number(http_part(v->bytes, f->value), &v->r->forwards_left))
			v->r->max_forwards = f;
	}
}

unsigned http_request_validate(const struct http_head *h, struct span bytes,
	struct http_request *ret, const char **ret_error)
{
	struct validation v = {.head = h, .bytes = bytes, .r = ret};
	unsigned status;

	*ret = (struct http_request){0};
	status = check_line(&v);
	if (status == 0)
		status = check_fields(&v);
	if (status == 0 && ret->has_length && v.has_coding)
		status = refuse(&v, 400, "both Content-Length and Transfer-Encoding");
	if (status == 0)
		status = check_authority(&v);
	if (status == 0 && ret->upgrade.n > 0)
		check_upgrade(&v);
	if (ret->method == HTTP_OPTIONS)
		find_max_forwards(&v);
	ret->keeps_alive = h->minor == 1 ? !v.has_close : v.has_keep_alive && !v.has_close;
	*ret_error = v.error;
	return status;
}
