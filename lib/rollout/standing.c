/* Compares the nodes: which of them lack the newest revision, and which balancers must leave the VIPs to
 * another. It believes announcements that it cannot verify, because a node that lacks an admin key has no other
 * sign of being behind. No result of this file decides which revision a node runs, or the next number. */
#include "rollout/internal.h"

const struct rollout_status *peer_status(const struct peer *p)
{
	/* A node that has restarted without `shared` never replaces its last status. */
	if (!p->pages || !p->pages->status.name[0] || p->role == ROLLOUT_ROLE_OWN_FILE ||
		(p->is_present && !p->takes_part && !p->pages->has_status))
		return NULL;
	return &p->pages->status;
}

/* Returns the committed revision that a node runs. A revision on trial does not count, or each apply would
 * move the VIPs to the first node that tries it. */
static const struct rollout_ref *committed_of(
	const struct rollout_status *s, const struct rollout_ref *newest)
{
	bool may_be_trial = s->step != ROLLOUT_IDLE || s->flags & (ROLLOUT_BUSY | ROLLOUT_STUCK);

	/* Outside a trial, a node runs a revision above its commit if it has lost its history. */
	return may_be_trial && !rollout_ref_eq(&s->running, newest) &&
			       rollout_ref_compare(&s->running, &s->commit.ref) > 0
		       ? &s->commit.ref
		       : &s->running;
}

struct rollout_ref rollout_announced(const struct rollout *r, const char *name)
{
	struct rollout_ref verified = rollout_newest(r, name), newest = verified;

	for (size_t i = 0; i < r->n_peers; i++) {
		const struct rollout_status *s = peer_status(r->peers[i]);

		if (!s || strcmp(s->name, name) != 0)
			continue;
		if (rollout_ref_compare(&s->commit.ref, &newest) > 0)
			newest = s->commit.ref;
		/* A node that stops during a trial may leave that revision in its last status. */
		if (r->peers[i]->presence == ROLLOUT_LIVE &&
			rollout_ref_compare(committed_of(s, &verified), &newest) > 0)
			newest = s->running;
	}
	return newest;
}

const struct peer *standing_untrusted_source(const struct rollout *r)
{
	struct rollout_ref newest = rollout_newest(r, r->name);
	const struct peer *source = NULL;

	for (size_t i = 0; i < r->n_peers; i++) {
		const struct peer *p = r->peers[i];
		const struct rollout_status *s = peer_status(p);

		if (!s || p->pages->trusts_commit || strcmp(s->name, r->name) != 0 ||
			rollout_ref_compare(&s->commit.ref, &newest) <= 0)
			continue;
		newest = s->commit.ref;
		source = p;
	}
	return source;
}

enum rollout_state standing_state(const struct rollout *r, const struct rollout_status *s)
{
	struct rollout_ref newest = rollout_announced(r, s->name);

	if (rollout_is_trial(s->step) && id_eq(s->running.id, s->proposal) &&
		!rollout_ref_eq(&s->running, &newest))
		return ROLLOUT_STATE_TRYING;
	if (!rollout_ref_eq(&s->running, &newest))
		return ROLLOUT_STATE_BEHIND;
	if (s->step >= ROLLOUT_CHECKING && s->step <= ROLLOUT_TRYING &&
		!id_eq(s->proposal, newest.id))
		return ROLLOUT_STATE_CHECKING;
	return newest.number > 0 ? ROLLOUT_STATE_CURRENT : ROLLOUT_STATE_EMPTY;
}

void standing_run(struct rollout *r)
{
	for (size_t i = 0; i < r->n_peers; i++) {
		struct peer *p = r->peers[i];
		const struct rollout_status *s = peer_status(p);

		if (!s || p->presence != ROLLOUT_LIVE ||
			standing_state(r, s) != ROLLOUT_STATE_BEHIND)
			p->behind_since.us = 0;
		else if (p->behind_since.us == 0)
			p->behind_since = r->now;
	}
}

/* --- balancers --- */

/* What the ranking needs to know about a balancer. */
struct standing {
	const char *name;	/* "": it has no `shared` */
	struct rollout_ref ref; /* the committed revision that it runs */
	struct rollout_gaps gaps;
	bool is_trying, serves_nothing;
};

/* Returns false for a node that is no live balancer, or whose status has not arrived. */
static bool find_standing(const struct rollout *r, const struct peer *p, struct standing *ret)
{
	const struct rollout_status *s = peer_status(p);
	struct rollout_ref newest;

	*ret = (struct standing){.name = ""};
	if (p->presence != ROLLOUT_LIVE || p->role == ROLLOUT_ROLE_NO_VIP)
		return false;
	if (!s)
		return p->role == ROLLOUT_ROLE_OWN_FILE;
	newest = rollout_newest(r, s->name);
	ret->name = s->name;
	ret->ref = *committed_of(s, &newest);
	ret->gaps = s->gaps;
	ret->is_trying = !rollout_ref_eq(&ret->ref, &s->running);
	ret->serves_nothing = s->flags & ROLLOUT_NO_LISTENER;
	return true;
}

static bool is_newer(const struct standing *a, const struct standing *b)
{
	bool a_has_revision = a->ref.number > 0, b_has_revision = b->ref.number > 0;

	/* Nothing says which of two configurations is the right one, unless one of them has no revision. */
	if (strcmp(a->name, b->name) != 0)
		return !b_has_revision &&
		       (b->serves_nothing ? !a->serves_nothing
					  : a_has_revision && !rollout_has_gaps(&a->gaps));
	if (a_has_revision != b_has_revision)
		return a_has_revision;
	return !rollout_ref_eq(&a->ref, &b->ref) && rollout_ref_compare(&a->ref, &b->ref) > 0;
}

static bool is_more_complete(const struct standing *a, const struct standing *b)
{
	if (strcmp(a->name, b->name) != 0 || !rollout_ref_eq(&a->ref, &b->ref))
		return false;
	if (a->gaps.ports != b->gaps.ports && !a->is_trying)
		return a->gaps.ports < b->gaps.ports;
	/* During an apply, the two may count the gaps of different revisions. */
	return a->is_trying == b->is_trying && a->gaps.others < b->gaps.others;
}

enum rollout_rank rollout_rank(const struct rollout *r, uint64_t node)
{
	const struct peer *p = peers_find(r, node);
	enum rollout_rank rank = ROLLOUT_RANK_TOP;
	struct standing own, other;

	if (!p || !find_standing(r, p, &own))
		return rank;
	for (size_t i = 0; i < r->n_peers; i++) {
		if (!find_standing(r, r->peers[i], &other))
			continue;
		if (is_newer(&other, &own))
			return ROLLOUT_RANK_OUTDATED;
		if (is_more_complete(&other, &own))
			rank = ROLLOUT_RANK_INCOMPLETE;
	}
	return rank;
}

/* Finds a live balancer that uses `name` or, without a name, one that runs a revision of a configuration that
 * `own` does not use. */
static const struct peer *find_other_user(
	const struct rollout *r, const struct standing *own, const char *name)
{
	struct standing other;

	for (size_t i = 0; i < r->n_peers; i++)
		if (find_standing(r, r->peers[i], &other) && strcmp(other.name, own->name) != 0 &&
			(name ? strcmp(other.name, name) == 0 : other.ref.number > 0))
			return r->peers[i];
	return NULL;
}

bool rollout_next_outsider(
	const struct rollout *r, const char *name, size_t *cursor, struct rollout_outsider *ret)
{
	while (*cursor < r->n_peers) {
		const struct peer *p = r->peers[(*cursor)++], *user;
		struct standing own;

		if (!find_standing(r, p, &own) || !(user = find_other_user(r, &own, name)))
			continue;
		*ret = (struct rollout_outsider){.node = p->name,
			.own_name = own.name,
			.user = user->name,
			.name = user->pages->status.name};
		return true;
	}
	return false;
}
