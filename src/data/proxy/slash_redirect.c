#include "data/proxy/slash_redirect.h"

#include "data/http/chain.h"
#include "data/proxy/head_writer.h"
#include "data/proxy/http2_upstream.h"
#include "data/proxy/pool.h"
#include "http/authority.h"
#include "http/bytes.h"
#include "http/path.h"
#include "url/url.h"

enum { LOCATION_MAX = 16384 };

/* Takes one byte off a path that is not empty, and decodes it. */
static int take_byte(struct span *path)
{
	int escaped = http_path_escape(*path, 0), byte = escaped < 0 ? path->p[0] : escaped;
	size_t n = escaped < 0 ? 1 : strlen("%XX");

	*path = span_of(path->p + n, path->n - n);
	return byte;
}

/* A server decodes the path, and encodes it again in its own way. */
static bool adds_slash(struct span to, struct span from)
{
	while (to.n > 0 && from.n > 0)
		if (take_byte(&to) != take_byte(&from))
			return false;
	return from.n == 0 && span_eq(to, span_str("/"));
}

static bool is_slash_redirect(const struct http_exchange *x, const struct url_parts *to)
{
	struct http_upstream *u = x->proxy->upstream;
	unsigned port = to->port ? to->port : to->is_https ? 443 : 80;
	struct span line = head_writer_sent(x), target;
	struct http_authority from;

	if (line.n == 0 || !(to->is_http || to->is_https) ||
		port != (u->is_stream ? http2_upstream_addr(u) : &u->to.addr)->port)
		return false;
	http_take_until(&line, ' ');
	target = http_take_until(&line, ' ');
	return http_authority_parse(head_writer_host(x), &from) && http_same(from.host, to->host) &&
	       adds_slash(
		       span_of(to->rest, strcspn(to->rest, "?#")), http_take_until(&target, '?'));
}

static void repair(
	struct http_exchange *x, struct http_response *response, const struct http_field *location)
{
	struct span value = http_part(response->head, location->value);
	char original[LOCATION_MAX], repaired[LOCATION_MAX];
	struct wire_writer w = wire_write(repaired, sizeof(repaired));
	struct url_parts to;

	if (value.n >= sizeof(original))
		return;
	memcpy(original, value.p, value.n);
	original[value.n] = '\0';
	to = url_split(original);
	if (!is_slash_redirect(x, &to))
		return;
	wire_put_text(&w, http_conn_is_secure(x->conn) || x->claims_https ? "https://" : "http://");
	wire_put_bytes(&w, head_writer_host(x));
	wire_put_text(&w, to.rest);
	if (!w.failed)
		http_edits_replace(&response->edits, location, span_str("Location"),
			span_of(repaired, wire_written(&w)));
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
