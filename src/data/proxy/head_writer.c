#include "data/proxy/head_writer.h"

#include "base/bug.h"
#include "base/wire.h"
#include "data/http/account.h"
#include "data/http/alt_svc.h"
#include "data/http/folder.h"
#include "data/http/hop.h"
#include "data/http/misdirected.h"
#include "data/http/origin.h"
#include "data/http/respond.h"
#include "data/proxy/context.h"
#include "data/proxy/pool.h"
#include "data/proxy/sticky.h"
#include "http/bytes.h"
#include "proxyproto/proxyproto.h"
#include "runtime/match.h"

#include <sys/param.h>

enum {
	ADDED_ROOM = 2048, /* bytes for our own headers, excluding values copied from the client */
	ADDED_FIELDS = 10, /* most headers added to a response, excluding the route's edits */
	/* The estimates of a head's size count a replaced value twice, so they can exceed any buffer. */
	ROOM_MAX = BUFFERS_LARGEST - 1024,
};

static inline __attribute__((always_inline)) void put_field(
	struct wire_writer *w, const char *name, struct span value)
{
	wire_put_text(w, name);
	wire_put_text(w, ": ");
	wire_put_bytes(w, value);
	wire_put_text(w, "\r\n");
}

/* Copies a header that needs no repair. Most already have the form "name: value" and take one copy. */
static inline __attribute__((always_inline)) void put_unchanged(
	struct wire_writer *w, struct span bytes, const struct http_field *field)
{
	struct span name = http_part(bytes, field->name), value = http_part(bytes, field->value);

	if (value.p == span_end(name) + 2 && value.p[-1] == ' ') {
		wire_put_bytes(w, span_of(name.p, name.n + 2 + value.n));
	} else {
		wire_put_bytes(w, name);
		wire_put_text(w, ": ");
		wire_put_bytes(w, value);
	}
	wire_put_text(w, "\r\n");
}

enum { NUMBER_MAX = 20 };

/* Formats a number at the end of `buf`. snprintf() would cost about 5% of a request's CPU time. */
static struct span number_text(uint64_t n, char buf[NUMBER_MAX])
{
	size_t at = NUMBER_MAX;

	do
		buf[--at] = (char)('0' + n % 10);
	while ((n /= 10) > 0);
	return span_of(buf + at, NUMBER_MAX - at);
}

static void put_length(struct wire_writer *w, uint64_t length)
{
	char buf[NUMBER_MAX];

	put_field(w, "Content-Length", number_text(length, buf));
}

/* Writes the Via header, with the version of the received message (RFC 9110 7.6.3). */
static void put_via(struct wire_writer *w, unsigned major, unsigned minor)
{
	if (major > 1)
		wire_put_text(w, major == 2 ? "Via: 2 aegislb\r\n" : "Via: 3 aegislb\r\n");
	else
		wire_put_text(w, minor == 0 ? "Via: 1.0 aegislb\r\n" : "Via: 1.1 aegislb\r\n");
}

static unsigned client_major(const struct http_exchange *x)
{
	if (x->conn->hop)
		return x->conn->hop->header.major;
	if (x->protocol->is_http1)
		return 1;
	return http_conn_is_http3(x->conn) ? 3 : 2;
}

/* Bounds the size of a rewritten head, in which each line may gain a space and a CR. */
static size_t rewritten_size(const struct http_head *h)
{
	return h->len + 2 * (size_t)h->n_fields + ADDED_ROOM;
}

/* --- hop-by-hop headers --- */

/* The headers that Connection names. Known headers have their own rules, so that a client cannot
 * have them dropped. */
struct hop_by_hop {
	struct span names[HTTP_CONNECTION_OPTIONS_MAX];
	size_t n;
};

static void find_hop_by_hop(const struct http_head *h, struct span bytes, struct hop_by_hop *ret)
{
	ret->n = 0;
	for (unsigned i = 0; i < h->n_fields; i++) {
		struct span list;

		if (h->fields[i].id != HTTP_CONNECTION)
			continue;
		list = http_part(bytes, h->fields[i].value);
		while (ret->n < HTTP_CONNECTION_OPTIONS_MAX &&
			http_next_word(&list, &ret->names[ret->n]))
			ret->n++;
	}
}

static inline bool is_hop_by_hop(const struct hop_by_hop *hop, struct span name)
{
	for (size_t i = 0; i < hop->n; i++)
		if (http_same(hop->names[i], name))
			return true;
	return false;
}

/* --- forwarding headers --- */

/* The state for writing one request head. */
struct request_writer {
	struct http_exchange *x;
	struct span bytes;
	bool trusted;	  /* the peer is a trusted proxy: keep its forwarding headers */
	bool passes;	  /* pass_forwarded: the received forwarding headers stay as they are */
	uint32_t omitted; /* see config_listener.omitted_headers */
	struct wire_writer w;
};

/* Returns the first value of a header, or an empty span if it is missing or the peer is not trusted. */
static struct span trusted_value(const struct request_writer *f, enum http_field_id id)
{
	const struct http_head *h = &f->x->head;

	for (unsigned i = 0; f->trusted && i < h->n_fields; i++)
		if (h->fields[i].id == id)
			return http_part(f->bytes, h->fields[i].value);
	return span_of(NULL, 0);
}

/* Starts a list header with the values from a trusted proxy, each followed by a comma. The caller
 * appends this node's value. */
static void begin_list(struct request_writer *f, const char *name, enum http_field_id id)
{
	const struct http_head *h = &f->x->head;

	wire_put_text(&f->w, name);
	wire_put_text(&f->w, ": ");
	for (unsigned i = 0; f->trusted && i < h->n_fields; i++) {
		struct span value = http_part(f->bytes, h->fields[i].value);

		if (h->fields[i].id != id || value.n == 0)
			continue;
		wire_put_bytes(&f->w, value);
		wire_put_text(&f->w, ", ");
	}
}

static bool is_changed(const struct request_writer *f, struct span name)
{
	return f->x->request_edits.records &&
	       http_edits_has(&f->x->request_edits, HTTP_EDIT_REMOVE, name);
}

/* Returns the forwarding headers to omit. An authentication service always gets the client, scheme and
 * host, because it decides by them. */
static uint32_t omitted_headers(const struct http_exchange *x)
{
	const uint32_t for_auth = 1u << HTTP_X_FORWARDED_FOR | 1u << HTTP_X_FORWARDED_PROTO |
				  1u << HTTP_X_FORWARDED_HOST;

	return http_exchange_listener(x)->omitted_headers & ~(x->is_auth_request ? for_auth : 0);
}

/* Tests whether a forwarding header is chosen by the listener and not removed by middleware. */
static bool sends(const struct request_writer *f, const char *name, enum http_field_id id)
{
	return !(f->omitted & 1u << id) && !is_changed(f, span_str(name));
}

/* Tests for any X-Forwarded-* header, such as -Prefix or -Ssl. Servers trust these to come from a
 * proxy. */
static bool is_x_forwarded(struct span name)
{
	const struct span start = span_str("x-forwarded-");

	return name.n > start.n && http_lower(name.p[0]) == 'x' &&
	       http_field_same(span_of(name.p, start.n), start);
}

bool head_writer_keeps_trailer(const struct http_exchange *x, struct span name)
{
	if (is_x_forwarded(name) && !http_origin_is_trusted(x))
		return false;
	return !http_edits_has(&x->request_edits, HTTP_EDIT_REMOVE | HTTP_EDIT_DROP, name);
}

static inline __attribute__((always_inline)) void put_trusted_or(
	struct request_writer *f, const char *name, enum http_field_id id, struct span ours)
{
	struct span value = trusted_value(f, id);

	if (value.n + ours.n == 0 || !sends(f, name, id))
		return;
	put_field(&f->w, name, value.n > 0 ? value : ours);
}

static struct span client_text(struct http_conn *c)
{
	if (!c->client_text[0])
		addr_format_ip(&c->client, c->client_text);
	return span_str(c->client_text);
}

/* Writes the Forwarded header. Quotes a value only if it is not a token, as with a port or an IPv6
 * address (RFC 7239 4), because some servers do not remove the quotes. */
static void put_forwarded(
	struct request_writer *f, struct span client, const struct http_origin *origin)
{
	bool quoted = f->x->conn->client.family != AF_INET;

	begin_list(f, "Forwarded", HTTP_FORWARDED);
	wire_put_text(&f->w, quoted ? "for=\"[" : "for=");
	wire_put_bytes(&f->w, client);
	wire_put_text(&f->w, quoted ? "]\"" : "");
	if (origin->authority.n > 0) {
		const char *quote = http_is_all(origin->authority, HTTP_BYTE_TOKEN) ? "" : "\"";

		wire_put_text(&f->w, ";host=");
		wire_put_text(&f->w, quote);
		wire_put_bytes(&f->w, origin->authority);
		wire_put_text(&f->w, quote);
	}
	wire_put_text(&f->w, ";proto=");
	wire_put_text(&f->w, origin->is_https ? "https" : "http");
	wire_put_text(&f->w, "\r\n");
}

static void put_request_id(struct request_writer *f)
{
	struct prng *prng = &f->x->conn->loop->prng;
	uint64_t a = prng_next(prng), b = prng_next(prng);
	const uint64_t bits[] = {a, a >> 4, b, b >> 4};
	uint8_t id[sizeof(bits)];

	memcpy(id, bits, sizeof(id));
	for (size_t i = 0; i < sizeof(id); i++) { /* without a table, so that it is vectorized */
		uint8_t digit = id[i] & 15;

		id[i] = (uint8_t)(digit + (digit < 10 ? '0' : 'a' - 10));
	}
	put_trusted_or(f, "X-Request-Id", HTTP_X_REQUEST_ID, span_of(id, sizeof(id)));
}

/* Writes X-Real-IP. With client_address, only that header is trusted, because the proxy may pass on a
 * forged X-Real-IP. */
static void put_real_ip(struct request_writer *f, struct span peer)
{
	char text[ADDR_TEXT_MAX];

	if (!http_exchange_listener(f->x)->client_address_header)
		put_trusted_or(f, "X-Real-IP", HTTP_X_REAL_IP, peer);
	else if (sends(f, "X-Real-IP", HTTP_X_REAL_IP))
		put_field(&f->w, "X-Real-IP", span_str(addr_format_ip(&f->x->client, text)));
}

static void put_client_uncached(struct request_writer *f)
{
	struct span client = client_text(f->x->conn);
	struct http_origin origin = http_origin_of(f->x, f->bytes);
	char port[NUMBER_MAX];

	if (sends(f, "X-Forwarded-For", HTTP_X_FORWARDED_FOR)) {
		begin_list(f, "X-Forwarded-For", HTTP_X_FORWARDED_FOR);
		wire_put_bytes(&f->w, client);
		wire_put_text(&f->w, "\r\n");
	}
	put_trusted_or(f, "X-Forwarded-Proto", HTTP_X_FORWARDED_PROTO,
		span_str(origin.is_https ? "https" : "http"));
	put_trusted_or(f, "X-Forwarded-Host", HTTP_X_FORWARDED_HOST, origin.authority);
	put_trusted_or(
		f, "X-Forwarded-Port", HTTP_X_FORWARDED_PORT, number_text(origin.url_port, port));
	put_real_ip(f, client);
	if (sends(f, "Forwarded", HTTP_FORWARDED))
		put_forwarded(f, client, &origin);
}

/* Writes the forwarding headers. Without a trusted proxy or route edits they are the same for every
 * request of a connection to one host, so they are cached. Copying them is ten times faster. */
static void put_client(struct request_writer *f)
{
	struct http_forwarded_cache *kept = &f->x->conn->forwarded;
	struct span host = f->x->request.authority, lines;
	uint8_t *start = f->w.p;
	struct wire_writer w;

	if (f->trusted || f->passes || f->x->request_edits.removes_forwarding) {
		put_client_uncached(f);
		return;
	}
	if (kept->n_lines > 0 && kept->omitted == f->omitted &&
		span_eq(host, span_of(kept->text, kept->n_host))) {
		wire_put_bytes(&f->w, span_of(kept->text + kept->n_host, kept->n_lines));
		return;
	}
	put_client_uncached(f);
	lines = span_of(start, (size_t)(f->w.p - start));
	w = wire_write(kept->text, sizeof(kept->text));
	wire_put_bytes(&w, host);
	wire_put_bytes(&w, lines);
	kept->omitted = f->omitted;
	kept->n_host = (uint16_t)host.n;
	kept->n_lines = f->w.failed || w.failed ? 0 : (uint16_t)lines.n;
}

/* --- requests --- */

static bool forwards_request_header(const struct request_writer *f, const struct hop_by_hop *hop,
	const struct http_field *field, bool rewritten)
{
	struct span name = http_part(f->bytes, field->name);

	switch ((enum http_field_id)field->id) {
	case HTTP_OTHER:
		return !http_field_is_disguised(name) &&
		       (f->trusted || f->passes || !is_x_forwarded(name)) &&
		       (rewritten || !is_hop_by_hop(hop, name));
	case HTTP_CONNECTION:
	case HTTP_CONTENT_LENGTH:
	case HTTP_EXPECT:
	case HTTP_HOST:
	case HTTP_HTTP2_SETTINGS:
	case HTTP_KEEP_ALIVE:
	case HTTP_PROXY_CONNECTION:
	case HTTP_TE:
	case HTTP_TRANSFER_ENCODING:
	case HTTP_UPGRADE:
		return false;
	case HTTP_X_FORWARDED_FOR:
		return f->passes;
	case HTTP_FORWARDED:
	case HTTP_X_FORWARDED_HOST:
	case HTTP_X_FORWARDED_PORT:
	case HTTP_X_FORWARDED_PROTO:
	case HTTP_X_REAL_IP:
	case HTTP_X_REQUEST_ID:
		return f->passes && (f->omitted & 1u << field->id);
	default:
		return true;
	}
}

static void put_request_field(
	struct request_writer *f, const struct hop_by_hop *hop, const struct http_field *field)
{
	const struct http_request *r = &f->x->request;
	const struct http_edits *edits = &f->x->request_edits;
	struct http_edited_line line = {.name = http_part(f->bytes, field->name)};
	uint8_t *start = f->w.p;
	char number[NUMBER_MAX];

	if ((http_edits_may_apply(edits, line.name) && !http_edits_apply(edits, field, &line)) ||
		!forwards_request_header(f, hop, field, line.rewritten))
		return;
	if (line.rewritten || line.replaced || field == r->max_forwards) {
		wire_put_bytes(&f->w, line.name);
		wire_put_text(&f->w, ": ");
		wire_put_bytes(&f->w, line.prefix);
		if (!line.replaced)
			wire_put_bytes(&f->w, field == r->max_forwards
						      ? number_text(r->forwards_left - 1, number)
						      : http_part(f->bytes, field->value));
		wire_put_text(&f->w, "\r\n");
	} else {
		put_unchanged(&f->w, f->bytes, field);
	}
	if (!line.rewritten && !f->x->protocol->is_http1 && !f->w.failed)
		http_field_capitalize(start, line.name.n);
}

static inline __attribute__((always_inline)) void put_request_framing(
	struct request_writer *f, const struct http_request *r)
{
	if (r->body.kind == HTTP_BODY_CHUNKED || r->body.kind == HTTP_BODY_CLOSE)
		wire_put_text(&f->w, "Transfer-Encoding: chunked\r\n");
	else if (r->has_length)
		put_length(&f->w, r->body.length);
	if (f->x->has_expect)
		wire_put_text(&f->w, "Expect: 100-continue\r\n");
	if (r->upgrade.n > 0 || r->wants_trailers)
		put_field(&f->w, "Connection",
			span_str(r->upgrade.n == 0    ? "TE"
				 : !r->wants_trailers ? "Upgrade"
						      : "Upgrade, TE"));
	if (r->upgrade.n > 0)
		put_field(&f->w, "Upgrade", r->upgrade);
	if (r->wants_trailers)
		wire_put_text(&f->w, "TE: trailers\r\n");
}

static void put_request(struct request_writer *f)
{
	const struct http_request *r = &f->x->request;
	const struct http_head *h = &f->x->head;
	struct span host = f->x->server_host.n > 0 ? f->x->server_host : r->authority;
	char local[ADDR_TEXT_MAX];
	const uint8_t *id_from;
	struct hop_by_hop hop;

	find_hop_by_hop(h, f->bytes, &hop);
	wire_put_bytes(&f->w, r->method_text);
	wire_put_text(&f->w, " ");
	wire_put_bytes(
		&f->w, span_of(r->path.p + f->x->extra_slashes, r->path.n - f->x->extra_slashes));
	wire_put_bytes(&f->w, r->query);
	wire_put_text(&f->w, " HTTP/1.1\r\n");
	put_field(&f->w, "Host", host.n > 0 ? host : http_origin_default_host(f->x->conn, local));
	for (unsigned i = 0; i < h->n_fields; i++)
		put_request_field(f, &hop, &h->fields[i]);
	if (http_exchange_listener(f->x)->via && !is_changed(f, span_str("Via")))
		put_via(&f->w, client_major(f->x),
			f->x->conn->hop ? f->x->conn->hop->header.minor : r->minor);
	put_client(f);
	/* The ID is ours, a trusted proxy's or a middleware's, unless the client's own header has passed above. */
	id_from = f->omitted & 1u << HTTP_X_REQUEST_ID ? f->w.start : f->w.p;
	put_request_id(f);
	http_edits_write(&f->x->request_edits, HTTP_EDIT_ADD | HTTP_EDIT_REQUIRE, &f->w);
	if (f->x->conn->loop->logs_access)
		http_account_request_id(f->x, span_of(id_from, (size_t)(f->w.p - id_from)));
	put_request_framing(f, r);
	wire_put_text(&f->w, "\r\n");
}

static void put_folder_request(struct request_writer *f)
{
	const struct http_head *h = &f->x->head;
	struct span host = f->x->request.authority;
	struct hop_by_hop hop;

	find_hop_by_hop(h, f->bytes, &hop);
	wire_put_bytes(&f->w, f->x->request.method_text);
	wire_put_text(&f->w, " ");
	http_folder_put_start(f->x, f->bytes, &f->w);
	/* The helper ignores the value, but `diagnose` shows it. */
	put_field(&f->w, "Host", host.n > 0 ? host : span_str("localhost"));
	for (unsigned i = 0; i < h->n_fields; i++)
		if (http_folder_needs_header(http_part(f->bytes, h->fields[i].name)))
			put_request_field(f, &hop, &h->fields[i]);
	http_edits_write_if(&f->x->request_edits, HTTP_EDIT_ADD | HTTP_EDIT_REQUIRE,
		http_folder_needs_header, &f->w);
	put_request_framing(f, &f->x->request);
	wire_put_text(&f->w, "\r\n");
}

bool head_writer_put_request(struct http_exchange *x, struct span bytes)
{
	bool passes = http_exchange_listener(x)->pass_forwarded && !x->is_auth_request;
	struct request_writer f = {
		.x = x,
		.bytes = bytes,
		.passes = passes,
		.trusted = !passes && http_origin_is_trusted(x),
		.omitted = omitted_headers(x),
	};
	/* The authority is repeated in two more fields. */
	size_t room = rewritten_size(&x->head) + 2 * x->request.authority.n +
		      x->request_edits.added_bytes;
	bool is_for_folder = assignment_has_backend(&x->assigned) && proxy_backend(x)->files;

	if (is_for_folder)
		room += http_folder_start_room(x);
	if (!http_buffer_reserve(
		    &x->conn->loop->buffers, &x->proxy->to_server, MIN(room, ROOM_MAX)))
		return false;
	f.w = wire_write(x->proxy->to_server->bytes + x->proxy->to_server->end,
		http_buffer_room(x->proxy->to_server));
	if (is_for_folder)
		put_folder_request(&f);
	else
		put_request(&f);
	x->request_edits.is_too_large = f.w.failed;
	if (f.w.failed)
		return false;
	x->proxy->to_server->end += (uint32_t)wire_written(&f.w);
	return true;
}

struct span head_writer_sent(const struct http_exchange *x)
{
	struct span sent =
		x->proxy->replayable ? http_buffer_held(x->proxy->to_server) : span_of(NULL, 0);
	struct proxyproto header;

	if (sent.n > 0 && x->proxy->has_proxy_header &&
		proxyproto_parse(sent, &header) == PROXYPROTO_DONE)
		return span_of(sent.p + header.consumed, sent.n - header.consumed);
	return sent;
}

/* put_request() writes Host as the second line. */
struct span head_writer_host(const struct http_exchange *x)
{
	struct span head = head_writer_sent(x);
	const uint8_t *start = head.p ? memchr(head.p, '\n', head.n) : NULL, *end;

	BUG_ON(!start);
	start += strlen("\nHost: ");
	end = memchr(start, '\r', (size_t)(span_end(head) - start));
	BUG_ON(!end);
	return span_of(start, (size_t)(end - start));
}

static bool is_for_member(
	const struct hop_by_hop *hop, const struct http_field *field, struct span name)
{
	switch ((enum http_field_id)field->id) {
	case HTTP_OTHER:
		return !is_hop_by_hop(hop, name);
	case HTTP_CONTENT_LENGTH:
	case HTTP_EXPECT:
	case HTTP_HOST:
	case HTTP_HTTP2_SETTINGS:
	case HTTP_TE:
		return false;
	default:
		return !http_field_is_of_connection((enum http_field_id)field->id);
	}
}

static void put_as_received(struct request_writer *f, const struct match_input *in)
{
	const struct http_request *r = in->request;
	char local[ADDR_TEXT_MAX];
	struct hop_by_hop hop;

	find_hop_by_hop(in->head, in->bytes, &hop);
	wire_put_bytes(&f->w, r->method_text);
	wire_put_text(&f->w, " ");
	wire_put_bytes(&f->w, r->path);
	wire_put_bytes(&f->w, r->query);
	wire_put_text(&f->w, " HTTP/1.1\r\n");
	put_field(&f->w, "Host",
		r->authority.n > 0 ? r->authority : http_origin_default_host(f->x->conn, local));
	for (const struct http_field *field = in->head->fields;
		field < in->head->fields + in->head->n_fields; field++) {
		uint8_t *start = f->w.p;

		if (!is_for_member(&hop, field, http_part(in->bytes, field->name)))
			continue;
		put_unchanged(&f->w, in->bytes, field);
		if (!f->x->protocol->is_http1 && !f->w.failed)
			http_field_capitalize(start, field->name.n);
	}
	put_request_framing(f, r);
	wire_put_text(&f->w, "\r\n");
}

bool head_writer_put_as_received(
	struct http_exchange *x, const struct match_input *in, struct span header)
{
	struct request_writer f = {.x = x};
	struct http_buffer *to;

	if (!http_buffer_reserve(&x->conn->loop->buffers, &x->proxy->to_server,
		    header.n + rewritten_size(in->head)))
		return false;
	to = x->proxy->to_server;
	f.w = wire_write(to->bytes + to->end, http_buffer_room(to));
	wire_put_bytes(&f.w, header);
	put_as_received(&f, in);
	to->end += (uint32_t)wire_written(&f.w);
	return !f.w.failed;
}

/* --- responses --- */

/* Tests whether the site or the listener sets HSTS. That header then replaces the server's, since TLS
 * ends here. */
static bool has_hsts(const struct http_exchange *x)
{
	return !x->proxy->is_hop && http_hsts(x);
}

static bool forwards_response_header(const struct http_exchange *x, const struct hop_by_hop *hop,
	struct span bytes, const struct http_field *field)
{
	struct span name = http_part(bytes, field->name);

	if (x->asks_tunnel && http_is(name, "sec-websocket-accept"))
		return false;
	switch ((enum http_field_id)field->id) {
	case HTTP_OTHER:
		return !is_hop_by_hop(hop, name);
	case HTTP_STRICT_TRANSPORT_SECURITY:
		return !has_hsts(x);
	case HTTP_CONNECTION:
	case HTTP_CONTENT_LENGTH:
	case HTTP_KEEP_ALIVE:
	case HTTP_PROXY_CONNECTION:
	case HTTP_TRANSFER_ENCODING:
	case HTTP_UPGRADE:
		return false;
	default:
		return true;
	}
}

/* Writes a value with each fold or control byte, and the blanks after it, replaced by one space. */
static void put_unfolded(struct wire_writer *w, struct span value)
{
	bool in_gap = false;

	for (size_t i = 0; i < value.n; i++) {
		if (!http_is_byte(value.p[i], HTTP_BYTE_TEXT) ||
			(in_gap && http_is_blank(value.p[i]))) {
			in_gap = true;
			continue;
		}
		if (in_gap)
			wire_put_text(w, " ");
		in_gap = false;
		wire_put_bytes(w, span_of(value.p + i, 1));
	}
}

static void put_reply_framing(
	struct wire_writer *w, struct http_exchange *x, const struct http_response *response)
{
	const struct http_reply *r = response->upstream;

	/* Forward Upgrade only with 101, and with 426, where it names the required protocol (RFC 9110
	 * 15.5.22). With any other status it offers an upgrade that this proxy cannot perform. */
	if (r->status == 101 || (r->status == 426 && r->upgrade.n > 0)) {
		wire_put_text(w, "Connection: Upgrade\r\nUpgrade: ");
		put_unfolded(w, r->upgrade);
		wire_put_text(w, "\r\n");
	}
	if (r->status < 200)
		return;
	if (x->body_filter ? x->protocol->is_http1 : x->response_body.chunks)
		wire_put_text(w, "Transfer-Encoding: chunked\r\n");
	else if (!x->body_filter && r->has_length && r->status != 204 && !response->omits_length)
		put_length(w, r->length);
	if (!x->protocol->is_http1)
		return;
	if (x->closes)
		wire_put_text(w, "Connection: close\r\n");
	else if (x->request.minor == 0)
		wire_put_text(w, "Connection: keep-alive\r\n");
}

static void put_reply_field(struct wire_writer *w, const struct http_exchange *x,
	const struct http_response *response, const struct http_field *field)
{
	struct http_edited_line line = {.name = http_part(response->head, field->name)};
	struct span value = http_part(response->head, field->value);

	if (http_edits_may_apply(&response->edits, line.name) &&
		!http_edits_apply(&response->edits, field, &line))
		return;
	if (!line.rewritten && !line.replaced && !x->head.is_irregular) {
		put_unchanged(w, response->head, field);
		return;
	}
	wire_put_bytes(w, line.name);
	wire_put_text(w, ": ");
	if (line.replaced)
		value = line.prefix;
	else
		wire_put_bytes(w, line.prefix);
	if (x->head.is_irregular)
		put_unfolded(w, value);
	else
		wire_put_bytes(w, value);
	wire_put_text(w, "\r\n");
}

static void put_reply(
	struct wire_writer *w, struct http_exchange *x, const struct http_response *response)
{
	const struct http_reply *r = response->upstream;
	const struct http_edits *edits = &response->edits;
	struct span bytes = response->head;
	const struct http_head *h = &x->head;
	bool final = r->status >= 200 || (r->status == 101 && x->asks_tunnel);
	char status[NUMBER_MAX];
	struct hop_by_hop hop;

	find_hop_by_hop(h, bytes, &hop);
	wire_put_text(w, "HTTP/1.1 ");
	wire_put_bytes(w, number_text(r->status, status));
	wire_put_text(w, " ");
	wire_put_bytes(w, http_part(bytes, h->reason));
	wire_put_text(w, "\r\n");
	for (unsigned i = 0; i < h->n_fields; i++)
		if (forwards_response_header(x, &hop, bytes, &h->fields[i]))
			put_reply_field(w, x, response, &h->fields[i]);
	if (!x->proxy->is_hop && http_exchange_listener(x)->via &&
		!http_edits_has(edits, HTTP_EDIT_REMOVE, span_str("Via")))
		put_via(w, x->proxy->upstream->is_stream ? 2 : 1, h->minor);
	http_edits_write(edits, HTTP_EDIT_REQUIRE, w);
	if (!r->has_date && final && !http_edits_has(edits, HTTP_EDIT_ADD, span_str("Date")) &&
		!http_edits_has(edits, HTTP_EDIT_REMOVE, span_str("Date")))
		put_field(w, "Date", span_str(http_date(x->conn->http)));
	if (final && !x->proxy->is_hop) { /* the serving member has added these */
		http_put_hsts(w, x, edits);
		http_put_alt_svc(w, x, edits);
	}
	if (!http_reply_is_interim(r) && !x->proxy->is_hop) { /* 101 too */
		http_edits_write(edits, HTTP_EDIT_ADD, w);
		http_sticky_put(w, x);
	}
	put_reply_framing(w, x, response);
	wire_put_text(w, "\r\n");
}

bool head_writer_response_fits(const struct http_exchange *x, const struct http_response *response)
{
	unsigned added = ADDED_FIELDS + http_exchange_listener(x)->quic; /* Alt-Svc */

	if (response->edits.is_too_large)
		return false;
	return x->protocol->is_http1 ||
	       (x->head.n_fields + response->edits.added_headers + added <= HTTP_FIELDS_MAX &&
		       rewritten_size(&x->head) + response->edits.added_bytes <= HTTP_HEAD_MAX);
}

bool head_writer_put_response(struct http_exchange *x, const struct http_response *response)
{
	struct wire_writer w;
	size_t room = MIN(rewritten_size(&x->head) + response->edits.added_bytes, ROOM_MAX);

	if (response->edits.failed || !http_buffer_reserve(&x->conn->loop->buffers, &x->out, room))
		return false;
	x->closes |= x->conn->loop->draining;
	if (x->retires_on_failure)
		http_retire_if_failed(x, response->status);
	w = wire_write(x->out->bytes + x->out->end, http_buffer_room(x->out));
	put_reply(&w, x, response);
	if (w.failed)
		return false;
	x->out->end += (uint32_t)wire_written(&w);
	return true;
}
