#include "data/http/access/caching.h"

#include "data/http/chain.h"
#include "data/http/origin.h"
#include "http/bytes.h"

bool http_caching_is_private(struct http_exchange *x)
{
	const struct config_listener *l = http_exchange_listener(x);
	const struct mtls_policy *policy = NULL;
	unsigned classes = ACCESS_ANY_RULE;
	char host[HOSTNAME_SIZE];

	if (http_origin_hides_visitor(x))
		classes &= ~(unsigned)ACCESS_ADDRESS_LIST;
	if (x->chain && http_chain_has_passed_rule(x, classes))
		return true;
	/* The rules of the connection have tested only the proxy, which also owns any client certificate. */
	if (http_origin_is_trusted(x))
		return false;
	if (l->tls && l->tls->n_mtls > 0)
		policy = access_client_policy(
			l, http_exchange_match_input(x, &x->request, host).host);
	return access_restricts(access_of_host(l, NULL, policy), classes) != ACCESS_NO;
}

void http_caching_mark_private(struct http_exchange *x, struct http_response *response)
{
	const struct span name = span_str("Cache-Control");

	for (unsigned i = 0; i < x->head.n_fields; i++) {
		const struct http_field *field = &x->head.fields[i];
		uint8_t value[64];
		struct wire_writer w = wire_write(value, sizeof(value));

		if (!http_same(http_part(response->head, field->name), name))
			continue;
		wire_put_text(&w, "private, ");
		wire_put_bytes(&w, http_part(response->head, field->value));
		http_edits_replace(&response->edits, field, name, span_of(value, wire_written(&w)));
	}
}
