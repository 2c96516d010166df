#include "data/stream/name_table.h"

#include "base/asan.h"
#include "base/bug.h"

#include <sodium.h>
#include <stdlib.h>

/* Unreferenced pairs that stay cached, because clients will probably send them again. */
enum { UNUSED_MAX = 256 };

_Static_assert(NAME_TABLE_KEY_BYTES == crypto_shorthash_KEYBYTES, "key of crypto_shorthash");

bool name_table_init(struct name_table *table, const uint8_t key[NAME_TABLE_KEY_BYTES])
{
	*table = (struct name_table){.slots = calloc(NAME_TABLE_SLOTS, sizeof(struct name_pair *))};
	list_init(&table->unused);
	memcpy(table->key, key, sizeof(table->key));
	return table->slots != NULL;
}

static struct name_pair **slot_of(struct name_table *table, uint64_t hash)
{
	return &table->slots[hash % NAME_TABLE_SLOTS];
}

static void drop_oldest_unused(struct name_table *table)
{
	struct name_pair *pair = container_of(table->unused.next, struct name_pair, unused);
	struct name_pair **at = slot_of(table, pair->hash);

	while (*at != pair)
		at = &(*at)->next;
	*at = pair->next;
	list_del(&pair->unused);
	table->n_unused--;
	free(pair);
}

void name_table_release(struct name_table *table)
{
	while (table->n_unused > 0)
		drop_oldest_unused(table);
	free(table->slots);
	*table = (struct name_table){0};
}

static uint64_t hash_of(const struct name_table *table, struct span name, struct span alpn)
{
	uint8_t both[2 * 255 + 1];
	uint64_t hash;

	both[0] = (uint8_t)name.n;
	memcpy(both + 1, name.p, name.n);
	if (alpn.n > 0)
		memcpy(both + 1 + name.n, alpn.p, alpn.n);
	crypto_shorthash((uint8_t *)&hash, both, 1 + name.n + alpn.n, table->key);
	return hash;
}

static struct name_pair *create(
	struct name_table *table, uint64_t hash, struct span name, struct span alpn)
{
	struct name_pair **slot = slot_of(table, hash);
	struct name_pair *pair = malloc(sizeof(*pair) + name.n + alpn.n);

	if (!pair)
		return NULL;
	*pair = (struct name_pair){
		.next = *slot,
		.hash = hash,
		.users = 1,
		.host = {span_of(pair->text, name.n), span_of(pair->text + name.n, alpn.n)},
	};
	list_init(&pair->unused);
	memcpy(pair->text, name.p, name.n);
	if (alpn.n > 0)
		memcpy(pair->text + name.n, alpn.p, alpn.n);
	*slot = pair;
	return pair;
}

/* Tests whether a pair has these names. An unreferenced pair stays poisoned unless it does. */
static inline bool matches(struct name_pair *pair, struct span name, struct span alpn)
{
	asan_unpoison(&pair->host, sizeof(pair->host));
	if (span_eq(name_pair_sni(pair), name) && span_eq(name_pair_alpn(pair), alpn))
		return true;
	if (pair->users == 0)
		asan_poison(&pair->host, sizeof(pair->host));
	return false;
}

static inline struct name_pair *take(
	struct name_table *table, uint64_t hash, struct span name, struct span alpn)
{
	for (struct name_pair *pair = *slot_of(table, hash); pair; pair = pair->next) {
		if (pair->hash != hash || !matches(pair, name, alpn))
			continue;
		if (pair->users++ == 0) {
			list_del(&pair->unused);
			table->n_unused--;
		}
		return pair;
	}
	return NULL;
}

struct name_pair *name_table_get(struct name_table *table, struct span name, struct span alpn)
{
	uint64_t *hash = &table->recent[name.n % NAME_TABLE_RECENT];
	struct name_pair *pair = take(table, *hash, name, alpn);

	if (!pair) {
		*hash = hash_of(table, name, alpn);
		pair = take(table, *hash, name, alpn);
	}
	return pair ? pair : create(table, *hash, name, alpn);
}

void name_table_put(struct name_table *table, struct name_pair *pair)
{
	if (!pair)
		return;
	BUG_ON(pair->users == 0);
	if (--pair->users > 0)
		return;
	asan_poison(&pair->host, sizeof(pair->host));
	list_add_tail(&table->unused, &pair->unused);
	if (++table->n_unused > UNUSED_MAX)
		drop_oldest_unused(table);
}
