/* Removed nodes. An item records each removal, so that it also reaches the nodes that are off. */
#include "base/wire.h"
#include "control/cluster/internal.h"
#include "log/log.h"

enum {
	VERSION = 1,
	VALUE_BYTES = 1 + 6 + 16 + 2,
	EXITED_MS = 4000, /* a node that has left sends a message every second until it exits */
};

struct removal {
	uint64_t epoch;
	struct addr addr;
};

static struct span key_of(uint64_t id, uint8_t buf[8])
{
	struct wire_writer w = wire_write(buf, 8);

	wire_put_u64(&w, id);
	return span_of(buf, 8);
}

static bool decode(struct span value, struct removal *ret)
{
	struct wire_reader r = wire_read(value);
	uint8_t version = wire_u8(&r);
	uint64_t epoch = wire_u48(&r);
	struct span ip = wire_bytes(&r, 16);
	uint16_t port = wire_u16(&r);

	if (r.failed || version != VERSION)
		return false;
	*ret = (struct removal){epoch, addr_from_ipv6(ip.p, 0)};
	ret->addr.port = port;
	return true;
}

static bool find(const struct cluster *cl, uint64_t id, struct removal *ret)
{
	uint8_t key[8];

	return decode(cluster_item(cl, CLUSTER_ITEM_REMOVED, key_of(id, key)), ret);
}

void cluster_removal_record(
	struct cluster *cl, uint64_t id, uint64_t epoch, const struct gossip_addr *addr)
{
	uint8_t key[8], value[VALUE_BYTES];
	struct wire_writer w = wire_write(value, sizeof(value));

	wire_put_u8(&w, VERSION);
	wire_put_u48(&w, epoch);
	wire_put_bytes(&w, span_of(addr->ip, sizeof(addr->ip)));
	wire_put_u16(&w, addr->port);
	cluster_item_set_until(cl, CLUSTER_ITEM_REMOVED, key_of(id, key),
		span_of(value, sizeof(value)),
		mono_add_ms(mono_now(), CLUSTER_REPLACED_DAYS * 86400000ULL));
}

void cluster_forget_unheard(struct cluster *cl, const char *name, const struct addr *addr)
{
	struct gossip_addr last = cluster_addr_to(addr);

	cluster_removal_record(cl, cluster_node_id(cl, name), 0, &last);
}

bool cluster_is_removed(const struct cluster *cl, uint64_t id)
{
	struct gossip_member m;
	struct removal r;

	return find(cl, id, &r) &&
	       (!gossip_find(cl->gossip, id, &m) || (m.state >= GOSSIP_DEAD && m.epoch <= r.epoch));
}

bool cluster_is_absent(const struct cluster *cl, const struct cluster_member *m, unsigned window_s)
{
	if (m->self || cluster_is_live(m) || cluster_is_removed(cl, m->id))
		return false;
	return m->state == CLUSTER_DEAD ||
	       log_wall_us() < m->since_wall_us + window_s * UINT64_C(1000000);
}

bool cluster_is_removed_address(const struct cluster *cl, const struct addr *addr)
{
	struct removal r;
	struct item item;

	for (size_t at = 0; cluster_item_next(cl, CLUSTER_ITEM_REMOVED, &at, &item);)
		if (decode(item.value, &r) && addr_eq(&r.addr, addr))
			return true;
	return false;
}

size_t cluster_count_removed(const struct cluster *cl)
{
	struct removal r;
	struct item item;
	size_t n = 0;

	for (size_t at = 0; cluster_item_next(cl, CLUSTER_ITEM_REMOVED, &at, &item);)
		n += decode(item.value, &r);
	return n;
}

/* A removed node that is forgotten too early takes a new epoch, which its item must cover. */
static void update_own_item(struct cluster *cl)
{
	struct gossip_member self;
	struct removal r;
	bool exists = find(cl, cl->id, &r);
	uint8_t key[8];

	if (!gossip_find(cl->gossip, cl->id, &self) || cl->identity.is_silent)
		return;
	if (cl->identity.is_removed && (!exists || r.epoch < self.epoch))
		cluster_removal_record(cl, cl->id, self.epoch, &self.addr);
	else if (exists && !cluster_is_outside(cl))
		cluster_item_set(cl, CLUSTER_ITEM_REMOVED, key_of(cl->id, key), span_of(NULL, 0));
}

static bool has_exited(const struct gossip_member *m, struct mono now)
{
	return mono_reached(now, mono_add_ms(m->heard_at, EXITED_MS)) &&
	       mono_reached(now, mono_add_ms(m->since, EXITED_MS));
}

void cluster_removal_tick(struct cluster *cl)
{
	struct gossip_time t;
	struct gossip_member m;

	update_own_item(cl);
	t = cluster_enter(cl);
	for (size_t i = gossip_count(cl->gossip); i-- > 0 && !cluster_connectivity(cl).lagging;)
		if (gossip_member_at(cl->gossip, i, &m) && m.state >= GOSSIP_DEAD &&
			has_exited(&m, t.now) && cluster_is_removed(cl, m.id))
			gossip_forget(cl->gossip, t, m.id);
	cluster_done(cl, t);
}
