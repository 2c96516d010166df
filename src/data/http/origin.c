#include "data/http/origin.h"

#include "http/bytes.h"
#include "http/forwarded.h"
#include "runtime/unlisted_proxy.h"

static bool is_trusted(const struct config_listener *l, const struct addr *a)
{
	return l->n_trusted_proxies > 0 && addr_in_any(a, l->trusted_proxies, l->n_trusted_proxies);
}

bool http_origin_is_trusted(const struct http_exchange *x)
{
	const struct http_conn *c = x->conn;

	return is_trusted(http_exchange_generation(x)->listeners[c->listener], &c->client);
}

bool http_origin_hides_visitor(const struct http_exchange *x)
{
	return http_origin_is_trusted(x) && addr_ip_eq(&x->client, &x->conn->client);
}

static struct addr local_address(struct http_conn *c)
{
	if (c->local.family == AF_UNSPEC)
		link_local(&c->link, &c->local);
	return c->local;
}

struct span http_origin_default_host(struct http_conn *c, char buf[ADDR_TEXT_MAX])
{
	struct addr local = local_address(c);

	local.scope = 0;
	return span_str(addr_format(&local, buf));
}

static struct span first_element(
	const struct http_head *h, struct span bytes, enum http_field_id id)
{
	for (unsigned i = 0; i < h->n_fields; i++) {
		struct span list = http_part(bytes, h->fields[i].value), element;

		if (h->fields[i].id == id && http_next_word(&list, &element))
			return element;
	}
	return span_of(NULL, 0);
}

/* Returns an X-Forwarded-* value, or else the equivalent parameter of Forwarded. */
static struct span reported(
	const struct http_head *h, struct span bytes, enum http_field_id id, const char *parameter)
{
	struct span value = first_element(h, bytes, id);

	if (value.n > 0)
		return value;
	return http_forwarded_parameter(first_element(h, bytes, HTTP_FORWARDED), parameter);
}

static void apply_report(struct http_origin *o, const struct http_exchange *x, struct span bytes)
{
	struct span scheme = reported(&x->head, bytes, HTTP_X_FORWARDED_PROTO, "proto");
	struct span authority = reported(&x->head, bytes, HTTP_X_FORWARDED_HOST, "host");
	struct http_authority host = x->request.host;

	if (scheme.n == 0 && authority.n == 0)
		return;
	if (scheme.n > 0)
		o->is_https = http_is(scheme, "https") || http_is(scheme, "wss");
	if (authority.n > 0 && http_authority_parse(authority, &host))
		o->authority = authority;
	else if (host.port == o->port && o->is_https != http_conn_is_secure(x->conn))
		host.port = 0; /* Host has this listener's port, not the proxy's */
	o->port = o->is_https ? 443 : 80;
	if (host.port != 0)
		o->port = host.port;
	o->url_port = o->port;
}

struct http_origin http_origin_of(struct http_exchange *x, struct span bytes)
{
	struct http_origin o = {
		.authority = x->request.authority,
		.port = local_address(x->conn).port,
		.is_https = http_conn_is_secure(x->conn),
	};

	o.url_port = o.authority.n == 0 ? o.port : o.is_https ? 443 : 80;
	if (x->request.host.port != 0)
		o.url_port = x->request.host.port;
	if (http_origin_is_trusted(x))
		apply_report(&o, x, bytes);
	return o;
}

struct addr http_origin_client(const struct http_exchange *x, struct span bytes, const char *header)
{
	const struct config_listener *l = http_exchange_listener(x);
	struct addr client = {.family = AF_UNSPEC}, hop;

	for (unsigned i = 0; i < x->head.n_fields; i++) {
		const struct http_field *field = &x->head.fields[i];
		struct span list = http_part(bytes, field->value), entry;

		if (!http_is(http_part(bytes, field->name), header))
			continue;
		while (http_next_word(&list, &entry)) {
			if (!unlisted_proxy_parse_hop(field, entry, &hop))
				client.family = AF_UNSPEC;
			else if (client.family == AF_UNSPEC || !is_trusted(l, &hop))
				client = hop;
		}
	}
	return client.family == AF_UNSPEC ? x->conn->client : client;
}

bool http_origin_is_secure(struct http_exchange *x, struct span bytes)
{
	return http_conn_is_secure(x->conn) ||
	       (http_origin_is_trusted(x) && http_origin_of(x, bytes).is_https);
}
