#include "data/http/access/outsider.h"

#include "config/routing/addr_set.h"
#include "data/http/context.h"
#include "data/io/loop.h"
#include "runtime/unlisted_proxy.h"

#include <stdlib.h>

enum { REPORT_EVERY_MS = 1000 };

static bool find(const struct http_exchange *x, struct span head, struct addr *ret)
{
	const struct match_input in = {.head = &x->head,
		.bytes = head,
		.client = &x->client,
		.peer = &x->conn->client,
		.listener = http_exchange_listener(x)};

	return unlisted_proxy_names_outsider(&in, ret);
}

bool http_outsider_is_named(const struct http_exchange *x, struct span head)
{
	return find(x, head, &(struct addr){0});
}

void http_outsider_report(struct http_exchange *x, struct span head, const struct addr_set *allow)
{
	const struct config_listener *l = http_exchange_listener(x);
	struct loop *loop = x->conn->loop;
	struct worker_event *event;
	struct addr visitor;

	/* The configuration check reports a trusted proxy that lacks client_address. */
	if (!mono_reached(loop_now(loop), x->conn->http->next_outsider_report) ||
		!find(x, head, &visitor) || addr_set_has(allow, &visitor) ||
		addr_in_any(&x->client, l->trusted_proxies, l->n_trusted_proxies))
		return;
	x->conn->http->next_outsider_report = mono_add_ms(loop_now(loop), REPORT_EVERY_MS);
	event = worker_event_new(WORKER_EVENT_UNLISTED_PROXY, loop->index);
	if (event && (event->items.errors = calloc(1, sizeof(*event->items.errors)))) {
		event->items.errors->client = x->client;
		event->items.errors->listener = x->listener;
		event->n = 1;
	}
	loop_send_event(loop, event);
}
