/* The failure detector: casts votes against unreachable members, and counts all votes. */
#include "gossip/private.h"

enum {
	RECONNECT_HEARTBEATS = 6, /* grace period after an isolation */
	LONG_SILENCE_TIMEOUTS = 3,
};

/* Returns two heartbeat intervals plus an allowance for jitter. */
static uint64_t two_heartbeats_us(const struct gossip *g)
{
	return (uint64_t)g->heartbeat_us * 9 / 4;
}

bool suspicion_is_lagging(const struct gossip *g, struct mono now)
{
	return g->lagged_until.us > now.us;
}

/* Returns the start of a member's failure timeout. */
static struct mono timeout_start(const struct gossip *g, const struct member *m)
{
	struct mono since = later(m->heard_at, m->neighbour_since);

	return later(later(since, m->epoch_at), g->listening_since);
}

/* Returns when a silent member gets this node's vote. The timeout doubles during the handshake, and
 * shrinks to two heartbeats if the liveness connection has closed. */
static struct mono inbound_deadline(const struct gossip *g, const struct member *m)
{
	struct mono began = timeout_start(g, m);
	struct mono end =
		mono_add_us(began, (uint64_t)g->failure_timeout_us * (m->has_session ? 1 : 2));

	if (is_set(m->liveness_ended_at) && m->has_session)
		end = mono_min(end, mono_add_us(began, two_heartbeats_us(g)));
	return end;
}

/* Returns when a member that does not hear this node gets its vote. This is a little later than the
 * failure timeout, so that a node that cannot send notices before it blames others. */
static struct mono outbound_deadline(const struct gossip *g, const struct member *m)
{
	struct mono since = later(later(m->hears_us_at, m->neighbour_since),
		later(m->session_at, g->listening_since));

	return mono_add_us(since, g->failure_timeout_us + 2 * (uint64_t)g->heartbeat_us);
}

bool suspicion_is_heard(const struct gossip *g, struct mono now, const struct member *m)
{
	return m->has_session && is_set(m->heard_at) &&
	       !passed(m->heard_at, now, g->failure_timeout_us);
}

/* Tests for a silence that brief lags cannot explain. In a small cluster, a node that always lags
 * would otherwise block every verdict. A large one has enough other observers. */
static bool is_long_silent(const struct gossip *g, struct mono now, const struct member *m)
{
	struct mono since =
		later(later(m->heard_at, m->neighbour_since), later(m->epoch_at, g->running_since));

	return g->n_known <= FULL_MESH &&
	       passed(since, now, LONG_SILENCE_TIMEOUTS * (uint64_t)g->failure_timeout_us);
}

static bool may_vote(const struct gossip *g, struct mono now, const struct member *m)
{
	return !suspicion_is_lagging(g, now) || is_long_silent(g, now, m);
}

static bool link_works(const struct gossip *g, struct mono now, const struct member *m)
{
	if (mono_reached(now, inbound_deadline(g, m)) || is_long_silent(g, now, m))
		return false;
	return g->unheard || !m->has_session || !mono_reached(now, outbound_deadline(g, m));
}

/* --- Counting votes --- */

/* Tests whether an observer's vote is needed. Observers suspected by this node, or by two others in
 * a large cluster, are skipped. A verdict then never waits for the other side of a partition. */
static bool is_eligible(const struct gossip *g, struct mono now, const struct member *o)
{
	size_t fresh = 0;

	if (o == g->self)
		return true;
	if (o->voted)
		return false;
	if (!is_large(g))
		return true;
	for (size_t i = 0; i < o->n_votes; i++)
		fresh += member_vote_is_fresh(g, now, &o->votes[i]);
	return fresh < 2;
}

static bool votes_against(
	const struct gossip *g, struct mono now, const struct member *voter, const struct member *m)
{
	if (voter == g->self)
		return m->voted;
	for (size_t i = 0; i < m->n_votes; i++)
		if (m->votes[i].voter == voter->id)
			return member_vote_is_fresh(g, now, &m->votes[i]);
	return false;
}

bool suspicion_has_majority(const struct gossip *g, struct mono now, const struct member *m)
{
	struct member *observers[OBSERVERS_MAX];
	size_t eligible = 0, votes = 0, n;

	/* Fast path: finding the observers scans all members. */
	if (!m->voted && m->n_votes == 0)
		return false;
	n = member_observers(g, m, observers);
	for (size_t i = 0; i < n; i++) {
		if (!is_eligible(g, now, observers[i]))
			continue;
		eligible++;
		votes += votes_against(g, now, observers[i], m);
	}
	return votes * 2 > eligible;
}

/* Marks a member dead. With `local`, the verdict is not gossiped. */
static void mark_dead(struct gossip *g, struct mono now, struct member *m, bool local)
{
	m->contested_until = mono_add_us(now, 2 * (uint64_t)g->failure_timeout_us);
	m->rumoured_dead = false;
	g->stats.deaths++;
	heartbeat_soon(g, VERDICT_ROUNDS);
	member_set_status(g, now, m, MEMBER_DEAD, local);
}

static void declare_dead(struct gossip *g, struct mono now, struct member *m, bool local)
{
	mark_dead(g, now, m, local);
	member_neighbours_refresh(g, now);
}

void suspicion_recount(struct gossip *g, struct mono now)
{
	/* Each death changes the observers, so repeat until no further member dies. */
	while (g->recount_due) {
		g->recount_due = false;
		member_neighbours_refresh(g, now);
		for (size_t i = 0; i < g->n_members; i++) {
			struct member *m = g->members[i];

			if (m != g->self && m->status == MEMBER_ALIVE &&
				suspicion_has_majority(g, now, m))
				declare_dead(g, now, m, g->isolated);
		}
	}
}

static struct vote *vote_slot(struct gossip *g, struct member *m, uint64_t voter, struct mono now)
{
	for (size_t i = 0; i < m->n_votes; i++)
		if (m->votes[i].voter == voter)
			return &m->votes[i];
	for (size_t i = 0; i < m->n_votes; i++)
		if (!member_vote_is_fresh(g, now, &m->votes[i])) {
			m->votes[i] = (struct vote){.voter = voter};
			return &m->votes[i];
		}
	if (m->n_votes == MESSAGE_VOTERS_MAX)
		return NULL;
	m->votes[m->n_votes] = (struct vote){.voter = voter};
	return &m->votes[m->n_votes++];
}

static void store_vote(
	struct gossip *g, struct mono now, struct member *m, uint64_t voter, struct mono cast_at)
{
	struct vote *v = vote_slot(g, m, voter, now);
	bool was_fresh = v && is_set(v->cast_at) && member_vote_is_fresh(g, now, v);

	if (!v)
		return;
	v->cast_at = later(v->cast_at, cast_at);
	if (was_fresh)
		return;
	/* Relay a new vote immediately. */
	g->recount_due = true;
	heartbeat_soon(g, VERDICT_ROUNDS);
	member_report_state(g, now, m);
}

/* Adds a transit delay per hop, like InfTransDelay in RFC 2328. Otherwise an expired vote could
 * return slightly younger, count as new and circulate for seconds. */
static uint64_t relayed_age_us(const struct gossip *g, const struct message_vote *v)
{
	return (uint64_t)v->age_ms * 1000 + g->heartbeat_us / 2;
}

/* Stores received votes. Ages count from the packet's arrival, so that time spent in the socket
 * does not extend a vote's life. */
void suspicion_vote(
	struct gossip *g, struct mono now, const struct message_votes *v, const struct member *from)
{
	struct member *m = member_find(g, v->accused);
	uint64_t arrived_us = from->heard_at.us;

	if (!m || m == g->self || m->epoch != v->epoch)
		return;
	for (size_t i = 0; i < v->n; i++) {
		const struct member *voter = member_find(g, v->votes[i].voter);
		uint64_t age_us = voter == from ? 0 : relayed_age_us(g, &v->votes[i]);
		struct mono cast_at = {arrived_us > age_us ? arrived_us - age_us : 1};

		if (!voter || voter == g->self || voter == m || voter->status != MEMBER_ALIVE)
			continue;
		if (age_us >= g->failure_timeout_us)
			continue;
		/* The voter's own later heartbeat overrides a relayed vote. */
		if (voter != from && cast_at.us <= voter->votes_listed_at.us)
			continue;
		store_vote(g, now, m, voter->id, cast_at);
	}
}

static void drop_vote(struct member *m, size_t i)
{
	m->votes[i] = m->votes[--m->n_votes];
}

void suspicion_drop_withdrawn(struct gossip *g, struct mono now, struct member *voter)
{
	voter->votes_listed_at = voter->heard_at;
	for (size_t i = 0; i < g->n_members; i++) {
		struct member *m = g->members[i];

		for (size_t j = 0; j < m->n_votes; j++) {
			if (m->votes[j].voter != voter->id ||
				m->votes[j].cast_at.us >= voter->heard_at.us)
				continue;
			drop_vote(m, j);
			member_report_state(g, now, m);
			break;
		}
	}
}

static void drop_old_votes(struct gossip *g, struct mono now, struct member *m)
{
	bool dropped = false;

	for (size_t i = m->n_votes; i-- > 0;)
		if (!member_vote_is_fresh(g, now, &m->votes[i])) {
			drop_vote(m, i);
			dropped = true;
		}
	if (dropped)
		member_report_state(g, now, m);
}

/* --- Casting votes --- */

static void set_vote(struct gossip *g, struct mono now, struct member *m, bool voted)
{
	if (m->voted == voted)
		return;
	m->voted = voted;
	g->recount_due = true;
	heartbeat_soon(g, VERDICT_ROUNDS);
	g->stats.votes_cast += voted;
	member_report_state(g, now, m);
}

static bool observes(const struct gossip *g, const struct member *m)
{
	struct member *observers[OBSERVERS_MAX];
	size_t n = member_observers(g, m, observers);

	for (size_t i = 0; i < n; i++)
		if (observers[i] == g->self)
			return true;
	return false;
}

/* Tests whether to keep voting against a dead member. Without these votes, a member that only a
 * minority can reach would flap between alive and dead. */
static bool is_contested(const struct gossip *g, struct mono now, const struct member *m)
{
	return m->status == MEMBER_DEAD && !m->dead_locally && m->contested_until.us > now.us &&
	       observes(g, m);
}

/* Confirms or reverts a local verdict once this node has contact again. Members get a few
 * heartbeats before any vote, because all nodes reconnect together after a switch outage. */
static void review_local_verdict(struct gossip *g, struct mono now, struct member *m)
{
	struct mono since = later(g->reconnected_at, g->listening_since);
	uint64_t grace_us = RECONNECT_HEARTBEATS * (uint64_t)g->heartbeat_us;
	bool had_time = !g->isolated && passed(since, now, grace_us);

	set_vote(g, now, m, had_time && observes(g, m) && !suspicion_is_lagging(g, now));
	if (g->isolated || !passed(since, now, g->failure_timeout_us + grace_us))
		return;
	if (suspicion_has_majority(g, now, m))
		declare_dead(g, now, m, false);
	else if (!vitals_keep_dead(g, now, m))
		member_set_status(g, now, m, MEMBER_ALIVE, false);
}

static void update_vote(struct gossip *g, struct mono now, struct member *m)
{
	bool contested = is_contested(g, now, m);
	bool can = may_vote(g, now, m) && !g->has_left;

	drop_old_votes(g, now, m);
	if (m->dead_locally) {
		review_local_verdict(g, now, m);
		return;
	}
	/* Keep the vote until the member is heard. After a closed liveness connection, its failure
	 * timeout may not have passed yet. */
	if (contested && m->voted && can)
		return;
	set_vote(g, now, m, can && (m->is_neighbour || contested) && !link_works(g, now, m));
}

static void check_rumoured_death(struct gossip *g, struct mono now, struct member *m)
{
	if (!m->rumoured_dead || !passed(m->rumoured_at, now, g->failure_timeout_us))
		return;
	if (m->is_neighbour && link_works(g, now, m))
		return;
	m->incarnation = m->rumoured_incarnation;
	g->hash_stale = true;
	declare_dead(g, now, m, g->isolated);
}

static bool is_isolated(const struct gossip *g, struct mono now)
{
	/* A node that has left expects no heartbeats, so silence is no news. An earlier isolation
	 * lasts, or the members that it marked dead would be revived without a packet. */
	if (g->has_left || !is_set(g->heard_any_at))
		return g->has_left && g->isolated;
	/* Only a received packet ends an isolation. Event loop lag does not. */
	if (!g->isolated &&
		!passed(later(g->heard_any_at, g->listening_since), now, g->failure_timeout_us))
		return false;
	for (size_t i = 0; i < g->n_members; i++)
		if (g->members[i] != g->self && g->members[i]->status != MEMBER_LEFT)
			return true;
	return false;
}

/* Tests whether most audible neighbours cannot hear this node. It takes two, because a single one
 * may be at fault itself. */
static bool is_unheard(const struct gossip *g, struct mono now)
{
	size_t heard = 0, deaf = 0;

	if (g->has_left || !passed(g->listening_since, now, g->failure_timeout_us))
		return false;
	for (size_t i = 0; i < g->n_neighbours; i++) {
		const struct member *m = g->neighbours[i];

		if (!suspicion_is_heard(g, now, m))
			continue;
		heard++;
		deaf += passed(later(m->hears_us_at, m->session_at), now, g->failure_timeout_us);
	}
	return heard >= 2 && deaf * 2 > heard;
}

/* Marks all members dead locally in one step. One at a time, each would first become a neighbour
 * and request a liveness connection. */
static void mark_all_dead(struct gossip *g, struct mono now)
{
	for (size_t i = 0; i < g->n_members; i++)
		if (g->members[i] != g->self && g->members[i]->status == MEMBER_ALIVE)
			mark_dead(g, now, g->members[i], true);
	member_neighbours_refresh(g, now);
}

void suspicion_update(struct gossip *g, struct mono now)
{
	member_neighbours_refresh(g, now);
	g->isolated = is_isolated(g, now);
	g->unheard = is_unheard(g, now);
	if (g->isolated)
		mark_all_dead(g, now);
	for (size_t i = 0; i < g->n_members; i++) {
		struct member *m = g->members[i];

		if (m == g->self)
			continue;
		update_vote(g, now, m);
		if (m->status == MEMBER_ALIVE)
			check_rumoured_death(g, now, m);
		if (vitals_expired(g, now, m))
			declare_dead(g, now, m, true);
	}
	suspicion_recount(g, now);
}

/* Ends the isolation and probes all locally dead members. */
static void end_isolation(struct gossip *g, struct mono now)
{
	g->isolated = false;
	g->reconnected_at = now;
	for (size_t i = 0; i < g->n_members; i++)
		if (g->members[i]->dead_locally)
			g->members[i]->heartbeat_due = g->members[i]->probe_due = true;
}

void suspicion_heard(struct gossip *g, struct mono now, struct mono arrived, struct member *m)
{
	/* After an outage, give the member time to hear this node again. */
	if (passed(m->heard_at, now, g->failure_timeout_us))
		m->hears_us_at = now;
	m->heard_at = m->sighted_at = arrived;
	g->heard_any_at = later(g->heard_any_at, arrived);
	if (is_set(m->liveness_ended_at) && passed(m->liveness_ended_at, arrived, g->heartbeat_us))
		m->liveness_ended_at = (struct mono){0};
	if (g->isolated)
		end_isolation(g, now);
	if (m->dead_locally) {
		m->voted = false;
		m->n_votes = 0;
		member_set_status(g, now, m, MEMBER_ALIVE, false);
	}
	if (m->status == MEMBER_DEAD)
		m->notify_due = true;
	if (m->voted && link_works(g, now, m))
		set_vote(g, now, m, false);
}

void suspicion_hears_us(
	struct gossip *g, struct mono now, struct member *m, const struct message_heartbeat *b)
{
	uint64_t ago_us = (uint64_t)b->heard_ms * 1000;

	if (b->heard_ms == HEARTBEAT_NEVER_HEARD || ago_us >= m->heard_at.us)
		return;
	m->reached_at = later(m->reached_at, (struct mono){m->heard_at.us - ago_us});
	m->hears_us_at = later(m->hears_us_at, m->reached_at);
	if (m->voted && link_works(g, now, m))
		set_vote(g, now, m, false);
}

void suspicion_lagged(struct gossip *g, struct mono now, uint64_t lag_us)
{
	g->lagged_until = mono_add_us(now, g->failure_timeout_us);
	g->listening_since = now;
	if (lag_us >= g->failure_timeout_us)
		g->running_since = now;
	for (size_t i = 0; i < g->n_members; i++)
		if (!may_vote(g, now, g->members[i]))
			set_vote(g, now, g->members[i], false);
}

/* Returns the next timeout. Those that have passed are rechecked with every heartbeat. */
struct mono suspicion_deadline(const struct gossip *g)
{
	struct mono first = MONO_NEVER;

	for (size_t i = 0; i < g->n_neighbours; i++) {
		const struct member *m = g->neighbours[i];
		struct mono end;

		if (m->voted)
			continue;
		end = inbound_deadline(g, m);
		if (m->has_session)
			end = mono_min(end, outbound_deadline(g, m));
		if (end.us > g->ticked_for.us)
			first = mono_min(first, end);
	}
	return first;
}
