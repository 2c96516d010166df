#include "runtime/forwarding/nodes.h"

#include "base/fnv.h"
#include "config/routing/keys.h"

_Static_assert(1 + CONFIG_ROUTE_NODES_MAX * sizeof(uint64_t) <= UINT8_MAX, "a list fits `extra`");

static uint64_t hash_name(const char *node)
{
	return fnv64(FNV64_START, span_str(node));
}

struct span forwarding_encode_nodes(const struct config_route *r, uint8_t buf[UINT8_MAX])
{
	struct wire_writer w = wire_write(buf, UINT8_MAX);

	if (config_route_has_nodes(r)) {
		wire_put_u8(&w, (uint8_t)r->n_nodes);
		for (size_t i = 0; i < r->n_nodes; i++)
			wire_put_u64(&w, hash_name(r->nodes[i]));
	}
	return span_of(buf, wire_written(&w));
}

bool forwarding_has_nodes(const struct announced_route *r)
{
	return r && r->extra.n > 0 && r->extra.p[0] > 0;
}

bool forwarding_leaves_out(const struct announced_route *r, const char *node)
{
	struct wire_reader list;
	uint64_t wanted;

	if (!forwarding_has_nodes(r))
		return false;
	list = wire_read(r->extra);
	wanted = hash_name(node);
	for (unsigned n = wire_u8(&list); n > 0; n--)
		if (wire_u64(&list) == wanted)
			return false;
	return true;
}

enum forwarding_reach forwarding_reach_route(const struct forwarding *f,
	const struct forwarding_arrival *a, const struct forwarding_listener *to, struct span host,
	const struct config_route *r)
{
	enum forwarding_reach reach = forwarding_reach(f, a, to, host, true);

	if (reach == FORWARDING_UNREACHABLE && config_route_has_nodes(r) &&
		!config_route_leaves_out(r, to->node->name) &&
		!forwarding_skips_lists(a->listener, to) && to->has_tls == a->listener->has_tls &&
		strcmp(to->name, a->listener->name) == 0)
		return FORWARDING_REACHABLE;
	return reach;
}
