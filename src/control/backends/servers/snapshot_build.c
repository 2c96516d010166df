#include "control/backends/servers/snapshot_build_internal.h"

#include "control/backends/servers/resolved.h"
#include "control/backends/servers/table_internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Slow start scales all weights of the backend, so that a weight of 1 can ramp up too. */
enum { SLOW_START_SCALE = 16 };

static bool is_left_out(const struct server *s)
{
	return s->is_held_back || s->is_skipped;
}

static bool is_ready(const struct server *s)
{
	return s->admin == SERVER_READY && s->weight > 0 && !s->unresolved && !is_left_out(s);
}

static bool has_usable(const struct backend *b, bool backup)
{
	for (size_t i = 0; i < b->n_servers; i++)
		if (b->servers[i]->backup == backup && server_is_usable(b->servers[i]) &&
			!is_left_out(b->servers[i]))
			return true;
	return false;
}

enum backend_choice snapshot_choice(const struct backend *b)
{
	enum backend_choice choice = CHOICE_NONE;

	if (has_usable(b, false))
		return CHOICE_ACTIVE;
	if (has_usable(b, true))
		return CHOICE_BACKUP;
	if (b->conf->on_all_down == ALL_DOWN_REFUSE)
		return CHOICE_NONE;
	for (size_t i = 0; i < b->n_servers; i++)
		if (is_ready(b->servers[i])) {
			choice = CHOICE_DOWN;
			if (b->servers[i]->peers_up)
				return CHOICE_ELSEWHERE;
		}
	return choice;
}

static const struct server *first_usable(const struct backend *b)
{
	for (size_t i = 0; i < b->n_servers; i++)
		if (server_is_usable(b->servers[i]) && !is_left_out(b->servers[i]))
			return b->servers[i];
	return NULL;
}

static bool is_chosen(const struct backend *b, const struct server *s, enum backend_choice choice)
{
	switch (choice) {
	case CHOICE_ACTIVE:
		return server_is_usable(s) && !s->backup;
	case CHOICE_BACKUP:
		return b->conf->backups == BACKUPS_FIRST ? s == first_usable(b)
							 : server_is_usable(s);
	case CHOICE_ELSEWHERE:
		return is_ready(s) && s->peers_up;
	case CHOICE_DOWN:
		return is_ready(s);
	case CHOICE_NONE:
		break;
	}
	return false;
}

static bool is_warming_up(const struct server *s, struct mono now)
{
	return s->up_since.us && mono_diff_us(s->up_since, now) < s->slow_start_ms * 1000;
}

static unsigned share_of(unsigned weight, const struct server *s, struct mono now)
{
	if (!is_warming_up(s, now))
		return weight;
	return health_slow_start_weight(
		weight, mono_diff_us(s->up_since, now), s->slow_start_ms * 1000);
}

uint32_t server_weight_now(const struct server *s, struct mono now)
{
	return share_of(s->weight, s, now);
}

unsigned server_throttle_pct(const struct server *s, struct mono now)
{
	return share_of(100, s, now);
}

static unsigned scale_of(const struct backend *b, struct mono now)
{
	for (size_t i = 0; i < b->n_servers; i++)
		if (is_warming_up(b->servers[i], now))
			return SLOW_START_SCALE;
	return 1;
}

static struct snapshot_server server_entry(
	const struct backend *b, const struct server *s, uint64_t *alias_hashes)
{
	char buf[SERVER_ADDRESS_NAME_MAX];
	const char *name = server_address_name(s, buf);
	struct snapshot_server v = {
		.id = s->id,
		.max_connections = s->max_connections,
		.addr = s->addr,
		.host = s->initial.host.name,
		.refuses_vip = s->refuses_vip,
		.never_passed = !server_is_up(s) && s->checks_passed == 0,
		.name_hash = server_name_hash(b->conf->name, name),
		.alias_hashes = alias_hashes,
		.n_alias_hashes = (uint8_t)b->conf->n_aliases,
		.ejection = {.state = (uint8_t)s->outlier.state,
			.share = s->outlier.share,
			.leavers = s->outlier.leavers,
			.refuge = outlier_any_leave(&s->outlier.leavers) ? s->outlier.refuge : 0},
	};

	for (size_t i = 0; i < b->conf->n_aliases; i++)
		alias_hashes[i] = server_name_hash(b->conf->aliases[i].name, name);
	snprintf(v.name, sizeof(v.name), "%s", s->name);
	return v;
}

/* Returns true if sticky clients and QUIC connections may still use a server that gets no new clients. */
static bool is_kept(const struct server *s)
{
	return s->admin != SERVER_MAINT && server_is_up(s);
}

/* The parts of a snapshot's server list, in order. */
enum tier { TIER_CHOSEN, TIER_BACKUP, TIER_KEPT, TIER_NONE };

static enum tier tier_of(
	const struct backend *b, const struct server *s, enum backend_choice choice)
{
	if (is_left_out(s))
		return TIER_NONE;
	if (is_chosen(b, s, choice))
		return TIER_CHOSEN;
	if (server_is_usable(s))
		return TIER_BACKUP;
	return is_kept(s) ? TIER_KEPT : TIER_NONE;
}

/* Appends the servers of one tier to vb->servers, and describes them at the same index of `targets`. */
static void add_tier(struct snapshot_backend *vb, const struct backend *b,
	const struct snapshot_directory *directory, enum tier tier, struct balance_target *targets,
	struct mono now)
{
	enum backend_choice choice = snapshot_choice(b);
	unsigned scale = scale_of(b, now);

	for (size_t i = 0; i < b->n_servers; i++) {
		const struct server *s = b->servers[i];
		size_t n = vb->n_servers;
		uint8_t tag;

		if (tier_of(b, s, choice) != tier)
			continue;
		vb->servers[n] = server_entry(b, s, vb->servers[n].alias_hashes);
		tag = snapshot_directory_tag(directory, &s->addr);
		vb->servers[n].is_member = s->member || tag;
		vb->servers[n].tag = b->conf->route_by_host ? tag : 0;
		if (tier == TIER_CHOSEN || (tier == TIER_BACKUP && vb->servers[n].tag))
			vb->tags |= UINT64_C(1) << vb->servers[n].tag;
		targets[n] = (struct balance_target){
			.id = s->id,
			.weight = share_of(s->weight * scale, s, now),
			.max_active = s->max_connections,
			.name_hash = vb->servers[n].name_hash,
			.tag = vb->servers[n].tag,
		};
		vb->n_servers++;
	}
}

static struct balance_plan *new_plan(const struct snapshot_backend *vb, enum balance_algo own,
	const struct balance_target *targets)
{
	struct balance_plan *plan = balance_plan_new(own, targets, vb->n_servers);

	for (unsigned algo = 0; plan && vb->route_algos >> algo; algo++)
		if (vb->route_algos & 1u << algo &&
			!balance_plan_add(plan, (enum balance_algo)algo, targets)) {
			balance_plan_free(plan);
			return NULL;
		}
	return plan;
}

/* Orders the states of outlier detection, the best first. */
static unsigned rank_of(const struct snapshot_ejection *e)
{
	return e->state == OUTLIER_EJECTED ? 2u + outlier_any_leave(&e->leavers) + e->leavers.all
					   : e->state == OUTLIER_RETURNING;
}

/* Adds the plan without the ejected servers, if there are any. Changes the weights in `targets`. */
static bool plan_ejections(struct snapshot_backend *vb, struct balance_target *targets)
{
	bool has_ejected = false;

	for (size_t i = 0; i < vb->n_servers; i++) {
		const struct snapshot_ejection *e = &vb->servers[i].ejection;

		has_ejected |= e->state != OUTLIER_IN_SERVICE;
		if (i == 0 || rank_of(e) < rank_of(&vb->ejection))
			vb->ejection = *e;
	}
	if (!has_ejected)
		return true;
	/* Trial requests are drawn by weight, whatever the algorithm. */
	if (!balance_plan_add(vb->plan, BALANCE_ROUNDROBIN, targets))
		return false;
	for (size_t i = 0; i < vb->n_servers; i++)
		if (rank_of(&vb->servers[i].ejection) > rank_of(&vb->ejection))
			targets[i].weight = 0;
	vb->best_plan = new_plan(vb, vb->conf->balance, targets);
	return vb->best_plan != NULL;
}

static bool build_backend(struct snapshot_backend *vb, const struct backend *b,
	const struct snapshot_directory *directory, bool has_quic, struct mono now)
{
	enum backend_choice choice = snapshot_choice(b);
	struct balance_target *targets = calloc(b->n_servers + 1, sizeof(*targets));
	bool balances_backups, has_plans;

	if (!targets || !snapshot_backend_reserve(vb, b->n_servers)) {
		free(targets);
		return false;
	}
	vb->failing_open = choice == CHOICE_DOWN || choice == CHOICE_ELSEWHERE;
	vb->uses_backups = choice == CHOICE_BACKUP;
	vb->restart = (uint8_t)b->restart.state;
	vb->doubts_ended = b->restart.doubts_ended;
	for (size_t i = 0; i < b->n_servers; i++)
		vb->is_in_doubt |= b->servers[i]->presence == PRESENCE_IN_DOUBT;
	vb->n_servers = 0;
	add_tier(vb, b, directory, TIER_CHOSEN, targets, now);
	vb->plan = new_plan(vb, b->conf->balance, targets);
	has_plans = vb->plan && plan_ejections(vb, targets);

	vb->backups_begin = vb->n_servers;
	memset(targets, 0, vb->n_servers * sizeof(*targets)); /* weight 0: not in the next plan */
	add_tier(vb, b, directory, TIER_BACKUP, targets, now);
	vb->backups_end = vb->n_servers;
	balances_backups = b->conf->backups == BACKUPS_ALL && vb->backups_end > vb->backups_begin;
	if (balances_backups)
		vb->backup_plan = new_plan(vb, b->conf->balance, targets);

	if (b->conf->sticky.cookie || has_quic)
		add_tier(vb, b, directory, TIER_KEPT, targets, now);
	free(targets);
	return has_plans && (vb->backup_plan || !balances_backups);
}

static void note_route_algos(struct snapshot *v, const struct config_listener *l)
{
	for (size_t i = 0; i < l->n_routes; i++) {
		const struct config_route *r = &l->routes[i];

		for (size_t k = 0; r->balance.is_set && k < config_route_n_backends(r); k++) {
			uint16_t slot =
				generation_backend_slot(v->generation, config_route_backend(r, k));

			v->backends[slot].route_algos |= 1u << r->balance.algo;
		}
	}
}

static bool has_same_tags(const struct snapshot_directory *a, const struct snapshot_directory *b)
{
	if (a == b || !a || !b)
		return a == b;
	if (a->n_addrs != b->n_addrs)
		return false;
	for (size_t i = 0; i < a->n_addrs; i++)
		if (a->addrs[i].tag != b->addrs[i].tag ||
			!addr_eq(&a->addrs[i].addr, &b->addrs[i].addr))
			return false;
	return true;
}

struct snapshot *snapshot_build(const struct servers *s, struct mono now)
{
	const struct snapshot *last = servers_snapshot(s);
	bool can_share = last && last->generation == s->generation &&
			 has_same_tags(last->directory, s->directory);
	struct snapshot *v = snapshot_new(s->generation);
	bool has_quic = false;

	if (!v)
		return NULL;
	v->number = s->snapshot_number + 1;
	v->directory = snapshot_directory_use(s->directory);
	for (size_t i = 0; i < v->config->n_listeners; i++) {
		has_quic |= v->config->listeners[i].quic;
		if (!can_share)
			note_route_algos(v, &v->config->listeners[i]);
	}
	for (size_t i = 0; i < s->n_backends; i++) {
		const struct backend *b = s->backends[i];
		struct snapshot_backend *vb = &v->backends[b->slot];

		if (can_share && !b->is_stale) {
			*vb = snapshot_backend_use(&last->backends[b->slot]);
			continue;
		}
		if (can_share)
			vb->route_algos = last->backends[b->slot].route_algos;
		if (!build_backend(vb, b, s->directory, has_quic, now)) {
			snapshot_free(v);
			return NULL;
		}
	}
	return v;
}
