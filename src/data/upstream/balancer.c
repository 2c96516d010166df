#include "data/upstream/balancer.h"

#include "data/io/loop.h"

#include <sodium.h>
#include <stdatomic.h>

enum {
	/* Limits reselection when another worker takes the last slot between selecting and counting. */
	CHOICES_MAX = 8,
};

/* The hash has no secret, because the result must be the same on every node and after a restart. A client
 * that chooses its address or key can therefore target one server; only the limits restrain that. */
uint64_t balancer_hash(struct span text)
{
	static const uint8_t key[crypto_shorthash_KEYBYTES] = "aegislb balance";
	uint64_t hash;

	crypto_shorthash((uint8_t *)&hash, text.p, text.n, key);
	return hash ? hash : 1;
}

static uint64_t hash_address(const struct addr *client)
{
	uint8_t source[ADDR_SOURCE_BYTES];

	addr_source_key(client, source);
	return balancer_hash(span_of(source, sizeof(source)));
}

/* A request with a key uses the ring of balance = "source", and one without takes its turn. */
static inline enum balance_algo algo_for(
	const struct snapshot_backend *b, const struct balancer_state *ch)
{
	enum balance_algo algo = balancer_algo(b, ch->balance);

	if (algo != BALANCE_HASH)
		return algo;
	return ch->has_key ? BALANCE_SOURCE : BALANCE_ROUNDROBIN;
}

/* Updates the indexes in tried[] after a snapshot change, which may move or remove servers. */
static void translate_tried(
	struct balancer_state *ch, const struct snapshot *v, const struct snapshot_backend *b)
{
	unsigned kept = 0;

	if (ch->snapshot_number == v->number || ch->n_tried == 0) {
		ch->snapshot_number = v->number;
		return;
	}
	ch->snapshot_number = v->number;
	for (unsigned t = 0; t < ch->n_tried; t++)
		for (size_t i = 0; i < b->n_servers; i++)
			if (b->servers[i].id == ch->tried_ids[t]) {
				ch->tried[kept] = (uint16_t)i;
				ch->tried_ids[kept++] = b->servers[i].id;
				break;
			}
	ch->n_tried = (uint8_t)kept;
}

/* Finding a host's only server once saves each connection a walk past all the others. */
static int find_only(const struct snapshot_backend *b, uint64_t excluded)
{
	int only = BALANCE_NONE;

	for (size_t i = 0; i < b->backups_end; i++) {
		if (excluded >> b->servers[i].tag & 1)
			continue;
		if (only != BALANCE_NONE)
			return BALANCE_NONE;
		only = (int)i;
	}
	return only;
}

/* Servers without an announcement may serve any name, so they always remain. Every node that uses
 * ACME responds to the challenges of all others. */
static void look_up_host(const struct snapshot *v, uint16_t backend, struct balancer_host *h)
{
	uint64_t tags = v->backends[backend].tags;
	struct directory_result found = {.serving = v->directory->hosts->acme & tags};

	if (!span_eq(h->alpn, span_str("acme-tls/1")))
		found = directory_search(v->directory->hosts, h->name, tags);
	h->snapshot_number = v->number;
	h->backend = backend;
	h->cursor = found.cursor;
	h->excluded = found.serving || tags & DIRECTORY_UNANNOUNCED
			      ? tags & ~(found.serving | DIRECTORY_UNANNOUNCED)
			      : 0;
	h->only = find_only(&v->backends[backend], h->excluded);
}

/* Sets ch->excluded. Returns the round-robin position to use. If no node is known to serve the name,
 * the exclusion is a guess, and a retry drops it. */
static inline _Atomic uint64_t *restrict_to_host(
	struct loop *loop, const struct snapshot *v, uint16_t backend, struct balancer_state *ch)
{
	struct balancer_host *h = ch->host;

	ch->excluded = 0;
	if (v->backends[backend].tags > DIRECTORY_UNANNOUNCED && h && h->name.n > 0) {
		if (h->snapshot_number != v->number || h->backend != backend)
			look_up_host(v, backend, h);
		ch->excluded = h->cursor || ch->n_tried == 0 ? h->excluded : 0;
		if (h->cursor)
			return h->cursor;
	}
	return &loop->load->tickets[backend].next;
}

/* Returns the client's round-robin position. Retries keep it, so each client advances the rotation
 * once. */
static uint64_t ticket_of(
	const struct snapshot_backend *b, _Atomic uint64_t *cursor, struct balancer_state *ch)
{
	if (!ch->has_ticket) {
		ch->ticket = ch->excluded
				     ? balance_next_ticket(b->plan, cursor, ch->excluded)
				     : atomic_fetch_add_explicit(cursor, 1, memory_order_relaxed);
		ch->has_ticket = true;
	}
	return ch->ticket;
}

static struct balance_draw draw_for(struct loop *loop, const struct snapshot_backend *b,
	_Atomic uint64_t *cursor, const struct addr *client, struct balancer_state *ch)
{
	enum balance_algo algo = algo_for(b, ch);
	struct balance_draw d = {
		.active = loop->load->active,
		.tried = ch->tried,
		.n_tried = ch->n_tried,
		.excluded = ch->excluded,
	};

	/* Other algorithms only break ties, and must not disturb another route's round robin. */
	if (algo == BALANCE_ROUNDROBIN || b->route_algos == 0)
		d.ticket = ticket_of(b, cursor, ch);
	else
		d.ticket = prng_next(&loop->prng);
	if (algo == BALANCE_SOURCE)
		d.source_hash = ch->has_key ? ch->ticket : hash_address(client);
	else if (algo == BALANCE_RANDOM2)
		d.random = prng_next(&loop->prng);
	return d;
}

static bool is_ruled_out(
	const struct snapshot_backend *b, const struct balancer_state *ch, size_t i)
{
	for (unsigned t = 0; t < ch->n_tried; t++)
		if (ch->tried[t] == i)
			return true;
	return ch->excluded >> b->servers[i].tag & 1;
}

/* Returns the index of the sticky server, or BALANCE_NONE if it was removed, has failed this
 * client or must be left. */
static int find_preferred(const struct snapshot_backend *b, const struct balancer_state *ch)
{
	for (size_t i = 0; ch->has_preferred && i < b->n_servers; i++)
		if (snapshot_server_has_hash(&b->servers[i], ch->preferred))
			return is_ruled_out(b, ch, i) || snapshot_moves_bound_clients(
								 b, &b->servers[i], ch->host_id)
				       ? BALANCE_NONE
				       : (int)i;
	return BALANCE_NONE;
}

/* Picks a server. Uses the backup servers once every other server has failed this client. */
static inline __attribute__((always_inline)) int pick(const struct snapshot_backend *b,
	const struct balancer_state *ch, const struct balance_draw *draw)
{
	int i = b->plan ? balance_pick_by(b->plan, algo_for(b, ch), draw) : BALANCE_NONE;

	if (i != BALANCE_NONE)
		return i;
	if (b->backup_plan)
		return balance_pick_by(b->backup_plan, algo_for(b, ch), draw);
	for (size_t k = b->backups_begin; k < b->backups_end; k++)
		if (!is_ruled_out(b, ch, k))
			return (int)k;
	return BALANCE_NONE;
}

/* Picks a server for a request while some are ejected. Those still come before the backups, which are
 * only for servers that are down. */
static __attribute__((noinline)) int pick_despite_ejections(struct loop *loop,
	const struct snapshot_backend *b, const struct balancer_state *ch,
	const struct balance_draw *draw)
{
	enum balance_algo algo = algo_for(b, ch);
	struct balance_draw trial = *draw;
	int i;

	if (!ch->is_request || algo == BALANCE_FIRST)
		return pick(b, ch, draw);
	if (algo == BALANCE_SOURCE) {
		i = pick(b, ch, draw);
		if (i < 0 || !snapshot_moves_bound_clients(b, &b->servers[i], ch->host_id))
			return i;
	} else {
		trial.ticket = prng_next(&loop->prng);
		i = balance_pick_by(b->plan, BALANCE_ROUNDROBIN, &trial);
	}
	/* A client whose cookie names a server that it must leave needs one that works. */
	if (i >= 0 && ch->n_tried == 0 && !ch->has_preferred &&
		snapshot_admits_trial(&b->servers[i].ejection, prng_next(&loop->prng)))
		return i;
	i = balance_pick_by(b->best_plan, algo, draw);
	if (i != BALANCE_NONE)
		return i;
	/* A second attempt at the others is better than one at a server that fails its visitors. */
	i = pick(b, ch, draw);
	return i >= 0 && outlier_leaves(&b->servers[i].ejection.leavers, ch->host_id) ? BALANCE_NONE
										      : i;
}

static inline bool take_slot(struct loop *loop, const struct snapshot_backend *b, uint16_t backend,
	int i, struct selected_server *ret)
{
	if (!load_enter_server(loop->load, b->servers[i].id, b->servers[i].max_connections))
		return false;
	fair_queue_taken(loop->load->slots, backend, loop->index, loop_now(loop));
	*ret = (struct selected_server){b->servers[i].id, (uint16_t)i};
	return true;
}

enum upstream_choice balancer_select(struct loop *loop, uint16_t backend, const struct addr *client,
	struct balancer_state *ch, struct selected_server *ret)
{
	const struct snapshot *v = loop_snapshot(loop);
	const struct snapshot_backend *b = &v->backends[backend];
	_Atomic uint64_t *cursor;
	struct balance_draw draw;
	int preferred;

	translate_tried(ch, v, b);
	if (!b->conf)
		return UPSTREAM_GONE;
	cursor = restrict_to_host(loop, v, backend, ch);
	preferred = ch->excluded && ch->n_tried == 0 && ch->host->only >= 0 ? ch->host->only
									    : find_preferred(b, ch);
	if (preferred >= 0)
		return take_slot(loop, b, backend, preferred, ret) ? UPSTREAM_CHOSEN
								   : UPSTREAM_FULL;
	draw = draw_for(loop, b, cursor, client, ch);
	for (unsigned n = 0; n < CHOICES_MAX; n++) {
		int i = b->best_plan ? pick_despite_ejections(loop, b, ch, &draw)
				     : pick(b, ch, &draw);

		if (i == BALANCE_NONE)
			return ch->n_tried > 0 ? UPSTREAM_TRIED_ALL : UPSTREAM_NONE;
		if (i == BALANCE_FULL)
			break;
		if (take_slot(loop, b, backend, i, ret))
			return UPSTREAM_CHOSEN;
	}
	return UPSTREAM_FULL;
}

bool balancer_binds(const struct snapshot_backend *b, const struct balancer_state *ch,
	const struct snapshot_server *s)
{
	return (ch->has_preferred && snapshot_server_has_hash(s, ch->preferred)) ||
	       algo_for(b, ch) == BALANCE_SOURCE;
}

bool balancer_may_move(struct loop *loop, uint16_t backend, struct balancer_state *ch,
	const struct snapshot_server *s)
{
	const struct snapshot *v = loop_snapshot(loop);
	const struct snapshot_backend *b = &v->backends[backend];

	if (balancer_binds(b, ch, s) || algo_for(b, ch) == BALANCE_FIRST)
		return snapshot_moves_bound_clients(b, s, ch->host_id);
	translate_tried(ch, v, b);
	for (size_t i = 0; i < b->backups_end; i++)
		if (&b->servers[i] != s && !is_ruled_out(b, ch, i) &&
			!outlier_leaves(&b->servers[i].ejection.leavers, ch->host_id))
			return true;
	return false;
}

bool balancer_is_exhausted(struct loop *loop, uint16_t backend, struct balancer_state *ch)
{
	const struct snapshot *v = loop_snapshot(loop);
	const struct snapshot_backend *b = &v->backends[backend];

	if (!b->failing_open)
		return false;
	translate_tried(ch, v, b);
	restrict_to_host(loop, v, backend, ch);
	return balance_pick(b->plan, &(struct balance_draw){.tried = ch->tried,
					     .n_tried = ch->n_tried,
					     .excluded = ch->excluded}) == BALANCE_NONE;
}

void balancer_release(struct loop *loop, uint16_t backend, uint32_t server)
{
	load_leave_server(loop->load, server);
	fair_queue_freed(loop->load->slots, backend, loop->index, loop_now(loop));
}

void balancer_add_try(struct balancer_state *ch, uint32_t server, uint16_t server_index)
{
	if (ch->n_tried == BALANCER_TRIES_MAX)
		return;
	ch->tried[ch->n_tried] = server_index;
	ch->tried_ids[ch->n_tried++] = server;
}
