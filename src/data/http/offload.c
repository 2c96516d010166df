#include "data/http/offload.h"

#include "data/http/origin.h"
#include "http/bytes.h"

enum { HTTPS_PORT = 443 };

/* The listener of `sites` may have any port. No other does, because a firewall may hide that port. */
static bool serves_https_at(const struct config_listener *l, const struct addr *local)
{
	if (!l || l->mode != MODE_HTTP || !l->tls)
		return false;
	for (size_t i = 0; i < l->n_binds; i++) {
		const struct addr *bind = &l->binds[i].addr;

		if ((addr_is_any(bind) || addr_ip_eq(bind, local)) &&
			(bind->port == HTTPS_PORT || strcmp(l->name, "https") == 0))
			return true;
	}
	return false;
}

bool http_offload_enter(
	struct http_exchange *x, const struct config_redirect *to, struct span bytes)
{
	const struct generation *g = http_exchange_generation(x);
	struct addr local = x->conn->local; /* of the sender, for a forwarded request */

	if (http_exchange_listener(x)->tls || !http_origin_is_trusted(x) ||
		!text_eq(to->scheme, "https") || to->path ||
		(to->host && !http_same(x->request.authority, span_str(to->host))) ||
		!http_origin_is_secure(x, bytes) ||
		(!x->conn->hop && !link_local(&x->conn->link, &local)))
		return false;
	for (uint16_t slot = 0; slot < g->n_listeners; slot++)
		if (serves_https_at(g->listeners[slot], &local)) {
			x->listener = slot;
			return true;
		}
	return false;
}
