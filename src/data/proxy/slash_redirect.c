#include "data/proxy/slash_redirect.h"

#include "data/http/chain.h"
#include "data/proxy/head_writer.h"
#include "data/proxy/http2_upstream.h"
#include "data/proxy/pool.h"
#include "http/bytes.h"
#include "url/url.h"

/* Servers differ in the letter case of percent-escapes. */
static bool adds_slash(struct span to, struct span from)
{
	return to.n == from.n + 1 && to.p[from.n] == '/' && http_same(span_of(to.p, from.n), from);
}

static void repair(
	struct http_exchange *x, struct http_response *response, const struct http_field *location)
{
	struct http_upstream *u = x->proxy->upstream;
	struct span sent = head_writer_sent(x), host;
	uint8_t value[URL_ORIGIN_SIZE + URL_TARGET_SIZE];
	struct wire_writer w = wire_write(value, sizeof(value));
	struct url from, to;

	if (sent.n == 0 || !url_resolve(NULL, http_part(response->head, location->value), &to) ||
		to.port != (u->is_stream ? http2_upstream_addr(u) : &u->to.addr)->port)
		return;
	host = head_writer_host(x);
	http_take_until(&sent, ' ');
	if (!url_of_request(false, host, http_take_until(&sent, ' '), &from) ||
		strcmp(from.host, to.host) != 0 || !adds_slash(url_path(&to), url_path(&from)))
		return;
	wire_put_text(&w, http_conn_is_secure(x->conn) || x->claims_https ? "https://" : "http://");
	wire_put_bytes(&w, host);
	wire_put_text(&w, to.target);
	if (!w.failed)
		http_edits_replace(&response->edits, location, span_str("Location"),
			span_of(value, wire_written(&w)));
}

void slash_redirect_repair(struct http_exchange *x, struct http_response *response)
{
	if (x->proxy->is_hop || x->is_auth_request || x->server_host.n > 0 ||
		http_chain_client_path(x, &(struct span){0}))
		return;
	for (const struct http_field *f = x->head.fields; f < x->head.fields + x->head.n_fields;
		f++)
		if (http_is(http_part(response->head, f->name), "location"))
			repair(x, response, f);
}
