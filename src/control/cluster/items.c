/* Wraps the replicated items of lib/gossip for cluster.h. */
#include "control/cluster/internal.h"

enum { PLAUSIBLE_LEAD_MS = 60000 };

/* Writes an item. Without the wall clock, it gets the lowest stamp that replaces the known one.
 * write->stamp is a lower bound, unless it is so far ahead that it must come from a wrong clock. */
static bool write_item(struct cluster *cl, bool uses_clock, const struct item *write)
{
	struct gossip_time t = cluster_enter(cl), at = {t.now, uses_clock ? t.wall_ms : 0};
	enum items_status status;

	if (write->stamp > at.wall_ms && write->stamp - at.wall_ms < PLAUSIBLE_LEAD_MS)
		at.wall_ms = write->stamp;
	status = gossip_item_set(cl->gossip, at, write);
	cluster_done(cl, t);
	return status >= 0;
}

bool cluster_item_set(struct cluster *cl, uint8_t kind, struct span key, struct span value)
{
	return cluster_item_set_until(cl, kind, key, value, (struct mono){0});
}

bool cluster_item_set_until(
	struct cluster *cl, uint8_t kind, struct span key, struct span value, struct mono until)
{
	return write_item(cl, true, &(struct item){kind, key, value, .until = until});
}

bool cluster_item_set_after(
	struct cluster *cl, uint8_t kind, struct span key, struct span value, uint64_t stamp)
{
	return write_item(cl, true, &(struct item){kind, key, value, .stamp = stamp + 1});
}

bool cluster_item_suggest(struct cluster *cl, uint8_t kind, struct span key, struct span value)
{
	struct item write = {.kind = kind, .key = key, .value = value}, known;

	return gossip_item(cl->gossip, kind, key, &known) || write_item(cl, false, &write);
}

bool cluster_item_replace(struct cluster *cl, uint8_t kind, struct span key, struct span value)
{
	struct mono until = mono_add_ms(mono_now(), CLUSTER_REPLACED_DAYS * 86400000ULL);

	return write_item(cl, false, &(struct item){kind, key, value, .until = until});
}

bool cluster_item_find(const struct cluster *cl, uint8_t kind, struct span key, struct item *ret)
{
	return gossip_item(cl->gossip, kind, key, ret);
}

struct span cluster_item(const struct cluster *cl, uint8_t kind, struct span key)
{
	struct item i;

	return gossip_item(cl->gossip, kind, key, &i) ? i.value : span_of(NULL, 0);
}

bool cluster_item_next(const struct cluster *cl, uint8_t kind, size_t *cursor, struct item *ret)
{
	struct item i;

	while (*cursor < gossip_items(cl->gossip)) {
		gossip_item_at(cl->gossip, (*cursor)++, &i);
		if (kind != 0 && i.kind != kind)
			continue;
		*ret = i;
		return true;
	}
	return false;
}

bool cluster_item_load(struct cluster *cl, const struct item *item)
{
	return gossip_item_load(cl->gossip, cluster_enter(cl), item) >= 0;
}
