#include "runtime/load_counters.h"

#include "base/sparse.h"
#include "config/middleware/settings.h"
#include "overload/queue_shares.h"
#include "overload/retry_budget.h"

#include <sodium.h>
#include <stdlib.h>

/* The capacity of a rate limit's table. It must remember clients between their connections, so it
 * does not depend on the connection limit. An evicted client starts again with a full bucket. */
enum { RATED_SOURCES = 32768 };

/* All request limits share one memory budget, but each gets a minimum. */
enum { RATED_SOURCES_ALL = 16 * RATED_SOURCES, RATED_SOURCES_MIN = 256 };

/* All waiting requests at once would overflow the listen backlog of a server that has just started. */
enum { RELEASE_BATCH = 32, RELEASE_PAUSE_MS = 15, RELEASE_COUNT_BITS = 8 };

_Static_assert(sizeof(((struct load *)0)->hash_key) == crypto_shorthash_KEYBYTES,
	"key of crypto_shorthash");

static size_t rated_sources(uint32_t n_limits)
{
	uint32_t share = RATED_SOURCES_ALL / n_limits;

	if (share > RATED_SOURCES)
		return RATED_SOURCES;
	return share > RATED_SOURCES_MIN ? share : RATED_SOURCES_MIN;
}

/* --- tables of sources --- */

/* Creates the table unless it exists. Returns false if out of memory. */
static bool ensure_table(load_sources *table, size_t size)
{
	if (!load_sources_of(table))
		atomic_store_explicit(table, sources_new(size), memory_order_relaxed);
	return load_sources_of(table) != NULL;
}

static bool needs_table(const struct config_request_limit *limit)
{
	return limit->rate.count > 0 &&
	       (limit->rate.store != LIMIT_REDIS || limit->on_failure == ON_FAILURE_COUNT_LOCALLY);
}

static bool prepare_middleware(struct load *load, const struct generation *g)
{
	for (const struct config_middleware *m = g->config->middleware; m; m = m->next) {
		const struct config_request_limit *limit = &m->limit;

		if (m->auth.users && !ensure_table(&load->per_password, RATED_SOURCES))
			return false;
		if (m->challenge.rate.count > 0 &&
			!ensure_table(&load->per_challenge, RATED_SOURCES))
			return false;
		if (needs_table(limit) &&
			!ensure_table(&load->per_limit[g->limit_slots[limit->table]],
				rated_sources(g->config->n_request_limits)))
			return false;
	}
	return true;
}

bool load_prepare(struct load *load, const struct generation *g)
{
	const struct config_limits *limits = &g->config->limits;

	if (limits->connections_per_source > 0 &&
		!ensure_table(&load->per_source, limits->connections))
		return false;
	for (uint32_t i = 0; i < g->n_listeners; i++)
		if (g->listeners[i] && g->listeners[i]->rate_limit.count > 0 &&
			!ensure_table(&load->per_listener[i], RATED_SOURCES))
			return false;
	return prepare_middleware(load, g);
}

static void drop(load_sources *table)
{
	sources_free(load_sources_of(table));
	atomic_store_explicit(table, NULL, memory_order_relaxed);
}

static void sweep(load_sources *tables, const struct slots *slots)
{
	for (uint32_t i = 0; i < slots->n; i++)
		if (slots->all[i].users == 0)
			drop(&tables[i]);
}

void load_sweep(struct load *load, const struct generations *all)
{
	sweep(load->per_listener, &all->listeners);
	sweep(load->per_limit, &all->limits);
}

/* --- creation and release --- */

struct load *load_new(const struct load_size *size)
{
	struct load *load = aligned_alloc(alignof(struct load), sizeof(*load));

	if (!load)
		return NULL;
	*load = (struct load){
		.n_backends = size->backends,
		.n_listeners = size->listeners,
		.n_limits = size->limits,
		.max_servers = size->servers,
	};
	memory_limit_init(&load->memory);
	crypto_shorthash_keygen(load->hash_key);
	load->tickets = sparse_new(size->backends + 1, sizeof(*load->tickets));
	load->active = sparse_new(size->servers + 1, sizeof(*load->active));
	load->pages = sparse_new(LOAD_PAGES, sizeof(*load->pages));
	load->address_checks = sparse_new(size->servers + 1, sizeof(*load->address_checks));
	load->queued = sparse_new(size->backends + 1, sizeof(*load->queued));
	load->releases = sparse_new(size->backends + 1, sizeof(*load->releases));
	load->slots = fair_queue_new(load_server_queue(load, size->servers));
	load->retry_budgets = sparse_new(size->backends + 1, sizeof(*load->retry_budgets));
	load->shares = sparse_new(size->backends + 1, sizeof(*load->shares));
	load->shares_table = sparse_new(1, sizeof(*load->shares_table));
	load->per_listener = calloc(size->listeners + 1, sizeof(*load->per_listener));
	load->per_limit = sparse_new(size->limits + 1, sizeof(*load->per_limit));
	if (!load->tickets || !load->active || !load->pages || !load->queued || !load->slots ||
		!load->retry_budgets || !load->shares || !load->shares_table ||
		!load->per_listener || !load->per_limit || !load->address_checks ||
		!load->releases) {
		load_free(load);
		return NULL;
	}
	return load;
}

void load_free(struct load *load)
{
	if (!load)
		return;
	for (uint32_t i = 0; load->per_listener && i < load->n_listeners; i++)
		drop(&load->per_listener[i]);
	for (uint32_t i = 0; load->per_limit && i < load->n_limits; i++)
		drop(&load->per_limit[i]);
	drop(&load->per_source);
	drop(&load->per_password);
	drop(&load->per_challenge);
	free(load->per_limit);
	free(load->per_listener);
	free(load->active);
	free(load->pages);
	free(load->address_checks);
	free(load->queued);
	free(load->releases);
	free(load->shares_table);
	free(load->shares);
	free(load->retry_budgets);
	fair_queue_free(load->slots);
	free(load->tickets);
	memory_limit_release(&load->memory);
	sodium_memzero(load->hash_key, sizeof(load->hash_key));
	free(load);
}

uint64_t load_hash_source(const struct load *load, const struct addr *source)
{
	uint8_t key[ADDR_SOURCE_BYTES];

	addr_source_key(source, key);
	return load_hash_text(load, span_of(key, sizeof(key)));
}

static uint64_t hash_text(struct span text, const uint8_t key[crypto_shorthash_KEYBYTES])
{
	uint8_t out[crypto_shorthash_BYTES];
	uint64_t hash;

	crypto_shorthash(out, text.p, text.n, key);
	memcpy(&hash, out, sizeof(hash));
	return hash ? hash : 1;
}

uint64_t load_hash_text(const struct load *load, struct span text)
{
	return hash_text(text, load->hash_key);
}

uint64_t load_hash_source_for_cluster(const struct load *load, const struct addr *source)
{
	uint8_t key[ADDR_SOURCE_BYTES];

	addr_source_key(source, key);
	return load_hash_text_for_cluster(load, span_of(key, sizeof(key)));
}

uint64_t load_hash_text_for_cluster(const struct load *load, struct span text)
{
	uint8_t key[crypto_shorthash_KEYBYTES];
	uint64_t half;

	for (unsigned i = 0; i < 2; i++) {
		half = atomic_load_explicit(&load->cluster_key[i], memory_order_relaxed);
		memcpy(key + i * sizeof(half), &half, sizeof(half));
	}
	return hash_text(text, key);
}

void load_set_cluster_key(struct load *load, const uint8_t key[16])
{
	uint64_t half;

	for (unsigned i = 0; i < 2; i++) {
		memcpy(&half, key + i * sizeof(half), sizeof(half));
		atomic_store_explicit(&load->cluster_key[i], half, memory_order_relaxed);
	}
}

static bool enter(_Atomic uint32_t *count, uint32_t max)
{
	uint32_t n = atomic_load_explicit(count, memory_order_relaxed);

	do {
		if (max > 0 && n >= max)
			return false;
	} while (!atomic_compare_exchange_weak_explicit(
		count, &n, n + 1, memory_order_relaxed, memory_order_relaxed));
	return true;
}

bool load_enter_server(struct load *load, uint32_t server, uint32_t max)
{
	return enter(&load->active[server], max);
}

void load_leave_server(struct load *load, uint32_t server)
{
	atomic_fetch_sub_explicit(&load->active[server], 1, memory_order_relaxed);
}

bool load_enter_queue(struct load *load, uint32_t backend, uint32_t max)
{
	return max > 0 && enter(&load->queued[backend], max == CONFIG_QUEUE_ANY ? 0 : max);
}

void load_leave_queue(struct load *load, uint32_t backend)
{
	atomic_fetch_sub_explicit(&load->queued[backend], 1, memory_order_relaxed);
}

uint32_t load_release_share(const struct load *load, uint32_t backend, uint32_t waiting)
{
	uint32_t all = atomic_load_explicit(&load->queued[backend], memory_order_relaxed);

	return all > waiting ? (RELEASE_BATCH * waiting + all - 1) / all : RELEASE_BATCH;
}

/* The value holds the time at which the next batch may begin, and below that the size of the current one. */
bool load_take_release(struct load *load, uint32_t backend, struct mono now)
{
	_Atomic uint64_t *batch = &load->releases[backend];
	uint64_t seen = atomic_load_explicit(batch, memory_order_relaxed), next;

	do {
		if (now.us >= seen >> RELEASE_COUNT_BITS)
			next = mono_add_ms(now, RELEASE_PAUSE_MS).us << RELEASE_COUNT_BITS | 1;
		else if (seen % (1 << RELEASE_COUNT_BITS) < RELEASE_BATCH)
			next = seen + 1;
		else
			return false;
	} while (!atomic_compare_exchange_weak_explicit(
		batch, &seen, next, memory_order_relaxed, memory_order_relaxed));
	return true;
}

bool load_enter(struct load *load, uint32_t max)
{
	return enter(&load->connections, max);
}

void load_leave(struct load *load)
{
	atomic_fetch_sub_explicit(&load->connections, 1, memory_order_relaxed);
}
