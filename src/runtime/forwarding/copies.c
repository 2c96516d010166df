#include "runtime/forwarding/copies.h"

#include "base/fnv.h"
#include "base/prng.h"
#include "config/access/listing.h"
#include "config/access/table.h"
#include "config/routing/keys.h"
#include "config/routing/nodes.h"
#include "runtime/forwarding/choice.h"

_Static_assert(1 + CONFIG_ROUTE_NODES_MAX * sizeof(uint64_t) + COPY_BYTES <= UINT8_MAX,
	"a copy fits `extra`");

/* --- announcements --- */

struct forwarding_copy forwarding_own_copy(
	const struct snapshot *v, const struct generation *g, const struct config_route *r)
{
	const struct snapshot_backend *b = &v->backends[generation_backend_slot(g, r->backend)];
	struct forwarding_copy copy = {.share = COPY_FULL_SHARE};

	if (config_route_leaves_out(r, g->config->node) || !forwarding_route_is_usable(v, g, r))
		return copy;
	copy.servers = r->split != NULL;
	if (r->split || b->uses_backups)
		return copy;
	for (size_t i = 0; i < b->backups_begin; i++)
		copy.servers += b->servers[i].ejection.state == b->ejection.state;
	if (config_route_balance(r, b->conf->balance) == BALANCE_FIRST)
		copy.servers = copy.servers > 0;
	else if (b->ejection.state != OUTLIER_IN_SERVICE)
		copy.share = b->ejection.share;
	return copy;
}

struct span forwarding_encode_copy(
	struct forwarding_copy copy, struct span nodes, uint8_t buf[UINT8_MAX])
{
	struct wire_writer w = wire_write(buf + nodes.n, UINT8_MAX - nodes.n);

	if (nodes.n == 0)
		wire_put_u8(&w, 0);
	wire_put_u16(&w, copy.servers);
	wire_put_u8(&w, copy.share);
	return span_of(buf, nodes.n + wire_written(&w));
}

bool forwarding_decode_copy(const struct announced_route *r, struct forwarding_copy *ret)
{
	struct wire_reader extra = wire_read(r->extra);

	wire_bytes(&extra, wire_u8(&extra) * sizeof(uint64_t));
	ret->servers = wire_u16(&extra);
	ret->share = wire_u8(&extra);
	return !extra.failed;
}

bool forwarding_spreads_to(const struct forwarding_listener *to, const struct config_listener *l,
	const struct config_route *r)
{
	struct announced_route entry = route_listing_entry(l, (size_t)(r - l->routes));
	const struct announced_route *same;

	entry.pattern = r->n_names > 0 ? r->names[0] : "";
	same = config_route_spreads(r) ? route_table_same(to->routes, &entry) : NULL;
	return same && forwarding_decode_copy(same, &(struct forwarding_copy){0});
}

/* --- the choice --- */

void forwarding_add_copy(struct forwarding_copies *list, struct forwarding_copy copy)
{
	size_t at = 0;

	while (at < list->n && list->all[at].node < copy.node)
		at++;
	if (list->n == FORWARDING_NODES_MAX || (at < list->n && list->all[at].node == copy.node))
		return;
	memmove(list->all + at + 1, list->all + at, (list->n++ - at) * sizeof(copy));
	list->all[at] = copy;
}

static unsigned turns_of(const struct forwarding_copy *c, uint64_t least_share)
{
	return c->share >= least_share ? c->servers : 0;
}

/* Each round starts at another server. Otherwise a client that alternates between a page and an image would
 * send all pages to one of two copies. */
static const struct forwarding_copy *find_turn(
	const struct forwarding_copies *list, uint64_t ticket, uint64_t least_share)
{
	const struct forwarding_copy *c = list->all;
	uint64_t total = 0, turn;

	for (size_t i = 0; i < list->n; i++)
		total += turns_of(&list->all[i], least_share);
	if (total == 0)
		return NULL;
	turn = (ticket % total + prng_mix(ticket / total) % total) % total;
	for (; turn >= turns_of(c, least_share); c++)
		turn -= turns_of(c, least_share);
	return c;
}

uint64_t forwarding_copy_by_turn(
	const struct forwarding_copies *list, uint64_t ticket, uint64_t random)
{
	const struct forwarding_copy *c = find_turn(list, ticket, random % COPY_FULL_SHARE + 1);

	return c ? c->node : 0;
}

uint64_t forwarding_copy_by_client(const struct forwarding_copies *list, const struct addr *client)
{
	uint8_t source[ADDR_SOURCE_BYTES];

	addr_source_key(client, source);
	return forwarding_copy_by_hash(list, fnv64(FNV64_START, span_of(source, sizeof(source))));
}

uint64_t forwarding_copy_by_hash(const struct forwarding_copies *list, uint64_t hash)
{
	uint64_t best = 0, node = 0;

	for (const struct forwarding_copy *c = list->all; c < list->all + list->n; c++) {
		uint64_t score = prng_mix(hash ^ prng_mix(c->node));

		if (c->servers > 0 && score >= best) {
			best = score;
			node = c->node;
		}
	}
	return node;
}
