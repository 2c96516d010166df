#include "runtime/forwarding/table.h"

#include "config/access/prepare.h"
#include "config/access/table.h"
#include "config/routing/condition_wire.h"
#include "runtime/forwarding/internal.h"

enum { IP_BYTES = 16, KEY_ID_BYTES = 8, SERVER_BYTES = ANNOUNCED_BIND_BYTES + 1, ROUTE_BYTES = 6 };

struct builder {
	struct arena *arena;
	struct forwarding *table;
	struct config_index routes;	   /* encoded routes -> the first listener that has them */
	const struct config_listener *own; /* any of this node's listeners; may be NULL */
};

const struct forwarding_node *forwarding_node(const struct forwarding *f, uint64_t id)
{
	for (size_t i = 0; f && i < f->n_nodes; i++)
		if (f->nodes[i].id == id)
			return &f->nodes[i];
	return NULL;
}

const struct forwarding_key *forwarding_key(const struct forwarding *f, uint64_t id)
{
	for (size_t i = 0; f && i < f->keys.n; i++)
		if (f->keys.all[i].id == id)
			return &f->keys.all[i];
	return NULL;
}

bool forwarding_binds_cover(struct forwarding_addrs binds, const struct addr *a)
{
	for (const struct addr *b = binds.all; b < binds.all + binds.n; b++)
		if (b->port == a->port &&
			(addr_is_any(b) ? b->family == AF_INET6 || a->family == AF_INET
					: addr_ip_eq(a, b)))
			return true;
	return false;
}

const struct config_condition *forwarding_condition(const struct forwarding *f,
	const struct config_listener *own, const struct announced_route *route)
{
	const struct config_route *equal;
	size_t found;

	if (route->flags & ANNOUNCED_PRIVATE_CONDITION)
		return NULL;
	equal = own ? config_route_with_condition(own, route) : NULL;
	if (equal)
		return equal->match;
	found = config_index_find(&f->conditions, (size_t)route->condition, span_str(""));
	return found == CONFIG_INDEX_NONE ? NULL : (const struct config_condition *)found;
}

/* --- nodes and their listeners --- */

/* Decodes addresses of `size` bytes each, with a port if there is room for one. */
static struct forwarding_addrs read_addrs(struct arena *a, struct span bytes, size_t size)
{
	size_t n = bytes.n / size;
	struct addr *all = arena_array(a, n, sizeof(*all));

	for (size_t i = 0; i < n; i++) {
		const uint8_t *p = bytes.p + i * size;

		all[i] = addr_from_ipv6(p, 0);
		all[i].port = size > IP_BYTES ? (uint16_t)(p[IP_BYTES] << 8 | p[IP_BYTES + 1]) : 0;
	}
	return (struct forwarding_addrs){all, n};
}

static struct forwarding_addrs read_vips(struct arena *a, struct wire_reader *r)
{
	return read_addrs(a, wire_bytes(r, (size_t)wire_u8(r) * IP_BYTES), IP_BYTES);
}

static const struct forwarding_key *common_key(const struct forwarding_keys *own, struct span ids)
{
	for (size_t i = 0; i < own->n; i++)
		for (struct wire_reader r = wire_read(ids); wire_left(&r) >= KEY_ID_BYTES;)
			if (wire_u64(&r) == own->all[i].id)
				return &own->all[i];
	return NULL;
}

/* Returns the table for the next listener. Listeners with equal routes share one. */
static const struct route_table *read_route_table(struct builder *b, struct span encoded)
{
	const struct forwarding *f = b->table;
	size_t first;

	if (encoded.n == 0)
		return NULL;
	first = config_index_add(&b->routes, 0, encoded, f->n_listeners);
	return first < f->n_listeners ? f->listeners[first].routes
				      : route_table_new(b->arena, encoded);
}

/* Decodes only new conditions, so nodes with equal files compile no regular expression here. */
static void add_conditions(struct builder *b, struct span part)
{
	for (struct wire_reader r = wire_read(part); wire_left(&r) > 0 && !r.failed;) {
		struct announced_route with = {.condition = wire_u64(&r), .path = ""};
		struct span encoded = wire_bytes(&r, wire_u16(&r));

		if (!r.failed && !forwarding_condition(b->table, b->own, &with))
			config_index_add(&b->table->conditions, (size_t)with.condition,
				span_str(""), (uintptr_t)condition_decode(b->arena, encoded));
	}
}

static void add_listener(
	struct builder *b, struct forwarding_node *node, const struct announced_listener *l)
{
	struct forwarding *f = b->table;
	struct wire_reader r = wire_read(announcement_part(l, ANNOUNCED_PART_FORWARDING));
	uint16_t port = wire_u16(&r);
	struct span ids = wire_bytes(&r, (size_t)wire_u8(&r) * KEY_ID_BYTES);
	struct forwarding_addrs vips = read_vips(b->arena, &r), barred;
	uint64_t outer_access;
	struct span outer;

	wire_u8(&r); /* reserved */
	barred = read_vips(b->arena, &r);
	if (r.failed)
		return;
	node->addr.port = port;
	node->forwards = true;
	node->key = common_key(&f->keys, ids);
	node->vips = vips;
	node->barred = barred;
	outer_access = wire_u64(&r); /* only the part of an inner listener has more */
	outer = wire_bytes(&r, (size_t)wire_u16(&r) * ANNOUNCED_BIND_BYTES);
	add_conditions(b, announcement_part(l, ANNOUNCED_PART_CONDITIONS));
	f->has_peers |= !node->is_self;
	f->listeners[f->n_listeners] = (struct forwarding_listener){.node = node,
		.name = arena_strdup(b->arena, l->name),
		.has_tls = l->flags & ANNOUNCED_TLS,
		.is_inner = !r.failed,
		.outer_access = r.failed ? 0 : outer_access,
		.binds = read_addrs(b->arena, r.failed ? l->binds : outer, ANNOUNCED_BIND_BYTES),
		.public_binds = read_addrs(b->arena, announcement_part(l, ANNOUNCED_PART_PUBLIC),
			ANNOUNCED_BIND_BYTES),
		.routes = read_route_table(b, announcement_part(l, ANNOUNCED_PART_ROUTES)),
		.away = route_table_new(b->arena, announcement_part(l, ANNOUNCED_PART_AWAY))};
	f->n_listeners++;
}

static void add_node(struct builder *b, const struct forwarding_member *m)
{
	struct forwarding_node *node = &b->table->nodes[b->table->n_nodes++];
	struct wire_reader r = announcement_open(m->announcement), record = wire_read(m->addresses);
	bool is_known = wire_u8(&record) == 1; /* control/security/bans/trusted.h */
	struct announced_listener l;

	*node = (struct forwarding_node){.id = m->id,
		.name = arena_strdup(b->arena, m->name),
		.addr = m->addr,
		.is_self = m->is_self,
		.is_live = m->is_live && !m->is_outdated,
		.is_dead = m->is_dead,
		.addresses = read_addrs(b->arena,
			wire_bytes(&record, is_known ? wire_left(&record) : 0), IP_BYTES)};
	if (m->is_self)
		b->table->self = m->id;
	while (announcement_next_listener(&r, &l))
		add_listener(b, node, &l);
}

/* --- the balancers' routes --- */

static bool is_at(const struct forwarding_listener *l, const struct forwarding_node *balancer,
	const struct addr *a)
{
	const struct forwarding_node *n = l->node;

	if (!forwarding_binds_cover(l->binds, a))
		return false;
	if (addr_is_loopback(a))
		return n == balancer || addr_is_loopback(&n->addr);
	return addr_ip_eq(a, &n->addr) || addr_ip_among(a, n->addresses.all, n->addresses.n);
}

/* Finds the listener behind a server's address. Several nodes may have one address, such as that of
 * a container bridge, which then stands for none of them. */
static const struct forwarding_listener *find_server(
	const struct forwarding *f, const struct forwarding_node *balancer, const struct addr *a)
{
	const struct forwarding_listener *found = NULL;
	unsigned n = 0;

	for (const struct forwarding_listener *l = f->listeners; l < f->listeners + f->n_listeners;
		l++) {
		if (!is_at(l, balancer, a))
			continue;
		if (addr_ip_eq(a, &l->node->addr))
			return l;
		found = l;
		n++;
	}
	return n == 1 ? found : NULL;
}

static void read_pool(struct builder *b, const struct forwarding_node *balancer,
	struct wire_reader *r, struct forwarding_pool *ret)
{
	struct span servers;
	struct forwarding_addrs addrs;
	unsigned flags;

	ret->id = wire_u16(r);
	flags = wire_u8(r);
	ret->sends_proxy = flags & PASSTHROUGH_SENDS_PROXY;
	ret->spreads = flags & PASSTHROUGH_SPREADS;
	servers = wire_bytes(r, (size_t)wire_u16(r) * SERVER_BYTES);
	addrs = read_addrs(b->arena, servers, SERVER_BYTES);
	ret->servers = arena_array(b->arena, addrs.n, sizeof(*ret->servers));
	for (size_t i = 0; i < addrs.n; i++) {
		struct forwarding_server *s = &ret->servers[ret->n];

		s->listener = find_server(b->table, balancer, &addrs.all[i]);
		s->flags = servers.p[(i + 1) * SERVER_BYTES - 1];
		ret->n += s->listener != NULL;
		b->table->is_marked_down |=
			s->listener && s->listener->node->is_self && s->flags & PASSTHROUGH_DOWN;
	}
}

static const struct forwarding_pool *find_pool(const struct forwarding_front *front, uint16_t id)
{
	for (size_t i = 0; id != FORWARDING_NO_POOL && i < front->n_pools; i++)
		if (front->pools[i].id == id)
			return &front->pools[i];
	return NULL;
}

static void read_routes(struct builder *b, struct wire_reader *r, struct forwarding_front *front)
{
	size_t room = wire_left(r) / ROUTE_BYTES + 1;
	int same;

	front->match = hostmatch_new(b->arena);
	front->routes = arena_array(b->arena, room, sizeof(*front->routes));
	for (size_t n = 0; n < room && wire_left(r) > 0 && !r->failed; n++) {
		const char *pattern = announcement_string(r);
		unsigned flags;

		front->routes[n].id = wire_u16(r);
		front->routes[n].pool = find_pool(front, wire_u16(r));
		flags = wire_u8(r);
		front->routes[n].is_restricted = flags & PASSTHROUGH_RESTRICTED;
		front->routes[n].spreads = flags & PASSTHROUGH_SPREADS;
		if (!r->failed && pattern[0])
			hostmatch_add(front->match, span_str(pattern), (int)n, &same);
		else if (!r->failed)
			hostmatch_add_any(front->match, (int)n, &same);
	}
}

static void add_front(
	struct builder *b, struct forwarding_node *node, const struct announced_listener *l)
{
	struct wire_reader r = wire_read(announcement_part(l, ANNOUNCED_PART_PASSTHROUGH));
	struct forwarding_front *front;
	uint16_t fallback, plain;

	if (wire_left(&r) == 0)
		return;
	front = arena_alloc(b->arena, sizeof(*front));
	front->node = node;
	front->binds = read_addrs(b->arena, l->binds, ANNOUNCED_BIND_BYTES);
	front->accepts_proxy = l->flags & ANNOUNCED_PROXY;
	front->is_opaque = wire_u8(&r) & PASSTHROUGH_OPAQUE;
	node->vips = read_vips(b->arena, &r);
	fallback = wire_u16(&r);
	plain = wire_u16(&r);
	front->n_pools = wire_u16(&r);
	if (front->n_pools > wire_left(&r))
		return;
	front->pools = arena_array(b->arena, front->n_pools, sizeof(*front->pools));
	for (size_t i = 0; i < front->n_pools; i++)
		read_pool(b, node, &r, &front->pools[i]);
	front->fallback =
		(struct forwarding_front_route){UINT16_MAX, .pool = find_pool(front, fallback)};
	front->plain = (struct forwarding_front_route){UINT16_MAX, .pool = find_pool(front, plain)};
	front->fallback.spreads = front->fallback.pool && front->fallback.pool->spreads;
	front->plain.spreads = front->plain.pool && front->plain.pool->spreads;
	read_routes(b, &r, front);
	front->is_opaque |= r.failed;
	front->next = b->table->fronts;
	b->table->fronts = front;
}

static size_t count_listeners(const struct forwarding_member *members, size_t n)
{
	struct announced_listener l;
	size_t count = 0;

	for (size_t i = 0; i < n; i++)
		for (struct wire_reader r = announcement_open(members[i].announcement);
			announcement_next_listener(&r, &l);)
			count++;
	return count;
}

const struct forwarding *forwarding_new(struct arena *a, const struct forwarding_member *members,
	size_t n, const struct forwarding_keys *keys, const struct generation *g)
{
	struct forwarding *f = arena_alloc(a, sizeof(*f));
	struct builder b = {
		a, f, {.arena = a}, g->config->n_listeners > 0 ? g->config->listeners : NULL};
	struct announced_listener l;

	n = n < FORWARDING_NODES_MAX ? n : FORWARDING_NODES_MAX;
	f->keys = *keys;
	f->conditions.arena = a;
	f->source = g->config->cluster.bind;
	f->source.port = 0;
	f->nodes = arena_array(a, n, sizeof(*f->nodes));
	f->listeners = arena_array(a, count_listeners(members, n), sizeof(*f->listeners));
	for (size_t i = 0; i < n; i++)
		add_node(&b, &members[i]);
	for (size_t i = 0; i < n; i++)
		for (struct wire_reader r = announcement_open(members[i].announcement);
			(members[i].is_live || members[i].is_self) &&
			announcement_next_listener(&r, &l);)
			add_front(&b, &f->nodes[i], &l);
	f->generation = g->number;
	f->n_overlays = g->n_listeners;
	f->overlays = arena_array(a, g->n_listeners, sizeof(*f->overlays));
	for (size_t i = 0; i < g->n_listeners; i++)
		if (g->listeners[i] && g->listeners[i]->mode == MODE_HTTP)
			f->overlays[i] = forwarding_overlay_new(a, f, g->listeners[i]);
	for (size_t i = 0; i < g->n_listeners; i++)
		f->is_contested |= f->overlays[i].has_contested;
	return f;
}
