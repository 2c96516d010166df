/* The member table, and the hash rings that assign observers. */
#include "gossip/private.h"

#include "base/bug.h"
#include "base/search.h"

#include <stdlib.h>

/* Hashes a value for the rings and the membership hash. All nodes must compute the same. */
static uint64_t mix(uint64_t x)
{
	return prng_mix(x + 0x9e3779b97f4a7c15u);
}

/* Returns a member's index or insertion point. */
static size_t index_of(const struct gossip *g, uint64_t id)
{
	return SEARCH_FIRST(i, g->n_members, g->members[i]->id >= id);
}

struct member *member_find(const struct gossip *g, uint64_t id)
{
	size_t at = index_of(g, id);

	return at < g->n_members && g->members[at]->id == id ? g->members[at] : NULL;
}

struct member *member_find_prefix(const struct gossip *g, uint64_t id)
{
	uint64_t prefix = id >> 32;
	size_t at = index_of(g, prefix << 32);

	if (at == g->n_members || g->members[at]->id >> 32 != prefix)
		return NULL;
	if (at + 1 < g->n_members && g->members[at + 1]->id >> 32 == prefix)
		return NULL;
	return g->members[at];
}

static void insert(struct gossip *g, struct member *m)
{
	size_t at = index_of(g, m->id);

	memmove(g->members + at + 1, g->members + at, (g->n_members - at) * sizeof(*g->members));
	g->members[at] = m;
	g->n_members++;
}

/* The eviction order, equal on all nodes: backend nodes first, then by lowest epoch. */
static bool evicts_before(const struct member *a, const struct member *b)
{
	return a->balancer != b->balancer ? b->balancer : a->epoch < b->epoch;
}

static struct member *oldest_left(const struct gossip *g)
{
	struct member *oldest = NULL;

	for (size_t i = 0; i < g->n_members; i++) {
		struct member *m = g->members[i];

		if (m != g->self && m->status == MEMBER_LEFT &&
			(!oldest || evicts_before(m, oldest)))
			oldest = m;
	}
	return oldest;
}

bool member_has_room_for_departed(const struct gossip *g, uint64_t epoch, bool balancer)
{
	const struct member *oldest = oldest_left(g);

	return g->n_members < GOSSIP_MEMBERS_MAX ||
	       (oldest && evicts_before(
				  oldest, &(struct member){.epoch = epoch, .balancer = balancer}));
}

/* Evicts a departed member if the table is full. Dead members are never evicted. */
static bool make_room(struct gossip *g)
{
	struct member *oldest = oldest_left(g);

	if (g->n_members < GOSSIP_MEMBERS_MAX)
		return true;
	if (!oldest)
		return false;
	records_forget(g->records, oldest->id);
	gossip_event_member(g, GOSSIP_EVENT_FORGOTTEN, oldest);
	member_remove(g, oldest);
	return true;
}

struct member *member_add(struct gossip *g, uint64_t id, struct mono now)
{
	struct member *m;

	BUG_ON(id == 0 || member_find(g, id));
	if (!make_room(g)) {
		g->stats.refused[GOSSIP_REFUSED_FULL]++;
		return NULL;
	}
	m = calloc(1, sizeof(*m));
	if (!m)
		return NULL;
	m->id = id;
	m->rtt_us = -1;
	m->sequence = g->sequence; /* continue after the handshake's numbers */
	m->since = m->addr_since = m->epoch_at = m->sighted_at = now;
	for (size_t ring = 0; ring < RINGS; ring++)
		m->position[ring] = mix(id ^ mix(ring));
	insert(g, m);
	g->hash_stale = g->neighbours_stale = true;
	return m;
}

/* Round-robin cursors may skip or repeat one member afterwards, which is harmless. */
void member_remove(struct gossip *g, struct member *m)
{
	size_t at = index_of(g, m->id);

	BUG_ON(m == g->self || g->members[at] != m);
	if (m->liveness_wanted)
		gossip_event_add(g,
			&(struct queued_event){
				.event = GOSSIP_EVENT_LIVENESS, .id = m->id, .addr = m->addr},
			span_of(NULL, 0));
	memmove(g->members + at, g->members + at + 1,
		(g->n_members - at - 1) * sizeof(*g->members));
	g->sequence = m->sequence > g->sequence ? m->sequence : g->sequence;
	g->n_members--;
	g->n_neighbours = 0; /* until member_neighbours_refresh() */
	g->hash_stale = g->neighbours_stale = true;
	free(m);
}

static void want_liveness(struct gossip *g, struct member *m, bool wanted)
{
	if (m->liveness_wanted == wanted)
		return;
	m->liveness_wanted = wanted;
	m->liveness_open = false;
	m->liveness_ended_at = (struct mono){0};
	gossip_event_add(g,
		&(struct queued_event){.event = GOSSIP_EVENT_LIVENESS,
			.id = m->id,
			.addr = m->addr,
			.wanted = wanted},
		span_of(NULL, 0));
}

static bool set_string(char *to, struct span text)
{
	if (strlen(to) == text.n && memcmp(to, text.p, text.n) == 0)
		return false;
	memcpy(to, text.p, text.n);
	to[text.n] = '\0';
	return true;
}

void member_set_details(struct gossip *g, struct member *m, const struct message_self *s)
{
	bool changed = memcmp(&m->addr, &s->addr, sizeof(m->addr)) != 0 ||
		       m->balancer != s->balancer || m->protocol_min != s->protocol_min ||
		       m->protocol_max != s->protocol_max;

	changed |= set_string(m->name, s->name);
	changed |= set_string(m->version, s->version);
	if (!changed)
		return;
	want_liveness(g, m, false); /* member_neighbours_refresh() reconnects */
	g->neighbours_stale = true;
	m->addr = s->addr;
	m->balancer = s->balancer;
	m->protocol_min = s->protocol_min;
	m->protocol_max = s->protocol_max;
	gossip_event_member(g, GOSSIP_EVENT_DETAILS, m);
}

void member_self_of(const struct member *m, struct message_self *ret)
{
	*ret = (struct message_self){.protocol_min = m->protocol_min,
		.protocol_max = m->protocol_max,
		.balancer = m->balancer,
		.incarnation = m->incarnation,
		.addr = m->addr,
		.name = span_str(m->name),
		.version = span_str(m->version)};
}

void member_claim_of(const struct member *m, struct message_claim *ret)
{
	static const enum message_state states[] = {
		[MEMBER_ALIVE] = CLAIM_ALIVE,
		[MEMBER_DEAD] = CLAIM_DEAD,
		[MEMBER_LEFT] = CLAIM_LEFT,
	};

	*ret = (struct message_claim){.id = m->id,
		.epoch = m->epoch,
		.incarnation = m->incarnation,
		.state = m->dead_locally ? CLAIM_ALIVE : states[m->status]};
}

void member_set_status(struct gossip *g, struct mono now, struct member *m,
	enum member_status status, bool dead_locally)
{
	if (m->status == status && m->dead_locally == dead_locally)
		return;
	if (m->status != status)
		m->has_exited =
			status == MEMBER_DEAD &&
			(is_set(m->liveness_ended_at) || (!m->is_neighbour && !dead_locally));
	m->status = status;
	m->dead_locally = dead_locally;
	g->hash_stale = g->neighbours_stale = g->recount_due = true;
	member_report_state(g, now, m);
}

void member_announce(struct gossip *g, struct member *m)
{
	m->update_rounds = UPDATE_ROUNDS;
	g->hash_stale = true;
	heartbeat_soon(g, 1);
}

bool member_vote_is_fresh(const struct gossip *g, struct mono now, const struct vote *v)
{
	return !passed(v->cast_at, now, g->failure_timeout_us);
}

static enum gossip_state state_of(const struct gossip *g, struct mono now, const struct member *m)
{
	if (m->status == MEMBER_LEFT)
		return GOSSIP_LEFT;
	if (m->status == MEMBER_DEAD)
		return GOSSIP_DEAD;
	if (m->voted)
		return GOSSIP_SUSPECT;
	for (size_t i = 0; i < m->n_votes; i++)
		if (member_vote_is_fresh(g, now, &m->votes[i]))
			return GOSSIP_SUSPECT;
	return GOSSIP_ALIVE;
}

void member_report_state(struct gossip *g, struct mono now, struct member *m)
{
	enum gossip_state state = state_of(g, now, m);

	if (state == m->reported)
		return;
	gossip_event_add(g,
		&(struct queued_event){.event = GOSSIP_EVENT_MEMBER,
			.id = m->id,
			.state = state,
			.was = m->reported},
		span_of(NULL, 0));
	m->reported = state;
	m->since = now;
}

static uint64_t claim_hash(const struct member *m)
{
	struct message_claim c;

	member_claim_of(m, &c);
	return mix(mix(mix(c.id) ^ c.epoch) ^ ((uint64_t)c.incarnation << 8 | c.state));
}

uint64_t member_table_hash(struct gossip *g)
{
	if (!g->hash_stale)
		return g->members_hash;
	g->members_hash = 0;
	for (size_t i = 0; i < g->n_members; i++)
		g->members_hash += claim_hash(g->members[i]);
	g->hash_stale = false;
	return g->members_hash;
}

static bool add_observer(struct member *to[OBSERVERS_MAX], size_t *n, struct member *m)
{
	for (size_t i = 0; i < *n; i++)
		if (to[i] == m)
			return false;
	if (*n == OBSERVERS_MAX)
		return false;
	to[(*n)++] = m;
	return true;
}

/* Finds a member's live predecessor and successor on one ring. The relation is symmetric. */
static void ring_neighbours(const struct gossip *g, const struct member *m, size_t ring,
	struct member **ret_before, struct member **ret_behind)
{
	uint64_t to_before = UINT64_MAX, to_behind = UINT64_MAX;

	*ret_before = *ret_behind = NULL;
	for (size_t i = 0; i < g->n_members; i++) {
		struct member *o = g->members[i];
		uint64_t before = m->position[ring] - o->position[ring];
		uint64_t behind = o->position[ring] - m->position[ring];

		if (o == m || o->status != MEMBER_ALIVE)
			continue;
		if (before <= to_before) {
			to_before = before;
			*ret_before = o;
		}
		if (behind <= to_behind) {
			to_behind = behind;
			*ret_behind = o;
		}
	}
}

/* Collects the other live members, up to FULL_MESH of them. */
static size_t everyone(
	const struct gossip *g, const struct member *m, struct member *ret[OBSERVERS_MAX])
{
	size_t n = 0;

	for (size_t i = 0; i < g->n_members && n < FULL_MESH; i++)
		if (g->members[i] != m && g->members[i]->status == MEMBER_ALIVE)
			ret[n++] = g->members[i];
	return n;
}

/* Makes a small set of balancers observe each other, so that they detect failures directly. */
static void add_balancers(const struct gossip *g, const struct member *m,
	struct member *ret[OBSERVERS_MAX], size_t *n)
{
	size_t balancers = 1;

	for (size_t i = 0; i < g->n_members; i++) {
		const struct member *o = g->members[i];

		balancers += o != m && o->balancer && o->status == MEMBER_ALIVE;
	}
	if (!m->balancer || balancers > FEW_BALANCERS)
		return;
	for (size_t i = 0; i < g->n_members; i++) {
		struct member *o = g->members[i];

		if (o != m && o->balancer && o->status == MEMBER_ALIVE)
			add_observer(ret, n, o);
	}
}

size_t member_observers(
	const struct gossip *g, const struct member *m, struct member *ret[OBSERVERS_MAX])
{
	size_t n = everyone(g, m, ret);

	if (n < FULL_MESH)
		return n;
	n = 0;
	for (size_t ring = 0; ring < RINGS; ring++) {
		struct member *before, *behind;

		ring_neighbours(g, m, ring, &before, &behind);
		add_observer(ret, &n, before);
		add_observer(ret, &n, behind);
	}
	add_balancers(g, m, ret, &n);
	return n;
}

static bool is_among(struct member *const *list, size_t n, const struct member *m)
{
	for (size_t i = 0; i < n; i++)
		if (list[i] == m)
			return true;
	return false;
}

void member_neighbours_refresh(struct gossip *g, struct mono now)
{
	if (!g->neighbours_stale)
		return;
	g->neighbours_stale = false;
	g->n_neighbours = member_observers(g, g->self, g->neighbours);
	g->n_alive = g->n_known = 0;
	for (size_t i = 0; i < g->n_members; i++) {
		struct member *m = g->members[i];
		bool is = is_among(g->neighbours, g->n_neighbours, m);

		g->n_alive += m->status == MEMBER_ALIVE;
		g->n_known += m->status != MEMBER_LEFT;
		if (is && !m->is_neighbour) {
			m->neighbour_since = now;
			m->hears_us_at = now;
			m->heartbeat_due = true;
		}
		m->is_neighbour = is;
		want_liveness(g, m, is);
	}
}

struct forgotten *member_forgotten_find(struct gossip *g, uint64_t id)
{
	for (size_t i = 0; i < g->n_forgotten; i++)
		if (g->forgotten[i].id == id)
			return &g->forgotten[i];
	return NULL;
}
