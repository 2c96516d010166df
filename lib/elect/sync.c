/* Asks every live balancer for its claims and highest terms. A node must do so before it claims a
 * VIP: at startup, after a pause and after regaining quorum. Requests are repeated every heartbeat.
 * Responses are direct and therefore fresher than gossip, so admitting, resigning and returning use
 * them too. */
#include "elect/private.h"

enum { RESPONSE_HEARTBEATS = 4, RETRIES_PER_HEARTBEAT = 16, MOVED_WAIT_MS = 2000 };

static bool is_sync_target(const struct elect *e, const struct node *n)
{
	return n->id != 0 && n != &e->nodes[0] && elect_is_heard(e, n) &&
	       (n->balancer || !n->role_known);
}

struct responses {
	unsigned voters; /* voters that responded, including this node */
	bool all;	 /* every live balancer responded */
};

static struct responses count_responses(const struct elect *e)
{
	struct responses t = {1, true};

	for (size_t i = 1; i < e->n_nodes; i++) {
		const struct node *n = &e->nodes[i];

		if (!is_sync_target(e, n))
			continue;
		t.all = t.all && n->responded;
		t.voters += n->responded && elect_is_voter(n);
	}
	return t;
}

unsigned elect_ready_responses(const struct elect *e)
{
	unsigned n = 1;

	for (size_t i = 1; i < e->n_nodes; i++)
		n += is_sync_target(e, &e->nodes[i]) && e->nodes[i].responded &&
		     e->nodes[i].ready && elect_is_voter(&e->nodes[i]);
	return n;
}

/* Schedules requests to nodes that have not responded. Retries are limited per heartbeat, or a
 * large cluster would flood this node with responses. A returning node is exempt, because its
 * responses expire after a few heartbeats. */
static void send_requests(struct elect *e, struct mono now)
{
	size_t from = e->sync_cursor,
	       repeats = e->quorum.returning ? e->n_nodes : RETRIES_PER_HEARTBEAT;

	for (size_t i = 0; i < e->n_nodes; i++) {
		size_t at = (from + i) % e->n_nodes;
		struct node *n = &e->nodes[at];

		n->request_due =
			is_sync_target(e, n) && !n->responded && (!n->requested || repeats > 0);
		if (n->request_due && n->requested) {
			repeats--;
			e->sync_cursor = at + 1;
		}
		n->requested = n->requested || n->request_due;
	}
	e->sync_next = mono_add_ms(now, e->heartbeat_ms);
}

void elect_begin_sync_round(struct elect *e, struct mono now)
{
	e->nonce++;
	e->sync_from = now;
	e->sync_next = now;
	for (size_t i = 0; i < e->n_nodes; i++)
		e->nodes[i].responded = e->nodes[i].requested = false;
}

static bool is_complete(struct elect *e, struct mono now)
{
	const struct elect_quorum *q = &e->quorum;
	struct responses t = count_responses(e);
	bool old = !elect_is_future(e, now, mono_add_ms(e->started, e->failure_timeout_ms));
	/* A node that has just started also waits for the voters and the newly configured peers
	 * that it has not seen yet, because they may already hold a VIP. */
	bool has_all = t.all && (old || (q->alive == q->voters && !e->has_unseen_peers));

	/* A sole voter at a new address may be a clone of a running node. It waits, so that the
	 * members of that node's cluster have time to contact it. */
	if (e->has_moved && q->alive == 1 && !e->move_recorded &&
		elect_is_future(
			e, now, mono_add_ms(e->started, e->failure_timeout_ms + MOVED_WAIT_MS)))
		return false;
	/* Stop waiting for unresponsive members after two failure timeouts. */
	if (!has_all &&
		elect_is_future(e, now, mono_add_ms(e->sync_from, 2 * e->failure_timeout_ms)))
		return false;
	return e->rule == ELECT_NONE || q->voters <= 2 || t.voters >= q->needed;
}

static void complete(struct elect *e, struct mono now)
{
	bool lacks_response = count_responses(e).voters < e->quorum.voters;

	e->synced = true;
	e->synced_at = now;
	e->syncing = e->paused = e->in_grace = false;
	e->sync_next = now; /* send the next request without delay */
	for (size_t i = 1; i < e->n_nodes; i++)
		e->nodes[i].request_due = false;
	for (struct vip *v = e->vips; v < e->vips + e->n_vips; v++) {
		/* A restarted node has forgotten its votes. It may have handed the VIP to a voter
		 * that has not responded, unseen by the others. It skips the next term, because
		 * that could otherwise get a second owner. */
		if (lacks_response && v->voted_term == 0)
			elect_vote(v, v->highest_term + 1, 0);
		if (e->quorum_reported != REPORTED_NOTHING)
			elect_note_gap_end(e, now, v);
		v->free_since = now;
		v->settle_until = mono_add_ms(now, e->failure_timeout_ms);
	}
}

static void decide_synced(struct elect *e, struct mono now)
{
	if (!e->quorum.met) {
		e->synced = e->syncing = e->in_grace = false;
		return;
	}
	if (e->in_grace && !elect_is_future(e, now, e->grace_until)) {
		e->in_grace = false;
		e->paused = true;
	}
	if (e->synced)
		return;
	if (!e->syncing)
		elect_begin_sync_round(e, now);
	e->syncing = true;
	if (is_complete(e, now))
		complete(e, now);
}

/* A node that was in sync before the second voter appeared has not asked it for a response yet. */
static bool needs_first_contact(const struct elect *e)
{
	return e->synced && e->rule != ELECT_NONE && !e->may_serve_alone &&
	       elect_joint_voters(e) > 1;
}

void elect_decide_sync(struct elect *e, struct mono now)
{
	decide_synced(e, now);
	if (!e->syncing && !e->quorum.returning && !e->resigning && !e->admitting &&
		!needs_first_contact(e))
		return;
	/* Old responses do not prove that their senders are still reachable. */
	if (e->quorum.returning &&
		!elect_is_future(
			e, now, mono_add_ms(e->sync_from, RESPONSE_HEARTBEATS * e->heartbeat_ms)))
		elect_begin_sync_round(e, now);
	if (!elect_is_future(e, now, e->sync_next)) {
		send_requests(e, now);
		elect_wake_at(e, e->sync_next);
	}
}

/* --- Messages. SYNC: nonce. SYNCED: nonce, CLAIMS record, highest term of each VIP. --- */

void elect_on_sync(struct node *from, struct span value)
{
	struct wire_reader r = wire_read(value);
	uint32_t nonce = wire_u32(&r);

	if (r.failed)
		return;
	from->response_due = true;
	from->response_nonce = nonce;
}

size_t elect_synced_value(struct elect *e, const struct node *to, uint8_t *out)
{
	uint8_t record[ELECT_VALUE_MAX];
	struct wire_writer w = wire_write(out, ELECT_VALUE_MAX);
	size_t n = elect_encode_record(e, record);

	wire_put_u32(&w, to->response_nonce);
	wire_put_u16(&w, (uint16_t)n);
	wire_put_bytes(&w, span_of(record, n));
	for (size_t i = 0; i < e->n_vips; i++)
		wire_put_u48(&w, e->vips[i].highest_term);
	BUG_ON(w.failed);
	return wire_written(&w);
}

/* Reads one term for each VIP in the record. */
static void merge_terms(struct elect *e, struct span record, struct wire_reader *terms)
{
	for (size_t at = RECORD_HEAD; at + RECORD_ENTRY <= record.n; at += RECORD_ENTRY) {
		struct wire_reader entry = wire_read(span_of(record.p + at, RECORD_ENTRY));
		struct vip *v = elect_vip_by_key(e, wire_u32(&entry));
		uint64_t term = wire_u48(terms);

		if (v && !terms->failed && term <= ELECT_TERM_MAX && term > v->highest_term)
			v->highest_term = term;
	}
}

void elect_on_synced(struct elect *e, struct node *from, struct span value)
{
	struct wire_reader r = wire_read(value);
	uint32_t nonce = wire_u32(&r);
	uint16_t n = wire_u16(&r);
	struct span record = wire_bytes(&r, n);
	struct wire_reader in = wire_read(record);

	if (r.failed || nonce != e->nonce || !elect_decode_record(e, from, &in))
		return;
	merge_terms(e, record, &r);
	from->responded = true;
}
