#include "runtime/unlisted_proxy.h"

#include "config/access/prepare.h"
#include "config/access/rewrites.h"
#include "http/bytes.h"
#include "http/forwarded.h"
#include "runtime/access/added.h"
#include "runtime/access/routers.h"
#include "runtime/route.h"

/* --- the headers --- */

bool unlisted_proxy_parse_hop(const struct http_field *field, struct span entry, struct addr *ret)
{
	char text[ADDR_TEXT_MAX];

	if (field->id == HTTP_FORWARDED)
		entry = http_forwarded_parameter(entry, "for");
	entry = http_forwarded_address(entry);
	/* Reject an IPv6 zone, which names an interface of another machine. */
	if (entry.n >= sizeof(text) || memchr(entry.p, '%', entry.n))
		return false;
	memcpy(text, entry.p, entry.n);
	text[entry.n] = '\0';
	return addr_parse_ip(text, ret);
}

/* If client_address has named the client, the headers also list the trusted proxies on its way. */
static bool is_outsider(const struct match_input *in, const struct addr *a)
{
	const struct config_listener *l = in->listener;

	return !addr_is_private(a) && !addr_is_any(a) &&
	       (!in->peer || addr_ip_eq(in->peer, in->client) ||
		       !addr_in_any(a, l->trusted_proxies, l->n_trusted_proxies));
}

/* Every element counts, and quotes do not protect a comma, because a proxy appends to what the visitor has sent. */
static bool lists_outsider(
	const struct match_input *in, const struct http_field *f, struct addr *ret)
{
	struct span list = http_part(in->bytes, f->value);
	struct addr hop;

	while (list.n > 0)
		if (unlisted_proxy_parse_hop(f, http_trim(http_take_until(&list, ',')), &hop) &&
			is_outsider(in, &hop)) {
			*ret = hop;
			return true;
		}
	return false;
}

bool unlisted_proxy_names_outsider(const struct match_input *in, struct addr *ret)
{
	if (!in->head || !in->client || !addr_is_private(in->client))
		return false;
	for (size_t i = 0; i < in->head->n_fields; i++) {
		const struct http_field *f = &in->head->fields[i];

		if ((f->id == HTTP_X_FORWARDED_FOR || f->id == HTTP_FORWARDED ||
			    f->id == HTTP_X_REAL_IP) &&
			lists_outsider(in, f, ret))
			return true;
	}
	return false;
}

/* --- routes that are exempt from a login --- */

static bool has_login(const struct config_route *r, struct match_input *in, struct span path)
{
	struct added_rules all;

	added_rules_list(&all, r, false, in, path);
	for (size_t i = 0; i < all.n; i++)
		if (all.all[i].rule.rule_class == ACCESS_LOGIN)
			return true;
	return r->has_unknown_rules;
}

/* A client cannot leave a route that blocks it, redirects it or asks it to log in, whatever header it sends. */
static bool lets_in(const struct config_route *r, struct match_input *in, struct span path)
{
	struct addr_prefix alone = {*in->client, in->client->family == AF_INET ? 32 : 128};

	return !config_route_refuses(r) && !config_route_is_redirect(r) && !r->closed &&
	       !has_login(r, in, path) && access_admits(access_of_route(r), &alone) == ACCESS_YES;
}

static bool is_rewritten(const struct config_listener *l, const struct config_route *r)
{
	return l->access->rewrites && l->access->rewrites->reaches[r - l->routes].is_rewritten;
}

static bool has_same_content(
	const struct match_input *in, const struct config_route *a, const struct config_route *b)
{
	if (config_route_is_status_page(a))
		return config_route_is_status_page(b);
	if (config_route_is_fixed(a))
		return config_route_is_fixed(b) && text_eq(a->respond.body, b->respond.body);
	return access_share_servers(a, b, in) &&
	       is_rewritten(in->listener, a) == is_rewritten(in->listener, b);
}

int unlisted_proxy_restore_login(
	struct match_input *in, struct span path, int route, unlisted_proxy_router_cb *router)
{
	const struct config_route *inside = &in->listener->routes[route], *outside;
	struct match_input as_outsider = *in;
	int other;

	if (!unlisted_proxy_names_outsider(in, &(struct addr){0}) || !lets_in(inside, in, path))
		return route;
	as_outsider.is_outsider = true;
	as_outsider.skipped = NULL;
	other = router(in->listener, &as_outsider, path);
	in->regex_spent = as_outsider.regex_spent;
	in->is_ambiguous |= as_outsider.is_ambiguous;
	if (other < 0)
		return other == ROUTE_NONE ? route : other;
	outside = &in->listener->routes[other];
	if (!has_login(outside, &as_outsider, path))
		return route;
	if (outside->has_unknown_rules || has_same_content(in, inside, outside)) {
		in->has_lost_exemption = true;
		in->closed_by = in->closed_by ? in->closed_by : as_outsider.closed_by;
		return other;
	}
	/* Without `public`, the condition chooses an application, and may mean "only through our proxy". */
	if (!inside->is_public && !config_route_site(inside)->is_public)
		return route;
	in->has_lost_exemption = true;
	return ROUTE_BAD_PATH;
}
