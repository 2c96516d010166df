#include "data/http3/ids.h"

#include "base/bug.h"

#include <sodium.h>
#include <stdlib.h>

enum { FIRST_BUCKETS = 64 };

struct http3_id {
	struct http3_id *next; /* next ID in the hash bucket */
	struct list siblings, *owner;
	uint8_t n, bytes[20];
};

static struct span bytes_of(const struct http3_id *id)
{
	return span_of(id->bytes, id->n);
}

static struct http3_id **bucket_of(const struct http3_ids *ids, struct span id)
{
	uint64_t hash;

	crypto_shorthash((uint8_t *)&hash, id.p, id.n, ids->key);
	return &ids->buckets[hash & (ids->n_buckets - 1)];
}

/* Returns the pointer to the entry, or to the end of its bucket. */
static struct http3_id **find(const struct http3_ids *ids, struct span id)
{
	struct http3_id **at = bucket_of(ids, id);

	while (*at && !span_eq(bytes_of(*at), id))
		at = &(*at)->next;
	return at;
}

static bool grow(struct http3_ids *ids)
{
	struct http3_ids grown = {.n = ids->n};

	grown.n_buckets = ids->n_buckets ? 2 * ids->n_buckets : FIRST_BUCKETS;
	grown.buckets = calloc(grown.n_buckets, sizeof(struct http3_id *));
	if (!grown.buckets)
		return false;
	randombytes_buf(grown.key, sizeof(grown.key));
	for (size_t i = 0; i < ids->n_buckets; i++)
		while (ids->buckets[i]) {
			struct http3_id *id = ids->buckets[i];
			struct http3_id **to = bucket_of(&grown, bytes_of(id));

			ids->buckets[i] = id->next;
			id->next = *to;
			*to = id;
		}
	free(ids->buckets);
	*ids = grown;
	return true;
}

bool http3_ids_add(struct http3_ids *ids, struct span id, struct list *owner)
{
	struct http3_id **at, *added;

	BUG_ON(id.n > sizeof(added->bytes));
	if (ids->n >= ids->n_buckets && !grow(ids))
		return false;
	at = find(ids, id);
	added = *at ? NULL : malloc(sizeof(*added));
	if (!added)
		return false;
	*added = (struct http3_id){.owner = owner, .n = (uint8_t)id.n};
	memcpy(added->bytes, id.p, id.n);
	list_add_tail(owner, &added->siblings);
	*at = added;
	ids->n++;
	return true;
}

struct list *http3_ids_find(const struct http3_ids *ids, struct span id)
{
	const struct http3_id *found = ids->n > 0 ? *find(ids, id) : NULL;

	return found ? found->owner : NULL;
}

void http3_ids_remove(struct http3_ids *ids, struct span id, const struct list *owner)
{
	struct http3_id **at = ids->n > 0 ? find(ids, id) : NULL;
	struct http3_id *found = at ? *at : NULL;

	if (!found || found->owner != owner)
		return;
	*at = found->next;
	list_del(&found->siblings);
	free(found);
	ids->n--;
}

void http3_ids_remove_all(struct http3_ids *ids, struct list *owner)
{
	list_for_each_safe (it, owner)
		http3_ids_remove(ids, bytes_of(container_of(it, struct http3_id, siblings)), owner);
}

void http3_ids_release(struct http3_ids *ids)
{
	BUG_ON(ids->n > 0);
	free(ids->buckets);
	*ids = (struct http3_ids){0};
}
