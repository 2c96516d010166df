/* Collects and casts votes: CLAIM(term) is answered by GRANT or DENY.
 *
 * A voter grants each term of a VIP to one node, and grants nothing while it sees another live
 * owner. Two candidates therefore cannot win the same term, even if each reaches a majority but not
 * the other. An OFFER includes its sender's vote. A sole voter, or the survivor of two, needs only
 * its own vote and takes over without a round trip. */
#include "elect/private.h"

enum { FIRST_WAIT_MS = 5, CAMPAIGN_TIMEOUTS = 2, GRANTED_HEARTBEATS = 2, CLAIMS_HEARTBEATS = 4 };

/* Tests for a majority of granted votes, optionally including those still outstanding. Each vote
 * carries a voter count, in case this node missed admissions while it was cut off. */
static bool is_majority(const struct elect *e, const struct vip *v, bool with_outstanding)
{
	unsigned votes = 1, joining_votes = 0, of = elect_joint_voters(e);

	for (size_t i = 1; i < e->n_nodes; i++) {
		const struct node *n = &e->nodes[i];
		bool may_come = v->votes[i] != VOTE_REFUSED && elect_is_heard(e, n);
		bool vote = v->votes[i] == VOTE_GIVEN || (with_outstanding && may_come);

		votes += vote && elect_is_voter(n);
		joining_votes += vote && elect_is_joining(n);
	}
	return votes >= elect_votes_needed(e) &&
	       elect_is_joint_majority(
		       e, votes + joining_votes, v->campaign.voters > of ? v->campaign.voters : of);
}

void elect_begin_campaign(
	struct elect *e, struct mono now, struct vip *v, const struct campaign *campaign)
{
	const struct node *offerer = elect_find(e, campaign->offered_by);

	elect_end_campaign(v);
	v->campaign = *campaign;
	v->campaign.wait_ms = FIRST_WAIT_MS;
	v->campaign.next = now;
	v->campaign.end = mono_add_ms(now, CAMPAIGN_TIMEOUTS * e->failure_timeout_ms);
	elect_vote(v, campaign->term, elect_self(e)->id);
	if (offerer) /* an offer includes its sender's vote */
		v->votes[offerer - e->nodes] = VOTE_GIVEN;
	elect_decide_campaign(e, now, v, NULL);
}

void elect_decide_campaign(
	struct elect *e, struct mono now, struct vip *v, const struct node *owner)
{
	const struct campaign c = v->campaign;
	bool may_win = elect_may_hold(e) && !e->stopping && !elect_group_failed(e, v);
	bool is_taken = owner && owner->id != c.offered_by;
	/* is_majority() counts this node's own vote, so that must not have gone to another node. */
	bool has_own_vote = v->voted_term == c.term && v->voted_for == elect_self(e)->id;

	if (!may_win || is_taken || !has_own_vote || !elect_is_future(e, now, c.end))
		return elect_end_campaign(v);
	if (is_majority(e, v, false))
		return elect_claim(e, now, v, &c);
	if (elect_is_future(e, now, c.next))
		return;
	/* Ask the voters whose vote is missing. The interval doubles up to one heartbeat. */
	for (size_t i = 1; i < e->n_nodes; i++) {
		const struct node *n = &e->nodes[i];

		if (v->votes[i] == VOTE_NONE && elect_is_heard(e, n) &&
			(elect_is_voter(n) || elect_is_joining(n)))
			v->votes[i] = VOTE_DUE;
	}
	v->campaign.next = mono_add_ms(now, c.wait_ms);
	v->campaign.wait_ms = c.wait_ms * 2 < e->heartbeat_ms ? c.wait_ms * 2 : e->heartbeat_ms;
	elect_wake_at(e, v->campaign.next);
}

static enum elect_cause vacancy_cause(struct elect *e, const struct vip *v)
{
	const struct node *n = elect_find(e, v->last_owner);

	if (v->last_owner == 0 || v->last_owner == elect_self(e)->id)
		return ELECT_WAS_FREE;
	if (!n || !n->member || n->state == ELECT_LEFT || n->leaving)
		return ELECT_OWNER_LEFT;
	return n->state == ELECT_DEAD ? ELECT_OWNER_DEAD : ELECT_OWNER_RELEASED;
}

/* Lets the best candidate go first, because simultaneous campaigns would split the votes. The
 * others wait two failure timeouts for each better candidate, in case that one fails to claim. */
static bool is_own_turn(struct elect *e, struct mono now, const struct vip *v)
{
	uint32_t rank = 0;

	for (size_t i = 1; i < e->n_nodes; i++) {
		const struct node *n = &e->nodes[i];
		bool is_starting = n->id != 0 && elect_is_heard(e, n) && n->balancer && !n->ready &&
				   !n->leaving && (!n->has_record || n->healthy);

		if (!elect_is_better(e, v, n, elect_self(e)))
			continue;
		/* When nodes start together, the first one to be ready would otherwise take all
		 * VIPs. */
		if (is_starting && elect_is_future(e, now, v->settle_until))
			return false;
		rank += elect_can_take(e, v, n);
	}
	/* The other nodes leave the rest of a group to the node that holds a part of it. */
	if (elect_group_is_here(e, v))
		return true;
	return !elect_is_future(
		e, now, mono_add_ms(elect_reserved_until(e, v), 2 * rank * e->failure_timeout_ms));
}

/* Starts a campaign for a VIP without an owner, if this node may take it now. */
void elect_consider_claim(struct elect *e, struct mono now, struct vip *v)
{
	const struct peer *own_address = elect_peer_at(e, &elect_self(e)->addr);
	struct campaign campaign = {0};

	if (!elect_may_hold(e) || e->stopping || !e->quorum_fresh)
		return;
	/* A joining node gets no votes from nodes that do not count it yet. Its campaign would only
	 * take votes away from other candidates. */
	if (e->rule != ELECT_NONE && e->quorum.voters > 2 && own_address && own_address->awaited)
		return;
	if (v->withheld || elect_group_failed(e, v) || elect_is_future(e, now, v->retry_at) ||
		elect_group_is_elsewhere(e, v) || elect_group_is_probed(e, v))
		return;
	/* The last owner does not wait for its turn, because it still has the VIP's connections. */
	if (elect_is_incumbent(e, v))
		campaign.pin = v->was_pinned;
	else if (!is_own_turn(e, now, v))
		return;
	campaign.term = v->highest_term + 1;
	campaign.cause = vacancy_cause(e, v);
	campaign.from = v->last_owner;
	elect_begin_campaign(e, now, v, &campaign);
}

/* Body: VIP key, term, the sender's voter count. */
void elect_on_grant(struct elect *e, struct node *from, struct span value)
{
	struct wire_reader r = wire_read(value);
	struct vip *v = elect_vip_by_key(e, wire_u32(&r));
	uint64_t term = wire_u48(&r);
	unsigned voters = wire_u16(&r);

	if (r.failed || !v || v->campaign.term == 0 || v->campaign.term != term)
		return;
	v->votes[from - e->nodes] = VOTE_GIVEN;
	if (voters > v->campaign.voters)
		v->campaign.voters = voters;
}

/* Body: VIP key, term, highest term seen, owner (0: the vote went to another candidate). */
void elect_on_deny(struct elect *e, struct mono now, struct node *from, struct span value)
{
	struct wire_reader r = wire_read(value);
	struct vip *v = elect_vip_by_key(e, wire_u32(&r));
	uint64_t term = wire_u48(&r), highest_term = wire_u48(&r);
	struct node *owner = elect_find(e, wire_u64(&r));

	if (r.failed || !v || v->campaign.term == 0 || v->campaign.term != term)
		return;
	if (highest_term <= ELECT_TERM_MAX && highest_term > v->highest_term)
		v->highest_term = highest_term;
	/* The owner's record may be late, so ask the owner directly. Keep campaigning, because the
	 * voter may not yet know that the owner has died. */
	if (owner) {
		owner->request_due = owner != elect_self(e) && elect_is_heard(e, owner);
		return;
	}
	v->votes[from - e->nodes] = VOTE_REFUSED;
	v->retry_at = mono_add_ms(now, e->heartbeat_ms);
	/* In a split vote, wait at most one heartbeat for the remaining responses. */
	if (highest_term > term || !is_majority(e, v, true))
		elect_end_campaign(v);
	else if (v->campaign.end.us > v->retry_at.us)
		v->campaign.end = v->retry_at;
}

static void reply(struct vip *v, enum vote_reply kind, uint64_t to, uint64_t term)
{
	v->reply = kind;
	v->reply_to = to;
	v->reply_term = term;
}

/* Grants each term to one node only. There is one exception: a candidate that has not won yet may
 * pass its own vote to a better candidate, which ends its campaign. */
static bool may_vote_for(struct elect *e, const struct vip *v, const struct node *n)
{
	const struct node *self = elect_self(e);

	if (v->candidate_term != v->voted_term)
		return v->candidate_term > v->voted_term && v->candidate_term >= v->highest_term;
	if (v->voted_for == n->id)
		return true;
	return v->voted_for == self->id && v->campaign.term == v->candidate_term &&
	       elect_is_better(e, v, n, self);
}

/* Responds to the pending vote request, or leaves it pending. */
void elect_decide_vote(struct elect *e, struct mono now, struct vip *v)
{
	struct node *n = elect_find(e, v->candidate);

	if (v->candidate == 0 || !e->quorum.met || !e->synced)
		return;
	if (!n || !elect_is_heard(e, n) || !elect_is_voter(n)) {
		v->candidate = 0;
	} else if (!may_vote_for(e, v, n)) {
		v->candidate = 0;
		reply(v, REPLY_DENY, n->id, v->candidate_term);
	} else if (v->granted_to != n->id && elect_is_future(e, now, v->granted_until)) {
		/* The node that got the previous vote may have won, with its claim still in flight.
		 * Another vote now could let two nodes win in quick succession. */
		return;
	} else if (v->owner != 0 && v->owner != n->id && v->owner != v->candidate_offered_by) {
		/* The candidate may learn of the owner's death before this node does. The
		 * request stays pending, so that the vote follows as soon as the news arrives. */
		if (!v->candidate_denied)
			reply(v, REPLY_DENY_OWNED, n->id, v->candidate_term);
		v->candidate_denied = true;
	} else {
		elect_end_campaign(v);
		elect_vote(v, v->candidate_term, n->id);
		/* A campaign of this node would compete with the candidate that it has just
		 * chosen. */
		v->retry_at = mono_add_ms(now, GRANTED_HEARTBEATS * e->heartbeat_ms);
		v->granted_to = n->id;
		v->granted_until = mono_add_ms(now, CLAIMS_HEARTBEATS * e->heartbeat_ms);
		reply(v, REPLY_GRANT, n->id, v->candidate_term);
		v->candidate = 0;
	}
}

/* Body: VIP key, term, the node that offered the VIP (0: none). */
void elect_on_claim(struct elect *e, struct node *from, struct span value)
{
	struct wire_reader r = wire_read(value);
	struct vip *v = elect_vip_by_key(e, wire_u32(&r));
	uint64_t term = wire_u48(&r), offered_by = wire_u64(&r);

	if (r.failed || !v || term == 0 || term > ELECT_TERM_MAX)
		return;
	v->candidate = from->id;
	v->candidate_term = term;
	v->candidate_offered_by = offered_by;
	v->candidate_denied = false;
}
