#include "data/stream/inspect.h"

#include "data/io/proxy_header.h"
#include "data/stream/streams.h"
#include "net/stream.h"
#include "runtime/access_record.h"
#include "runtime/route.h"

#include <errno.h>
#include <sys/param.h>

/* Size of the first read. Nearly every ClientHello fits, even with post-quantum key shares. */
enum { FIRST_READ = 3000 };

static enum inspect_result refuse(struct inspect_refusal *ret, enum end_reason reason, int alert)
{
	*ret = (struct inspect_refusal){reason, alert};
	return INSPECT_REFUSED;
}

static bool reserve_hello(struct conn *c, size_t want)
{
	return hello_reserve(&c->streams->loop->buffers, &c->hello, want);
}

/* Handles a read that would block. Frees the buffer if the client has sent nothing yet. */
static enum inspect_result nothing_yet(struct conn *c)
{
	c->side[CLIENT].readable = false;
	if (c->hello && c->hello->len == 0 && !c->hello->has_local && !c->hello->negotiates)
		hello_drop(&c->streams->loop->buffers, &c->hello);
	return INSPECT_MORE;
}

static enum inspect_result read_some(struct conn *c, struct inspect_refusal *ret)
{
	struct side *client = &c->side[CLIENT];
	size_t room;
	ssize_t n;

	if (!c->hello && !reserve_hello(c, FIRST_READ))
		return refuse(ret, END_NO_MEMORY, -1);
	room = hello_room(c->hello);
	n = stream_recv(conn_fd(c, CLIENT), hello_bytes(c->hello) + c->hello->len, room);
	if (n == -EAGAIN)
		return nothing_yet(c);
	if (n <= 0)
		return refuse(ret, END_HELLO_CLOSED, -1);
	if ((size_t)n < room && !client->ended)
		client->readable = false;
	c->hello->len += (uint32_t)n;
	return INSPECT_DONE;
}

/* Grows or shrinks the buffer to the `need` bytes that the parser waits for. */
static enum inspect_result wait_for(struct conn *c, size_t need, struct inspect_refusal *ret)
{
	if (need <= c->hello->len)
		need = c->hello->len + 1;
	return reserve_hello(c, need) ? INSPECT_MORE : refuse(ret, END_NO_MEMORY, -1);
}

/* --- the PROXY header --- */

/* Takes the client's address from the PROXY header, and applies bans and limits to it. A header without
 * a client is usually the proxy's health check, so only the allow and deny lists apply, to the proxy's
 * address. */
static enum inspect_result apply_proxy_header(
	struct conn *c, const struct proxyproto *header, struct inspect_refusal *ret)
{
	enum end_reason refused;

	hello_cut(c->hello, header->consumed);
	c->wants_proxy = false;
	if (!proxy_header_has_client(header))
		return listener_allows(c->streams->loop, c->listener, &c->client)
			       ? INSPECT_DONE
			       : refuse(ret, END_SOURCE_REFUSED, -1);
	c->client = proxy_header_addr(&header->source);
	c->hello->local = proxy_header_addr(&header->destination);
	c->hello->has_local = true;
	c->hello->sni_only = header->sni_only;
	congestion_expect(&c->mirror.congestion, conn_fd(c, CLIENT), header->mirror_round_trip_us);
	refused = admission_enter(c->streams->loop, c->listener, &c->client, &c->source);
	return refused == END_NONE ? INSPECT_DONE : refuse(ret, refused, -1);
}

static bool is_trusted(struct conn *c, const struct proxyproto *header)
{
	return proxy_header_is_trusted(loop_snapshot(c->streams->loop), conn_config(c),
		conn_fd(c, CLIENT), &c->client, span_of(hello_bytes(c->hello), header->consumed));
}

/* Tests whether a complete header waits for PROXY_HEADER_HOLD_MS to pass. */
static bool is_held(struct conn *c, struct proxyproto *ret)
{
	return c->wants_proxy && c->hello &&
	       proxyproto_parse(span_of(hello_bytes(c->hello), c->hello->len), ret) ==
		       PROXYPROTO_DONE;
}

/* A member that is not a balancer may connect as an ordinary client. */
static enum inspect_result go_without_header(struct conn *c, struct inspect_refusal *ret)
{
	struct loop *loop = c->streams->loop;
	enum end_reason refused;

	if (snapshot_proxy_source(loop_snapshot(loop), conn_config(c), &c->client) >=
		PROXY_SOURCE_BALANCER)
		return refuse(ret, END_PROXY_MISSING, -1);
	c->wants_proxy = false;
	refused = admission_enter(loop, c->listener, &c->client, &c->source);
	return refused == END_NONE ? INSPECT_DONE : refuse(ret, refused, -1);
}

static enum inspect_result inspect_proxy(struct conn *c, struct inspect_refusal *ret)
{
	struct proxyproto header;

	switch (proxyproto_parse(span_of(hello_bytes(c->hello), c->hello->len), &header)) {
	case PROXYPROTO_DONE:
		return is_trusted(c, &header) ? apply_proxy_header(c, &header, ret) : INSPECT_HOLD;
	case PROXYPROTO_MORE:
		return wait_for(c, header.need, ret);
	case PROXYPROTO_NONE:
		return go_without_header(c, ret);
	case PROXYPROTO_MALFORMED:
		break;
	}
	return refuse(ret, END_PROXY_MALFORMED, -1);
}

/* --- other protocols --- */

static bool is_plain_tcp(const struct conn *c)
{
	const struct config_listener *l = conn_config(c);

	return l->mode == MODE_TCP && !l->tls;
}

static enum inspect_result accept_opaque(struct conn *c)
{
	c->opaque = true;
	c->side[CLIENT].ready_us = conn_age_us(c);
	return INSPECT_DONE;
}

/* Reads available bytes of a plain TCP client, without waiting, because the server may speak first.
 * Those bytes can then share a packet with the final ACK of the server's TCP handshake. */
static enum inspect_result inspect_plain(struct conn *c, struct inspect_refusal *ret)
{
	ssize_t n;

	if (!reserve_hello(c, FIRST_READ))
		return refuse(ret, END_NO_MEMORY, -1);
	n = stream_recv(conn_fd(c, CLIENT), hello_bytes(c->hello), FIRST_READ);
	if (n < 0 && n != -EAGAIN)
		return refuse(ret, END_CLIENT_RESET, -1);
	c->hello->len = n > 0 ? (uint32_t)n : 0;
	c->side[CLIENT].readable = false; /* the first watch reports whatever is left */
	return accept_opaque(c);
}

static bool accept_silent(struct conn *c)
{
	if (conn_config(c)->non_tls_backend == CONFIG_NO_BACKEND || c->wants_proxy ||
		(c->hello && c->hello->len > 0))
		return false;
	return reserve_hello(c, 0) && accept_opaque(c) == INSPECT_DONE;
}

/* --- PostgreSQL --- */

static bool may_be(struct hello *h, const char *request)
{
	return memcmp(hello_bytes(h), request, MIN(h->len, POSTGRES_REQUEST_BYTES)) == 0;
}

/* Refuses a GSSENCRequest and accepts an SSLRequest, each once, so that the client sends a ClientHello.
 * Returns INSPECT_DONE when no such request is left. */
static enum inspect_result inspect_postgres(struct conn *c, struct inspect_refusal *ret)
{
	struct hello *h = c->hello;

	while (h->len > 0 && hello_bytes(h)[0] == 0 && !h->is_postgres) {
		bool is_ssl = may_be(h, POSTGRES_SSL_REQUEST);

		if (!is_ssl && (h->negotiates || !may_be(h, POSTGRES_GSS_REQUEST)))
			break;
		if (h->len < POSTGRES_REQUEST_BYTES)
			return wait_for(c, POSTGRES_REQUEST_BYTES, ret);
		if (stream_send(conn_fd(c, CLIENT), is_ssl ? "S" : "N", 1) != 1)
			return refuse(ret, END_HELLO_CLOSED, -1);
		hello_cut(h, POSTGRES_REQUEST_BYTES);
		h->is_postgres = is_ssl;
		h->negotiates = true;
	}
	return INSPECT_DONE;
}

/* --- the ClientHello --- */

static enum inspect_result save_names(
	struct conn *c, const struct sni *sni, struct inspect_refusal *ret)
{
	struct span alpn = route_protocol(conn_config(c), sni);

	if (alpn.n > ACCESS_ALPN_MAX)
		alpn.n = 0;
	c->hello->raw_len = (uint32_t)sni->raw_len;
	c->side[CLIENT].ready_us = conn_age_us(c);
	c->names = name_table_get(&c->streams->names, span_of(sni->name, sni->name_len), alpn);
	return c->names ? INSPECT_DONE : refuse(ret, END_NO_MEMORY, SNI_ALERT_INTERNAL_ERROR);
}

static enum inspect_result inspect_hello(struct conn *c, struct inspect_refusal *ret)
{
	struct span bytes = span_of(hello_bytes(c->hello), c->hello->len);
	struct sni sni;

	switch (sni_parse(bytes, &sni)) {
	case SNI_DONE:
		return save_names(c, &sni, ret);
	case SNI_MORE:
		return wait_for(c, sni.need, ret);
	case SNI_NOT_TLS:
		if (conn_config(c)->non_tls_backend != CONFIG_NO_BACKEND)
			return accept_opaque(c);
		if (proxy_header_begins(bytes))
			return refuse(ret, END_PROXY_REFUSED, -1);
		return refuse(ret, END_HELLO_NOT_TLS, (int)sni.alert);
	case SNI_MALFORMED:
		return refuse(ret, END_HELLO_MALFORMED, (int)sni.alert);
	case SNI_TOO_LARGE:
		break;
	}
	return refuse(ret, END_HELLO_TOO_LARGE, (int)sni.alert);
}

static enum inspect_result validate(struct conn *c, struct inspect_refusal *ret)
{
	if (c->wants_proxy) {
		enum inspect_result r = inspect_proxy(c, ret);

		if (r != INSPECT_DONE)
			return r;
		if (is_plain_tcp(c))
			return accept_opaque(c);
	}
	if (conn_config(c)->non_tls_backend == CONFIG_NO_BACKEND) {
		enum inspect_result r = inspect_postgres(c, ret);

		if (r != INSPECT_DONE)
			return r;
	}
	return c->hello->len > 0 ? inspect_hello(c, ret) : INSPECT_MORE;
}

enum inspect_result inspect_client(struct conn *c, struct inspect_refusal *ret)
{
	struct proxyproto header;

	if (!c->wants_proxy && is_plain_tcp(c))
		return inspect_plain(c, ret);
	if (is_held(c, &header))
		return INSPECT_MORE;
	while (c->side[CLIENT].readable) {
		enum inspect_result r = read_some(c, ret);

		if (r == INSPECT_DONE)
			r = validate(c, ret);
		if (r != INSPECT_MORE)
			return r;
	}
	return INSPECT_MORE;
}

enum inspect_result inspect_timed_out(struct conn *c, struct inspect_refusal *ret)
{
	struct proxyproto header;
	enum inspect_result r;

	if (!is_held(c, &header))
		return accept_silent(c) ? INSPECT_DONE : refuse(ret, END_HELLO_TIMEOUT, -1);
	r = validate(c, ret);
	if (r == INSPECT_HOLD)
		return refuse(ret, END_PROXY_REFUSED, -1);
	return r == INSPECT_MORE ? inspect_client(c, ret) : r;
}
