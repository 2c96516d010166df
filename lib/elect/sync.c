/* Before it claims anything, a node that just started, woke or found its quorum asks every balancer it hears what that
 * one holds and which terms it saw. Questions are repeated with every beat; answers come from the balancer itself, so
 * they hold whatever older news is still on its way. That is why who gives its place as a voter up, or wants it back,
 * asks too: voters.c. */
#include "elect/private.h"

enum { ANSWER_BEATS = 4, REPEATS_A_BEAT = 16 };

static bool is_asked(const struct elect *e, const struct node *n)
{
	return n->id != 0 && n != &e->nodes[0] && elect_is_heard(e, n) &&
	       (n->balancer || !n->role_known);
}

struct tally {
	unsigned voters; /* that answered, this node included */
	bool all;	 /* that are heard have answered */
};

static struct tally count_answers(const struct elect *e)
{
	struct tally t = {1, true};

	for (size_t i = 1; i < e->n_nodes; i++) {
		const struct node *n = &e->nodes[i];

		if (!is_asked(e, n))
			continue;
		t.all = t.all && n->answered;
		t.voters += n->answered && elect_is_voter(n);
	}
	return t;
}

unsigned elect_fit_answers(const struct elect *e)
{
	unsigned n = 1;

	for (size_t i = 1; i < e->n_nodes; i++)
		n += is_asked(e, &e->nodes[i]) && e->nodes[i].answered && e->nodes[i].fit &&
		     elect_is_voter(&e->nodes[i]);
	return n;
}

/* A hundred answers take their time to be read: who asked for all of them again meanwhile would never get through. So
 * repetitions take turns; not for who returns, whose answers count for a few beats only. */
static void ask_the_rest(struct elect *e, struct mono now)
{
	size_t from = e->sync_turn, repeats = e->quorum.returning ? e->n_nodes : REPEATS_A_BEAT;

	for (size_t i = 0; i < e->n_nodes; i++) {
		size_t at = (from + i) % e->n_nodes;
		struct node *n = &e->nodes[at];

		n->ask_due = is_asked(e, n) && !n->answered && (!n->was_asked || repeats > 0);
		if (n->ask_due && n->was_asked) {
			repeats--;
			e->sync_turn = at + 1;
		}
		n->was_asked = n->was_asked || n->ask_due;
	}
	e->sync_next = mono_add_ms(now, e->beat_ms);
}

void elect_ask_anew(struct elect *e, struct mono now)
{
	e->nonce++;
	e->sync_from = now;
	e->sync_next = now;
	for (size_t i = 0; i < e->n_nodes; i++)
		e->nodes[i].answered = e->nodes[i].was_asked = false;
}

static bool is_complete(struct elect *e, struct mono now)
{
	const struct elect_quorum *q = &e->quorum;
	struct tally t = count_answers(e);
	bool old = !elect_is_ahead(e, now, mono_add_ms(e->started, e->silent_ms));

	/* Those that its file names, and whom it never met, may serve already. */
	if (t.all && ((q->alive == q->voters && !e->names_new) || old))
		return e->rule == ELECT_NONE || q->voters <= 2 || t.voters >= q->needed;
	/* Somebody is thought alive who does not answer: alive or not, it will not be waited for. */
	if (elect_is_ahead(e, now, mono_add_ms(e->sync_from, 2 * e->silent_ms)))
		return false;
	return e->rule == ELECT_NONE || q->voters <= 2 || t.voters >= q->needed;
}

/* A run of this node before this one may have given its vote away: in a handover, say, to one who does not answer now, and
 * of whose term the others have not heard yet. It is not given a second time: the next term is left out. */
static void keep_forgotten_votes(struct elect *e)
{
	if (count_answers(e).voters >= e->quorum.voters)
		return;
	for (size_t i = 0; i < e->n_vips; i++)
		if (e->vips[i].voted_term == 0)
			elect_vote(&e->vips[i], e->vips[i].floor + 1, 0);
}

static void complete(struct elect *e, struct mono now)
{
	keep_forgotten_votes(e);
	e->synced = true;
	e->synced_at = now;
	e->syncing = e->paused = e->doubting = false;
	e->sync_next = now; /* what is asked for after this does not wait */
	for (size_t i = 1; i < e->n_nodes; i++)
		e->nodes[i].ask_due = false;
	for (size_t i = 0; i < e->n_vips; i++) {
		e->vips[i].free_since = now;
		e->vips[i].settle_until = mono_add_ms(now, e->silent_ms);
	}
}

static void decide_synced(struct elect *e, struct mono now)
{
	if (!e->quorum.met) {
		e->synced = e->syncing = e->doubting = false;
		return;
	}
	if (e->doubting && !elect_is_ahead(e, now, e->doubt_until)) {
		e->doubting = false;
		e->paused = true;
	}
	if (e->synced)
		return;
	if (!e->syncing)
		elect_ask_anew(e, now);
	e->syncing = true;
	if (is_complete(e, now))
		complete(e, now);
}

void elect_decide_sync(struct elect *e, struct mono now)
{
	decide_synced(e, now);
	if (!e->syncing && !e->quorum.returning && !e->giving_up && !e->taking_in)
		return;
	/* Who answered long ago may be cut off since. */
	if (e->quorum.returning &&
		!elect_is_ahead(e, now, mono_add_ms(e->sync_from, ANSWER_BEATS * e->beat_ms)))
		elect_ask_anew(e, now);
	if (!elect_is_ahead(e, now, e->sync_next)) {
		ask_the_rest(e, now);
		elect_wake_at(e, e->sync_next);
	}
}

void elect_doubt(struct elect *e, struct mono now)
{
	if (e->synced) {
		e->doubting = true;
		e->doubt_until = mono_add_ms(now, 2 * e->silent_ms);
	}
	e->synced = e->syncing = false;
	elect_decide(e, now);
}

bool elect_may_renew(const struct elect *e)
{
	return e->synced;
}

/* A short pause may pass unseen by everyone else, so this node's own idea of the others is as old as the pause. */
void elect_woken(struct elect *e, struct mono now)
{
	for (size_t i = 0; i < e->n_vips; i++)
		elect_release(e, &e->vips[i], ELECT_PAUSED, 0);
	e->synced = e->syncing = e->doubting = false;
	e->paused = true;
	e->gateway_answered = false;
	e->gateway_asked.us = 0;
	e->started = now;
	elect_decide(e, now);
}

/* --- question: nonce; answer: nonce, the record, the highest term seen of each of its addresses --- */

void elect_on_sync(struct elect *e, struct node *from, struct span value)
{
	struct wire_reader r = wire_read(value);
	uint32_t nonce = wire_u32(&r);

	(void)e;
	if (r.failed)
		return;
	from->answer_due = true;
	from->answer_nonce = nonce;
}

size_t elect_synced_value(struct elect *e, const struct node *to, uint8_t *out)
{
	uint8_t record[ELECT_VALUE_MAX];
	struct wire_writer w = wire_write(out, ELECT_VALUE_MAX);
	size_t n = elect_encode_record(e, record);

	wire_put_u32(&w, to->answer_nonce);
	wire_put_u16(&w, (uint16_t)n);
	wire_put_bytes(&w, span_of(record, n));
	for (size_t i = 0; i < e->n_vips; i++)
		wire_put_u48(&w, e->vips[i].floor);
	BUG_ON(w.failed);
	return wire_written(&w);
}

/* The record names the addresses whose terms follow. */
static void take_terms(struct elect *e, struct span record, struct wire_reader *terms)
{
	for (size_t at = RECORD_HEAD; at + RECORD_ENTRY <= record.n; at += RECORD_ENTRY) {
		struct wire_reader entry = wire_read(span_of(record.p + at, RECORD_ENTRY));
		struct vip *v = elect_vip_by_key(e, wire_u32(&entry));
		uint64_t term = wire_u48(terms);

		if (v && !terms->failed && term <= ELECT_TERM_MAX && term > v->floor)
			v->floor = term;
	}
}

void elect_on_synced(struct elect *e, struct mono now, struct node *from, struct span value)
{
	struct wire_reader r = wire_read(value);
	uint32_t nonce = wire_u32(&r);
	uint16_t n = wire_u16(&r);
	struct span record = wire_bytes(&r, n);
	struct wire_reader in = wire_read(record);

	(void)now;
	if (r.failed || nonce != e->nonce || !elect_decode_record(e, from, &in))
		return;
	take_terms(e, record, &r);
	from->answered = true;
}
