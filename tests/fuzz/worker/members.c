#include "members.h"

#include "base/bug.h"
#include "config/access/listing.h"
#include "configs.h"
#include "runtime/access/members.h"

enum { BYTES_MAX = 4096 };

const struct forwarding_key members_key = {1, "the key of the hop"};

static struct span old_announcement;

struct routes {
	struct wire_writer w;
	bool are_usable;
};

static struct span written(const struct wire_writer *w)
{
	BUG_ON(w->failed);
	return span_of(w->start, wire_written(w));
}

static void put_vip(struct wire_writer *w)
{
	const struct addr vip = configs_address(HOST_VIP, 0);
	uint8_t ip[16];

	addr_to_ipv6(&vip, ip);
	wire_put_bytes(w, span_of(ip, sizeof(ip)));
}

static void put_route(void *arg, struct announced_route *entry, const struct config_route *from)
{
	struct routes *r = arg;

	if (from && r->are_usable)
		entry->flags |= ANNOUNCED_USABLE;
	announcement_put_route(&r->w, entry);
}

static void put_forwarding(struct wire_writer *parts)
{
	uint8_t bytes[64];
	struct wire_writer w = wire_write(bytes, sizeof(bytes));

	wire_put_u16(&w, PORT_CLUSTER);
	wire_put_u8(&w, 1);
	wire_put_u64(&w, members_key.id);
	wire_put_u8(&w, 1);
	put_vip(&w);
	wire_put_u8(&w, 1); /* reserved */
	wire_put_u8(&w, 0); /* no VIP is barred */
	announcement_put_part(parts, ANNOUNCED_PART_FORWARDING, written(&w));
}

static void put_listener(struct wire_writer *w, const struct snapshot *v,
	const struct config_listener *l, bool is_usable)
{
	uint8_t route_bytes[BYTES_MAX], part_bytes[BYTES_MAX], bind_bytes[ANNOUNCED_BIND_BYTES];
	struct routes routes = {wire_write(route_bytes, BYTES_MAX), is_usable};
	struct wire_writer parts = wire_write(part_bytes, BYTES_MAX);
	struct wire_writer bind = wire_write(bind_bytes, sizeof(bind_bytes));
	struct access_users users = access_current_users(v);

	put_vip(&bind);
	wire_put_u16(&bind, l->binds[0].addr.port);
	route_listing_run(&(struct route_listing){
		l, l->tls ? l->tls->certs : NULL, &users, put_route, &routes});
	announcement_put_part(&parts, ANNOUNCED_PART_ROUTES, written(&routes.w));
	put_forwarding(&parts);
	announcement_put_listener(
		w, &(struct announced_listener){l->name, l->tls ? ANNOUNCED_TLS : 0, written(&bind),
			   span_str(""), written(&parts)});
}

static struct span announce(const struct snapshot *v, bool is_usable, uint8_t bytes[BYTES_MAX])
{
	struct wire_writer w = wire_write(bytes, BYTES_MAX);

	wire_put_u8(&w, ANNOUNCEMENT_VERSION);
	for (size_t i = 0; i < v->config->n_listeners; i++)
		if (v->config->listeners[i].mode == MODE_HTTP)
			put_listener(&w, v, &v->config->listeners[i], is_usable);
	return written(&w);
}

void members_start(const struct snapshot *first)
{
	static uint8_t bytes[BYTES_MAX];

	old_announcement = announce(first, true, bytes);
}

struct snapshot_directory *members_directory(const struct snapshot *v, enum members state)
{
	const struct forwarding_keys keys = {{members_key}, 1};
	struct arena *a = arena_new();
	struct snapshot_directory *d = arena_alloc(a, sizeof(*d));
	uint8_t bytes[BYTES_MAX];
	struct span current = announce(v, state != MEMBERS_UNUSABLE, bytes);
	struct forwarding_member all[3];

	for (enum host id = HOST_SELF; id <= HOST_OLD_MEMBER; id++) {
		bool is_dead = id != HOST_SELF && state == MEMBERS_DEAD;

		all[id - HOST_SELF] = (struct forwarding_member){.id = id,
			.name = "member",
			.addr = configs_address(id, PORT_CLUSTER),
			.is_self = id == HOST_SELF,
			.is_live = !is_dead,
			.is_dead = is_dead,
			.addresses = span_str(""),
			.announcement = id == HOST_OLD_MEMBER ? old_announcement : current};
	}
	d->users = 1;
	d->arena = a;
	d->hosts = directory_new(a, 0);
	directory_finish(d->hosts, 0);
	if (config_has_listener(v->config, MODE_HTTP))
		d->forwarding =
			forwarding_new(a, all, state == MEMBERS_PAIR ? 2 : 3, &keys, v->generation);
	return d;
}
