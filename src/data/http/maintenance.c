#include "data/http/maintenance.h"

#include "data/http/respond.h"
#include "http/bytes.h"
#include "runtime/maintenance.h"
#include "runtime/route.h"

#include <string.h>

static const char page[] =
	"<!DOCTYPE html>\n"
	"<html lang=\"en\">\n"
	"<meta charset=\"utf-8\">\n"
	"<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n"
	"<meta name=\"color-scheme\" content=\"light dark\">\n"
	"<title>Down for maintenance</title>\n"
	"<style>\n"
	"body { max-width: 30rem; margin: 25vh auto 0; padding: 0 1.5rem; text-align: center;\n"
	"       font: 1.1rem/1.5 system-ui, sans-serif; }\n"
	"h1 { font-size: 1.7rem; line-height: 1.2; }\n"
	"</style>\n"
	"<h1>Down for maintenance</h1>\n"
	"<p>This site is temporarily unavailable because of planned work. Please try again "
	"later.</p>\n"
	"</html>\n";

/* A balancer may check a node through one of its hosts. The page would fail that check, and take
 * the node out of service for all hosts. */
bool http_is_member_check(const struct http_exchange *x, struct span bytes)
{
	static const char product[] = "aegislb/";
	const struct snapshot *v = loop_snapshot(x->conn->loop);
	const struct proxy_trust_check check = {
		x->request.method_text, x->request.authority, x->request.path};

	if (proxy_trust_source(v->proxy_trust, &x->client) == PROXY_SOURCE_CLIENT)
		return false;
	for (unsigned i = 0; i < x->head.n_fields; i++) {
		const struct http_field *f = &x->head.fields[i];
		struct span value = http_part(bytes, f->value);

		if (http_same(http_part(bytes, f->name), span_str(PROXY_TRUST_CHECK_HEADER)))
			return proxy_trust_is_mark(v->proxy_trust, &check, value);
		/* Any visitor can send the User-Agent, so the PROXY header must rule out a visitor. */
		if (x->conn->is_check && f->id == HTTP_USER_AGENT && value.n >= strlen(product) &&
			memcmp(value.p, product, strlen(product)) == 0)
			return true;
	}
	return false;
}

bool http_is_in_maintenance(struct http_exchange *x, const struct match_input *in, int route)
{
	return maintenance_set_has(in->snapshot->maintenance, in->host) &&
	       (route == ROUTE_NONE ||
		       maintenance_replaces(&http_exchange_listener(x)->routes[route])) &&
	       !http_is_member_check(x, in->bytes);
}

void http_respond_maintenance(struct http_exchange *x)
{
	const struct http_local_response a = {
		.status = 503,
		.type = "text/html; charset=utf-8",
		.body = span_of(page, sizeof(page) - 1),
		.borrows_body = true,
		.headers = {{"Retry-After", "60"}, {"Cache-Control", "no-store"}},
	};

	http_respond(x, &a);
}
