#include "data/http/access/status_route.h"

#include "config/access/status_routes.h"
#include "data/http/access/outsider.h"
#include "data/http/origin.h"

const char http_status_route_refusal[] = "this page is only for private addresses";

static bool is_private_visitor(const struct http_exchange *x, struct span head)
{
	return addr_is_private(&x->client) && !http_origin_hides_visitor(x) &&
	       !http_outsider_is_named(x, head);
}

bool http_status_route_admit(
	struct http_exchange *x, const struct config_route *r, struct span head)
{
	struct span path = x->request.path;
	char host[HOSTNAME_SIZE];

	if (status_routes_is_open_page(
		    span_of(path.p + x->extra_slashes, path.n - x->extra_slashes)) ||
		is_private_visitor(x, head) ||
		!status_routes_lacks_rule(http_exchange_listener(x), r,
			http_exchange_match_input(x, &x->request, host).host))
		return true;
	x->is_blameless = true;
	http_exchange_refuse(x, 403, END_SOURCE_REFUSED, http_status_route_refusal);
	return false;
}
