#include "data/frontend/internal.h"
#include "data/http2/http2.h"
#include "data/io/proxy_header.h"
#include "data/io/tls.h"

enum http_step handshake_first_step(const struct http_conn *c)
{
	return http_conn_listener(c)->tls ? HTTP_STEP_TLS : HTTP_STEP_HEAD;
}

/* Bans and limits apply to the client that the header names. A header without one is probably the
 * proxy's health check, to which only allow and deny apply. */
static enum http_step apply_proxy_header(struct http_conn *c, const struct proxyproto *header)
{
	enum end_reason refused;

	http_buffer_take(http_conn_pool(c), &c->in, header->consumed);
	if (!proxy_header_has_client(header))
		return listener_allows(c->loop, c->listener, &c->client)
			       ? handshake_first_step(c)
			       : http_conn_finish(c, END_SOURCE_REFUSED);
	c->client = proxy_header_addr(&header->source);
	c->local = proxy_header_addr(&header->destination);
	c->sni_only = header->sni_only;
	refused = admission_enter(c->loop, c->listener, &c->client, &c->source);
	return refused == END_REASONS ? handshake_first_step(c) : http_conn_finish(c, refused);
}

enum http_step handshake_proxy(struct http_conn *c)
{
	for (;;) {
		struct proxyproto header;

		switch (http_conn_read(c)) {
		case HTTP_READ_NOTHING:
			return http_conn_wait(c, false);
		case HTTP_READ_END:
		case HTTP_READ_RESET:
			return http_conn_finish(c, END_HELLO_CLOSED);
		case HTTP_READ_NO_MEMORY:
			return http_conn_finish(c, END_NO_MEMORY);
		case HTTP_READ_BYTES:
			break;
		}
		switch (proxyproto_parse(http_buffer_held(c->in), &header)) {
		case PROXYPROTO_DONE:
			return apply_proxy_header(c, &header);
		case PROXYPROTO_MORE:
			break;
		case PROXYPROTO_NONE:
			return http_conn_finish(c, END_PROXY_MISSING);
		case PROXYPROTO_MALFORMED:
			return http_conn_finish(c, END_PROXY_MALFORMED);
		}
	}
}

/* The reply to plain HTTP on a TLS port. A client that does not speak TLS cannot read an alert. */
static const char plain_response[] = "HTTP/1.1 400 Bad Request\r\n"
				     "Content-Type: text/plain; charset=utf-8\r\n"
				     "Content-Length: 45\r\n"
				     "Connection: close\r\n\r\n"
				     "This port speaks TLS: ask again with https://";

/* Ends a failed handshake. Lingers, so that no TCP reset destroys the alert before the client reads
 * it. */
static enum http_step refuse_tls(struct http_conn *c, enum end_reason reason)
{
	if (reason == END_TLS_CLOSED || reason == END_TLS_RESET || reason == END_NO_MEMORY)
		return http_conn_finish(c, reason);
	link_unsecure(&c->link);
	if (reason == END_HELLO_NOT_TLS)
		link_send(&c->link, span_str(plain_response));
	c->reason = (uint8_t)reason;
	return http_conn_linger(c);
}

enum http_step handshake_tls(struct http_conn *c)
{
	enum end_reason reason;

	if (!c->link.tls) {
		struct span first = http_buffer_held(c->in);

		const struct tls_listener at = {c->listener, c->pin};

		if (!link_secure(&c->link, c->loop, &at, first))
			return http_conn_finish(c, END_NO_MEMORY);
		http_buffer_drop(http_conn_pool(c), &c->in);
	}
	switch (link_handshake(&c->link, &reason)) {
	case LINK_READY:
		return span_eq(link_alpn(&c->link), span_str("h2")) ? http2_begin(c)
								    : HTTP_STEP_HEAD;
	case LINK_WAITS:
		return http_conn_wait(c, c->link.blocked);
	case LINK_FAILED:
		break;
	}
	return refuse_tls(c, reason);
}
