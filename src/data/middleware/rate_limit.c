/* Limits the request rate per source, host or header value. Local and cluster limits use buckets that
 * all workers share. A limit in Redis suspends the request until Redis responds. While Redis is
 * unavailable, it uses the local buckets too, unless on_failure is set. */
#include "data/http/chain.h"
#include "data/http/respond.h"
#include "data/io/loop.h"
#include "data/middleware/redis.h"
#include "data/middleware/variables.h"
#include "data/proxy/members/hop.h"
#include "ratelimit/sources.h"

#include <sodium.h>

struct lookup {
	struct redis_query query;
	struct http_exchange *x;
	int64_t wait_us; /* the reply from Redis */
};

static uint64_t hash_of(
	struct http_exchange *x, const struct config_request_limit *limit, struct span bytes)
{
	const struct load *load = x->conn->loop->load;
	const struct addr *client = &x->client;
	char host[HOSTNAME_SIZE];
	struct span text = request_limit_key(x, bytes, limit, host);
	uint64_t verified_mask = http_chain_has_verified(x, limit->header) ? UINT64_MAX : 0;

	if (limit->rate.store == LIMIT_CLUSTER)
		return text.p ? load_hash_text_for_cluster(load, text) ^ verified_mask
			      : load_hash_source_for_cluster(load, client);
	return text.p ? load_hash_text(load, text) ^ verified_mask : load_hash_source(load, client);
}

static enum middleware_result too_fast(const struct middleware_call *call, uint64_t wait_us)
{
	const struct config_request_limit *limit = &call->group->limit;

	call->x->is_blameless =
		limit->by == LIMIT_BY_HOST; /* other clients may have exhausted the limit */
	http_respond_too_many(call->x, END_LIMIT_REQUESTS, wait_us);
	return MIDDLEWARE_RESPONDED;
}

static enum middleware_result count_locally(const struct middleware_call *call)
{
	const struct config_request_limit *limit = &call->group->limit;
	const struct sources_limit rate = load_rate(&limit->rate);
	struct loop *loop = call->x->conn->loop;
	uint32_t slot = http_exchange_generation(call->x)->limit_slots[limit->table];
	load_sources *table = &loop->load->per_limit[slot];
	uint64_t hash = hash_of(call->x, limit, call->head), wait_us;

	if (sources_take(load_sources_of(table), hash, loop_now(loop), &rate, &wait_us) ==
		SOURCES_TOO_FAST)
		return too_fast(call, wait_us);
	if (limit->rate.store == LIMIT_CLUSTER)
		limit_usage_add(loop, table, hash);
	return MIDDLEWARE_CONTINUE;
}

/* --- in Redis --- */

static void add(crypto_generichash_state *state, struct span part)
{
	uint64_t n = part.n;

	crypto_generichash_update(state, (const uint8_t *)&n, sizeof(n));
	crypto_generichash_update(state, part.p, part.n);
}

static void add_text(crypto_generichash_state *state, const char *text)
{
	add(state, span_str(text ? text : ""));
}

static void add_identity(crypto_generichash_state *state, const struct http_exchange *x,
	const struct config_request_limit *limit)
{
	const struct config_listener *l = http_exchange_listener(x);
	const struct config_route *r;

	if (limit->name) {
		add_text(state, "(named)");
		add_text(state, limit->name);
		return;
	}
	r = config_route_counting(&l->routes[middleware_route(x)], &limit->rate);
	add_text(state, l->name);
	add_text(state, r->n_names > 0 ? r->names[0] : NULL);
	add_text(state, r->path);
	if (r->exact) /* a prefix route may have the same path */
		add_text(state, "(exact)");
	if (r->selector)
		add_text(state, r->selector);
}

/* Computes the Redis key. It is the same on all nodes, and is a hash because the counted header may
 * hold an API key. */
static void key_of(struct http_exchange *x, const struct config_request_limit *limit,
	struct span bytes, uint8_t ret[REDIS_KEY_BYTES])
{
	uint8_t source[ADDR_SOURCE_BYTES];
	char host[HOSTNAME_SIZE];
	struct span by = request_limit_key(x, bytes, limit, host);
	crypto_generichash_state state;

	crypto_generichash_init(&state, NULL, 0, REDIS_KEY_BYTES);
	add_identity(&state, x, limit);
	add_text(&state, by.p ? limit->header : "(source)");
	if (by.p && http_chain_has_verified(x, limit->header))
		add_text(&state, "(verified)");
	if (!by.p) {
		addr_source_key(&x->client, source);
		by = span_of(source, sizeof(source));
	}
	add(&state, by);
	crypto_generichash_final(&state, ret, REDIS_KEY_BYTES);
}

static enum middleware_result redis_unavailable(const struct middleware_call *call)
{
	const struct config_request_limit *limit = &call->group->limit;

	counter_add(&call->x->conn->loop->counters->limits_unknown, 1);
	if (limit->on_failure == ON_FAILURE_COUNT_LOCALLY)
		return count_locally(call);
	if (limit->on_failure == ON_FAILURE_ALLOW)
		return MIDDLEWARE_CONTINUE;
	return middleware_refuse(call->x, 503, END_LIMIT_UNKNOWN, NULL);
}

static void on_result(struct redis_query *q, int64_t wait_us)
{
	struct lookup *lookup = container_of(q, struct lookup, query);

	lookup->wait_us = wait_us;
	middleware_resume(lookup->x);
}

static enum middleware_result count_in_redis(const struct middleware_call *call)
{
	struct lookup *lookup = call->state;
	struct redis_query *q = &lookup->query;

	lookup->x = call->x;
	list_init(&q->pending);
	q->limit = &call->group->limit;
	q->cb = on_result;
	key_of(call->x, q->limit, call->head, q->key);
	return redis_submit(call->shared, q) ? MIDDLEWARE_SUSPEND : redis_unavailable(call);
}

static enum middleware_result on_resume(const struct middleware_call *call)
{
	const struct lookup *lookup = call->state;

	if (lookup->wait_us == REDIS_NO_REPLY)
		return redis_unavailable(call);
	return lookup->wait_us > 0 ? too_fast(call, (uint64_t)lookup->wait_us)
				   : MIDDLEWARE_CONTINUE;
}

static void on_cancel(const struct middleware_call *call)
{
	struct lookup *lookup = call->state;

	redis_cancel(&lookup->query);
}

/* --- requests --- */

static enum middleware_result on_request(const struct middleware_call *call)
{
	const struct config_request_limit *limit = &call->group->limit;

	if (call->x->restart.is_rate_counted || call->x->spread.is_counted ||
		(limit->rate.store != LIMIT_LOCAL && hop_is_counted(call->x, limit)))
		return MIDDLEWARE_CONTINUE;
	return limit->rate.store == LIMIT_REDIS ? count_in_redis(call) : count_locally(call);
}

const struct middleware_hooks rate_limit_hooks = {
	.name = "limit",
	.state_size = sizeof(struct lookup),
	.timeout_reason = END_LIMIT_UNKNOWN,
	.on_request = on_request,
	.on_resume = on_resume,
	.on_cancel = on_cancel,
	.worker_new = redis_new,
	.worker_free = redis_free,
	.worker_flush = redis_run,
};
