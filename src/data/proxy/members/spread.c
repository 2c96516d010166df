#include "data/proxy/members/spread.h"

#include "config/routing/nodes.h"
#include "data/http/account.h"
#include "data/http/chain.h"
#include "data/http/maintenance.h"
#include "data/http/split.h"
#include "data/proxy/attempt.h"
#include "data/proxy/members/hop.h"
#include "data/proxy/members/hop_choice.h"
#include "data/proxy/pool.h"
#include "data/proxy/restart/wait.h"

#include <stdatomic.h>

/* --- choosing the node --- */

/* Tests for a request that asks about this node's copy, or for which a balancer has already chosen among the
 * copies. A balancer cannot see a request's key, so its choice does not count then. */
static bool is_meant_for_this_node(
	struct http_exchange *x, const struct match_input *in, uint64_t key)
{
	return http_has_test_agent(x, in->bytes) || http_is_member_check(x, in->bytes) ||
	       (!key && hop_is_spread(x));
}

static bool balances_by_source(const struct match_input *in, const struct config_route *r)
{
	for (size_t i = 0; i < config_route_n_backends(r); i++) {
		const struct config_backend *b =
			&in->generation->config->backends[config_route_backend(r, i)];

		if (config_route_balance(r, b->balance) == BALANCE_SOURCE)
			return true;
	}
	return false;
}

/* Returns the node that has authenticated the client's connection, as NTLM does, or 0. */
static uint64_t authenticated_by(const struct http_exchange *x, const struct forwarding *f)
{
	const struct http_upstream *own = x->conn->own;
	uint32_t first_member = x->conn->loop->counters->max_servers;

	if (!own)
		return 0;
	if (own->server_id < first_member)
		return f->self;
	return own->server_id - first_member < f->n_nodes
		       ? f->nodes[own->server_id - first_member].id
		       : 0;
}

static uint64_t choose_copy(struct http_exchange *x, const struct match_input *in, int route,
	const struct forwarding_copies *copies, uint64_t key)
{
	const struct config_route *r = &in->listener->routes[route];
	uint64_t bound = authenticated_by(x, forwarding_of(in->snapshot));
	struct loop *loop = x->conn->loop;
	struct load_ticket *ticket =
		&loop->load->tickets[generation_backend_slot(in->generation, r->backend)];

	for (size_t i = 0; bound && i < copies->n; i++)
		if (copies->all[i].node == bound && copies->all[i].servers > 0 &&
			copies->all[i].share > 0)
			return bound;
	if (key)
		return forwarding_copy_by_hash(copies, key);
	if (balances_by_source(in, r))
		return forwarding_copy_by_client(copies, &x->client);
	return forwarding_copy_by_turn(copies,
		atomic_fetch_add_explicit(&ticket->next_copy, 1, memory_order_relaxed),
		prng_next(&loop->prng));
}

/* Returns this node's id, a member's, or 0. */
static uint64_t choose_node(struct http_exchange *x, struct match_input *in, int route,
	bool is_usable, const uint64_t *tried, size_t n_tried)
{
	const struct config_route *r = &in->listener->routes[route];
	const struct config_backend *b = hop_cookie_backend(in, r);
	struct forwarding_copy own = forwarding_own_copy(in->snapshot, in->generation, r);
	uint64_t key = http_route_key(x, r, in->bytes);
	struct forwarding_copies copies;
	struct forwarding_choice usual;
	bool is_served_here;

	if (x->spread.is_off || is_meant_for_this_node(x, in, key))
		return 0;
	if (is_usable && b->sticky.cookie && hop_read_cookie(in, b) == HOP_COOKIE_LOCAL &&
		!config_route_leaves_out(r, in->generation->config->node))
		return 0;
	usual = hop_list_copies(x, in, r, tried, n_tried, &copies);
	if (!usual.to || copies.n == 0)
		return 0;
	/* Another member's list of nodes can leave this one out too. */
	is_served_here = is_usable && !usual.is_left_out && !usual.is_foreign;
	/* A request that is forwarded anyway must not depend on this node's authentication service. */
	if (!is_served_here && http_chain_of(in->generation, x->listener, route)->asks_service)
		return 0;
	if (usual.is_sticky)
		return usual.is_copy ? usual.to->node->id : 0;
	for (size_t i = 0; i < copies.n; i++)
		if (hop_has_failed(x->conn->http->proxy, copies.all[i].node))
			copies.all[i].servers = 0;
	own.node = forwarding_of(in->snapshot)->self;
	if (is_served_here)
		forwarding_add_copy(&copies, own);
	return choose_copy(x, in, route, &copies, key);
}

bool spread_choose(struct http_exchange *x, struct match_input *in, int route, bool is_usable,
	const uint64_t *tried, size_t n_tried)
{
	uint64_t node = choose_node(x, in, route, is_usable, tried, n_tried);

	if (node == 0 || !http_exchange_keep_head(x, span_of(in->bytes.p, in->head->len)))
		return false;
	x->is_forwardable = true;
	x->spread.to = node == forwarding_of(in->snapshot)->self ? 0 : node;
	return true;
}

/* --- after the middleware --- */

void spread_begin(struct http_exchange *x)
{
	struct http_flow flow = x->request_body; /* an earlier attempt may have read a part */

	if (x->restart.is_session_counted)
		http_account_backend_left(x);
	http_edits_release(&x->request_edits);
	x->request_edits = (struct http_edits){0};
	x->server_host = span_of(NULL, 0);
	http_proxy_attach(x, false);
	x->request_body = flow;
}

enum http_proxy_state spread_send(struct http_exchange *x)
{
	if (hop_start_spread(x))
		return HTTP_PROXY_NEXT;
	spread_take_back(x);
	x->spread.is_off = true;
	http_exchange_route_again(x);
	return HTTP_PROXY_NEXT;
}

void spread_take_back(struct http_exchange *x)
{
	restart_keep_body(x);
	http_exchange_undo_middleware(x);
	x->spread.to = 0;
	x->spread.is_sent = false;
	x->spread.is_counted = true;
}
