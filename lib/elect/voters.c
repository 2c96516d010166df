/* Who the voters are: items say who joined, left or was struck off; configured peers count until more is known. */
#include "elect/private.h"

struct node *elect_find(struct elect *e, uint64_t id)
{
	for (size_t i = 0; id != 0 && i < e->n_nodes; i++)
		if (e->nodes[i].id == id)
			return &e->nodes[i];
	return NULL;
}

/* A balancer that is there counts although its item has not come yet. */
static bool has_place(const struct node *n)
{
	return n->id != 0 && (n->voter == ELECT_JOINED ||
				     (n->voter == ELECT_NOT_A_VOTER && n->member && n->balancer));
}

static bool counts_without(const struct elect *e, const struct peer *p, const struct node *without)
{
	if (p->item != ELECT_NOT_A_VOTER || !p->text[0])
		return false;
	for (size_t i = 0; i < e->n_nodes; i++) {
		const struct node *n = &e->nodes[i];

		if (n != without && n->id != 0 && elect_addr_eq(&n->addr, &p->addr) &&
			(i == 0 || n->voter != ELECT_NOT_A_VOTER || (n->member && n->role_known)))
			return false;
	}
	return true;
}

bool elect_peer_counts(const struct elect *e, const struct peer *p)
{
	return counts_without(e, p, NULL);
}

static bool is_gone(enum elect_state state)
{
	return state == ELECT_DEAD || state == ELECT_LEFT;
}

/* A node that counts for nothing, and keeps no peer from counting, makes room for another. */
static bool is_expendable(const struct elect *e, const struct node *n)
{
	if (has_place(n) || (n->member && !is_gone(n->state) && (n->balancer || !n->role_known)))
		return false;
	for (size_t i = 0; i < e->n_peers; i++)
		if (elect_addr_eq(&e->peers[i].addr, &n->addr) &&
			counts_without(e, &e->peers[i], n))
			return false;
	return true;
}

struct node *elect_find_or_add(struct elect *e, uint64_t id)
{
	struct node *n = elect_find(e, id);

	if (!n && e->n_nodes < ELECT_NODES_MAX)
		n = &e->nodes[e->n_nodes++];
	for (size_t i = 1; !n && i < e->n_nodes; i++)
		if (is_expendable(e, &e->nodes[i]))
			n = &e->nodes[i];
	if (n && n->id != id) {
		*n = (struct node){.id = id, .priority = ELECT_PRIORITY_FULL};
		for (size_t v = 0; v < e->n_vips; v++)
			e->vips[v].tried[n - e->nodes] = e->vips[v].votes[n - e->nodes] = 0;
	}
	return n;
}

bool elect_is_heard(const struct elect *e, const struct node *n)
{
	return !e->alone && n->member && (n->state == ELECT_ALIVE || n->state == ELECT_SUSPECT);
}

bool elect_is_voter(const struct node *n)
{
	return has_place(n) && !n->kept_out;
}

bool elect_is_joining(const struct node *n)
{
	return has_place(n) && n->kept_out && n->joint_since.us != 0;
}

void elect_count_voters(struct elect *e)
{
	struct elect_quorum *q = &e->quorum;

	q->voters = q->alive = !q->returning;
	for (size_t i = 1; i < e->n_nodes; i++) {
		if (!elect_is_voter(&e->nodes[i]))
			continue;
		q->voters++;
		q->alive +=
			elect_is_heard(e, &e->nodes[i]) && (!q->returning || e->nodes[i].answered);
	}
	for (size_t i = 0; i < e->n_peers; i++)
		q->voters += elect_peer_counts(e, &e->peers[i]);
	q->needed = q->voters / 2 + 1;
}

/* --- this node's own place --- */

/* Who left or was struck off is counted by nobody. Those who count may be quorate without it, though it does not hear
 * them; so it must not make a majority of itself and others that come back like it, nor of those whom others only
 * say to be alive. */
static bool is_returning(struct elect *e)
{
	const struct elect_quorum *q = &e->quorum;

	if (e->rule == ELECT_NONE || elect_self(e)->voter == ELECT_NOT_A_VOTER)
		return false;
	e->quorum.returning = true;
	elect_count_voters(e);
	return q->voters > 0 && q->alive < q->needed;
}

bool elect_holds_any(const struct elect *e)
{
	for (size_t i = 0; i < e->n_vips; i++)
		if (e->vips[i].phase != PHASE_NONE)
			return true;
	return false;
}

/* Another voter that stays, as far as is known: best one that said so since it was asked. Its item has to be on disk, or this
 * node, when it is back, knows of nobody who may serve. */
static const struct node *find_heir(const struct elect *e)
{
	const struct node *heir = NULL;

	for (size_t i = 1; i < e->n_nodes; i++) {
		const struct node *n = &e->nodes[i];

		if (n->voter == ELECT_JOINED && elect_is_voter(n) && elect_is_heard(e, n) &&
			!n->leaving && (!heir || n->answered))
			heir = n;
	}
	return heir;
}

/* A place is given up once nothing is held, and only if another voter said that it stays after this node had said that it
 * leaves: so of all that leave, at the same time too, one keeps its place. If nobody did, whoever came back would count
 * at once, on every side of a split. */
void elect_give_up(struct elect *e, struct mono now)
{
	const struct node *heir = find_heir(e);

	if (!e->giving_up || elect_holds_any(e) ||
		(heir && !heir->answered && elect_is_ahead(e, now, e->stop_until)))
		return;
	e->giving_up = false;
	if (!heir || !heir->answered)
		return;
	elect_self(e)->voter = ELECT_GONE;
	elect_self(e)->item_due = true;
	elect_strike_place(e, elect_self(e));
}

static void join_self(struct elect *e)
{
	struct node *self = elect_self(e);

	if (e->for_good)
		return; /* it remains what it was when it was told to leave */
	e->quorum.returning = false;
	if (self->voter == ELECT_JOINED)
		return;
	e->quorum.returning = is_returning(e);
	if (e->quorum.returning)
		return;
	self->voter = ELECT_JOINED;
	self->item_due = true;
}

/* Who has no addresses does not vote: a configured peer that turns out to be such a node, and a voter that was made one. That
 * one's place goes as if it had left; with addresses again, it comes back as who left does. */
static void note_no_balancer(struct elect *e, struct node *n)
{
	if (n->voter == ELECT_JOINED)
		elect_strike_place(e, n);
	else if (n->voter != ELECT_NOT_A_VOTER || !elect_peer_at(e, &n->addr))
		return;
	n->voter = ELECT_NO_BALANCER;
	n->item_due = true;
}

/* This node joins, and again after it left or was struck off by mistake. */
void elect_join(struct elect *e, struct mono now)
{
	elect_take_in(e, now);
	join_self(e);
	for (size_t i = 1; i < e->n_nodes; i++) {
		struct node *n = &e->nodes[i];

		if (n->id != 0 && n->role_known && !n->balancer && elect_is_heard(e, n))
			note_no_balancer(e, n);
	}
}

/* --- members --- */

void elect_copy_name(struct node *n, struct span name)
{
	size_t len = name.n < sizeof(n->name) - 1 ? name.n : sizeof(n->name) - 1;

	if (len == 0)
		return;
	memcpy(n->name, name.p, len);
	n->name[len] = '\0';
}

/* A file may name the place that it left for a while yet: it is no other voter. */
static void take_addr(struct elect *e, struct node *n, const struct elect_addr *addr)
{
	struct peer *before = elect_peer_at(e, &n->addr);

	if (before && before->item == ELECT_NOT_A_VOTER && !elect_addr_eq(&n->addr, addr))
		elect_strike_peer(before);
	n->addr = *addr;
}

/* Its item said that it is no voter, and its place went to another one: without them it would seem to be one. */
static bool made_room(const struct elect *e, const struct node *n, enum elect_state state)
{
	return e->n_nodes == ELECT_NODES_MAX && is_gone(state) &&
	       (!n || (!n->member && n->voter == ELECT_NOT_A_VOTER));
}

void elect_member(struct elect *e, struct mono now, const struct elect_member *m)
{
	struct node *n = elect_find(e, m->id);

	/* One of many backend nodes: no voter, nothing to remember. */
	if (!n && m->role_known && !m->balancer && !elect_peer_at(e, &m->addr))
		return;
	if (made_room(e, n, m->state))
		return;
	n = elect_find_or_add(e, m->id);
	if (!n) {
		e->left_out = e->left_out ? e->left_out : m->id;
		return;
	}
	n->has_digest = m->has_digest;
	n->digest = m->digest;
	if (n != elect_self(e)) {
		/* What it held while we did not hear each other is not known: the neighbours may think that it
		 * still does. */
		if (n->member && n->state == ELECT_DEAD && m->state == ELECT_ALIVE)
			elect_announce_all(e);
		n->member = true;
		n->state = m->state;
		n->answered = n->answered && (m->state == ELECT_ALIVE || m->state == ELECT_SUSPECT);
		take_addr(e, n, &m->addr);
		n->role_known = m->role_known;
		n->balancer = m->balancer && m->role_known;
		elect_copy_name(n, span_str(m->name));
	}
	elect_decide(e, now);
}

void elect_forgotten(struct elect *e, struct mono now, uint64_t id)
{
	struct node *n = elect_find(e, id);

	if (!n || n == elect_self(e))
		return;
	n->member = n->balancer = n->role_known = n->has_digest = false;
	n->state = ELECT_UNHEARD;
	elect_drop_record(n);
	elect_decide(e, now);
}

/* --- striking off --- */

enum elect_order elect_forget(struct elect *e, struct mono now, uint64_t id)
{
	struct node *n = elect_find(e, id);

	if (!n)
		return ELECT_NO_NODE;
	if (n == elect_self(e) ||
		(n->member && (n->state == ELECT_ALIVE || n->state == ELECT_SUSPECT)))
		return ELECT_ALIVE_YET;
	n->voter = ELECT_FORGOTTEN;
	n->item_due = true;
	elect_strike_place(e, n);
	elect_decide(e, now);
	return ELECT_STRUCK;
}

enum elect_order elect_forget_peer(struct elect *e, struct mono now, const char *text)
{
	for (size_t i = 0; i < e->n_peers; i++) {
		struct peer *p = &e->peers[i];

		if (strcmp(p->text, text) != 0 || !elect_peer_counts(e, p))
			continue;
		elect_strike_off(p);
		elect_decide(e, now);
		return ELECT_STRUCK;
	}
	return ELECT_NO_NODE;
}

bool elect_voter_at(const struct elect *e, size_t i, struct elect_voter_view *ret)
{
	for (size_t n = 0; n < e->n_nodes; n++) {
		const struct node *node = &e->nodes[n];

		if ((n == 0 ? !e->quorum.returning : elect_is_voter(node)) && i-- == 0) {
			*ret = (struct elect_voter_view){node->id, node->name,
				n == 0	       ? ELECT_ALIVE
				: node->member ? node->state
					       : ELECT_UNHEARD};
			return true;
		}
	}
	for (size_t p = 0; p < e->n_peers; p++) {
		if (elect_peer_counts(e, &e->peers[p]) && i-- == 0) {
			*ret = (struct elect_voter_view){0, e->peers[p].text, ELECT_UNHEARD};
			return true;
		}
	}
	return false;
}
