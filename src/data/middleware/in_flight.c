/* Responds with 429 while too many requests of one source, host or header value are in progress.
 * The counters are shared by all workers, and survive a reload because they are found by name. */
#include "data/http/chain.h"
#include "data/io/loop.h"
#include "data/middleware/variables.h"

#include <pthread.h>
#include <stdlib.h>

enum { BUCKETS = 4096, LOCKS = 64 };

/* The requests in progress for one key. It is freed when the last one ends. */
struct counter {
	struct counter *next;
	uint64_t key;
	uint32_t requests;
};

static struct counter *buckets[BUCKETS];
static pthread_mutex_t locks[LOCKS] = {[0 ... LOCKS - 1] = PTHREAD_MUTEX_INITIALIZER};

static struct counter **find(uint64_t key)
{
	struct counter **at = &buckets[key % BUCKETS];

	while (*at && (*at)->key != key)
		at = &(*at)->next;
	return at;
}

/* Counts one more request. Returns NULL at the limit, or if out of memory. */
static struct counter *acquire(uint64_t key, uint32_t max)
{
	struct counter **at, *c;

	pthread_mutex_lock(&locks[key % LOCKS]);
	at = find(key);
	if (!*at && (*at = calloc(1, sizeof(**at))))
		(*at)->key = key;
	c = *at && (*at)->requests < max ? *at : NULL;
	if (c)
		c->requests++;
	pthread_mutex_unlock(&locks[key % LOCKS]);
	return c;
}

static uint64_t key_of(const struct middleware_call *call)
{
	const struct config_middleware *m = call->group;
	const struct load *load = call->x->conn->loop->load;
	char host[HOSTNAME_SIZE];
	struct span text = request_limit_key(call->x, call->head, &m->in_flight, host);
	uint64_t verified_mask =
		http_chain_has_verified(call->x, m->in_flight.header) ? UINT64_MAX : 0;

	return request_limit_scope(call->x, m, &m->in_flight.rate) +
	       (text.p ? load_hash_text(load, text) ^ verified_mask
		       : load_hash_source(load, &call->x->client));
}

static enum middleware_result on_request(const struct middleware_call *call)
{
	const struct config_middleware *m = call->group;
	struct counter **held = call->state;
	uint64_t key;

	if (call->x->spread.is_received) /* the sender holds the slot */
		return MIDDLEWARE_CONTINUE;
	key = key_of(call);
	*held = acquire(key, m->in_flight.rate.count);
	if (*held)
		return MIDDLEWARE_CONTINUE;
	loop_note_contention(call->x->conn->loop, key);
	call->x->is_blameless = m->in_flight.by == LIMIT_BY_HOST;
	return middleware_refuse(call->x, 429, END_LIMIT_REQUESTS, "too many requests in progress");
}

static bool is_contended(const struct middleware_call *call)
{
	const struct counter *c = *(struct counter **)call->state;

	return c && loop_is_contended(call->x->conn->loop, c->key, HTTP_CONTENTION_MS);
}

static void on_end(const struct middleware_call *call)
{
	struct counter *c = *(struct counter **)call->state;
	pthread_mutex_t *lock;

	if (!c)
		return;
	lock = &locks[c->key % LOCKS];
	pthread_mutex_lock(lock);
	if (--c->requests == 0) {
		*find(c->key) = c->next;
		free(c);
	}
	pthread_mutex_unlock(lock);
}

const struct middleware_hooks in_flight_hooks = {
	.state_size = sizeof(struct counter *),
	.on_request = on_request,
	.is_contended = is_contended,
	.on_end = on_end,
};
