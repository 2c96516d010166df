/* Changes the set of voters: joining, resigning, and members whose role or address changes. */
#include "elect/private.h"

/* A former voter rejoins only after a majority of the remaining voters has responded directly.
 * Those may have quorum in another partition, so returning nodes must not form a majority among
 * themselves or rely on gossip. */
static bool is_returning(struct elect *e)
{
	const struct elect_quorum *q = &e->quorum;

	if (e->rule == ELECT_NONE || elect_self(e)->voter == ELECT_NOT_A_VOTER)
		return false;
	e->quorum.returning = true;
	elect_count_voters(e);
	return q->voters > 0 && q->alive < q->needed;
}

/* Returns a voter that is not stopping, preferably one that has responded. Its item must be stored,
 * so that after a restart this node knows who may hold the VIPs. */
static const struct node *find_remaining_voter(const struct elect *e)
{
	const struct node *remaining = NULL;

	for (size_t i = 1; i < e->n_nodes; i++) {
		const struct node *n = &e->nodes[i];

		if (n->voter == ELECT_JOINED && elect_is_voter(n) && elect_is_heard(e, n) &&
			!n->leaving && (!remaining || n->responded))
			remaining = n;
	}
	return remaining;
}

/* Resigns as a voter once all VIPs are released and another voter has confirmed that it stays. One
 * voter therefore remains even if all leave together. With none left, returning nodes would count
 * immediately on both sides of a partition. */
void elect_resign(struct elect *e, struct mono now)
{
	const struct node *remaining = find_remaining_voter(e);

	if (!e->resigning || elect_holds_any(e) ||
		(remaining && !remaining->responded && elect_is_future(e, now, e->stop_until)))
		return;
	e->resigning = false;
	if (!remaining || !remaining->responded)
		return;
	elect_self(e)->voter = ELECT_GONE;
	elect_self(e)->item_due = true;
	elect_exclude_address_of(e, elect_self(e));
}

static void join_self(struct elect *e)
{
	struct node *self = elect_self(e);

	if (e->permanent)
		return; /* a node that is leaving does not rejoin */
	e->quorum.returning = false;
	if (self->voter == ELECT_JOINED)
		return;
	e->quorum.returning = is_returning(e);
	if (e->quorum.returning)
		return;
	self->voter = ELECT_JOINED;
	self->item_due = true;
}

/* Makes the vote follow this node to its new address. A clone looks the same at first, so the items
 * wait until the node is in sync. They are written once, or two such nodes would never stop. */
static void record_move(struct elect *e)
{
	struct node *self = elect_self(e), former = {.addr = e->former_addr};

	if (!e->has_moved || e->move_recorded)
		return;
	elect_exclude_vacated(e, &e->former_addr);
	if (!e->synced || !e->healthy || self->voter != ELECT_JOINED)
		return;
	e->move_recorded = self->item_due = true;
	elect_exclude_address_of(e, &former);
}

/* Records that a configured peer or a voter has no VIPs and so does not vote. A former voter that
 * gets VIPs again returns like one that left. */
static void note_no_balancer(struct elect *e, struct node *n)
{
	if (n->voter == ELECT_JOINED)
		elect_exclude_address_of(e, n);
	else if (n->voter != ELECT_NOT_A_VOTER || !elect_peer_at(e, &n->addr))
		return;
	n->voter = ELECT_NO_BALANCER;
	n->item_due = true;
}

/* Runs admissions, makes this node a voter if it is not one, and retires nodes without VIPs. */
void elect_join(struct elect *e, struct mono now)
{
	elect_decide_admissions(e, now);
	join_self(e);
	record_move(e);
	for (size_t i = 1; i < e->n_nodes; i++) {
		struct node *n = &e->nodes[i];

		if (n->id != 0 && n->role_known && !n->balancer && elect_is_heard(e, n))
			note_no_balancer(e, n);
	}
}

/* Excludes a node's old address, which may still be configured and would count as a voter. */
static void update_addr(struct elect *e, struct node *n, const struct elect_addr *addr)
{
	struct peer *before = elect_peer_at(e, &n->addr);
	bool has_moved = !elect_addr_eq(&n->addr, addr);

	n->addr = *addr;
	if (!before || before->item != ELECT_NOT_A_VOTER || !has_moved)
		return;
	/* A voter that has lost its disk does not know where it was. */
	if (n->voter == ELECT_JOINED && elect_peer_counts(e, before))
		elect_exclude(before);
	else
		elect_exclude_locally(before);
}

/* Detects a former voter whose slot was reused. Adding it again without its item would make it look
 * like a voter. */
static bool was_evicted(const struct elect *e, const struct node *n, enum elect_state state)
{
	return e->n_nodes == ELECT_NODES_MAX && elect_is_down(state) &&
	       (!n || (!n->member && n->voter == ELECT_NOT_A_VOTER));
}

bool elect_update_member(struct elect *e, const struct elect_member *m)
{
	struct node *n = elect_find(e, m->id);

	/* Backend nodes at unconfigured addresses do not affect the election. */
	if (!n && m->role_known && !m->balancer && !elect_peer_at(e, &m->addr))
		return false;
	if (was_evicted(e, n, m->state))
		return false;
	n = elect_find_or_add(e, m->id);
	if (!n) {
		e->overflow_id = e->overflow_id ? e->overflow_id : m->id;
		return false;
	}
	n->has_digest = m->has_digest;
	n->digest = m->digest;
	if (n != elect_self(e)) {
		/* The member may have announced our VIPs during the partition. */
		if (n->member && n->state == ELECT_DEAD && m->state == ELECT_ALIVE)
			elect_announce_all(e);
		if (n->state != m->state)
			n->has_exited = m->state == ELECT_DEAD && m->has_exited;
		n->member = true;
		n->state = m->state;
		n->responded =
			n->responded && (m->state == ELECT_ALIVE || m->state == ELECT_SUSPECT);
		update_addr(e, n, &m->addr);
		n->role_known = m->role_known;
		n->balancer = m->balancer && m->role_known;
		elect_copy_name(n, span_str(m->name));
	}
	return true;
}
