/* Saves and restores the membership across a hot upgrade (doc/internals/decisions/013). */
#include "base/wire.h"
#include "control/cluster/internal.h"
#include "gossip/records.h"

#include <stdlib.h>
#include <string.h>

static bool put_entry(void *arg, struct span entry)
{
	uint8_t length[2] = {(uint8_t)(entry.n >> 8), (uint8_t)entry.n};
	FILE *out = arg;

	return fwrite(length, sizeof(length), 1, out) == 1 &&
	       fwrite(entry.p, 1, entry.n, out) == entry.n;
}

bool cluster_save(const struct cluster *cl, FILE *out)
{
	return gossip_export(cl->gossip, put_entry, out);
}

static bool resume_each(struct gossip *g, struct gossip_time t, struct span entries)
{
	struct wire_reader r = wire_read(entries);

	while (wire_left(&r) > 0) {
		uint16_t n = wire_u16(&r);
		struct span entry = wire_bytes(&r, n);

		if (r.failed || !gossip_import(g, t, entry))
			return false;
	}
	return true;
}

/* Tests the state on a scratch instance, because resuming cannot be undone. */
static bool can_resume(struct cluster *cl, struct gossip_time t, struct span entries)
{
	struct gossip *g = cluster_gossip_new(cl, 1);
	bool ok = g && resume_each(g, t, entries);

	gossip_free(g);
	return ok;
}

struct own_record {
	uint16_t key;
	size_t n;
	uint8_t value[CLUSTER_VALUE_MAX];
};

/* Keeps this process's records and withdraws those that only the previous process published,
 * except the ones that this process publishes once it has joined. */
static void republish(
	struct cluster *cl, struct gossip_time t, const struct own_record *own, size_t n)
{
	struct record r;
	uint32_t key = 0;

	while (gossip_record_next(cl->gossip, cl->id, key, &r)) {
		bool is_kept = r.key == CLUSTER_RECORD_CLAIMS || r.key == CLUSTER_RECORD_VIPS ||
			       r.key == CLUSTER_RECORD_SERVICES ||
			       r.key == CLUSTER_RECORD_ADDRESSES;

		for (size_t i = 0; i < n; i++)
			is_kept = is_kept || own[i].key == r.key;
		key = r.key + 1u;
		if (!is_kept)
			gossip_publish(cl->gossip, t, r.key, span_of(NULL, 0));
	}
	for (size_t i = 0; i < n; i++)
		gossip_publish(cl->gossip, t, own[i].key, span_of(own[i].value, own[i].n));
}

bool cluster_restore(struct cluster *cl, struct span entries)
{
	struct gossip_time t = cluster_now();
	struct own_record *own = malloc(RECORDS_KEYS_MAX * sizeof(*own));
	size_t n = 0;
	struct record r;
	bool ok = own && can_resume(cl, t, entries);

	for (uint32_t key = 0; ok && gossip_record_next(cl->gossip, cl->id, key, &r); n++) {
		own[n] = (struct own_record){.key = r.key, .n = r.value.n};
		memcpy(own[n].value, r.value.p, r.value.n);
		key = r.key + 1u;
	}
	ok = ok && resume_each(cl->gossip, t, entries);
	if (ok)
		republish(cl, t, own, n);
	free(own);
	cl->revision++;
	cl->reorder = true;
	return ok;
}
