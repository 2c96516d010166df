/* Decides when an owner runs its notify program again. That program points a provider's address at
 * the node that ran it last, so the owner repeats it whenever another node may have run it since.
 *
 * Records show what the balancers in contact have done. Nothing shows what the others do, so the
 * owner repeats on a schedule while one is missing. The schedule ends, because the missing node may
 * be a second owner that follows the same one. doc/internals/elections.md has the reasons. */
#include "elect/private.h"

#include "base/prng.h"

enum {
	RETURN_MS = 5000, /* a balancer that is back has sent its record by then */
	STEPS = 3,
};

static const uint32_t schedule_ms[STEPS] = {IN_FLIGHT_MS, 90000, 600000};

/* --- Missing balancers --- */

/* A process that was seen to end has done nothing unnoticed, unless it has started again. */
static bool has_ended(const struct elect *e, const struct node *n)
{
	return elect_has_left(e, n) || (n->member && n->state == ELECT_DEAD && n->has_exited);
}

void elect_track_missing(struct elect *e, struct mono now)
{
	struct missing *m = &e->missing;
	unsigned all = e->quorum.voters - e->quorum.alive, ended = 0, lost;
	uint64_t runs = 0;

	m->has_silent = false;
	for (const struct node *n = e->nodes + 1; n < e->nodes + e->n_nodes; n++) {
		runs += n->has_record ? prng_mix(n->id + n->run) : 0;
		if (elect_is_heard(e, n) || !(elect_is_voter(n) || elect_is_joining(n)))
			continue;
		all += elect_is_joining(n);
		ended += has_ended(e, n);
		m->has_silent |= n->member && !has_ended(e, n);
	}
	/* This process may have missed anything during its own pause. */
	lost = all - ended + e->in_grace;
	m->has_grown = e->has_decided && (all > m->all || lost > m->lost);
	m->has_restarted = m->is_in_doubt && runs != m->runs;
	if (lost > 0 || (m->is_in_doubt && all > 0))
		m->doubt_until = MONO_NEVER;
	else if (!elect_holds_any(e))
		m->doubt_until = now;
	else if (m->doubt_until.us == MONO_NEVER.us)
		m->doubt_until = mono_add_ms(now, RETURN_MS);
	m->is_in_doubt = elect_is_future(e, now, m->doubt_until);
	m->all = all;
	m->lost = lost;
	m->runs = runs;
}

/* Without contact, a node can take a VIP only where no majority decides. With a majority, the doubt
 * is limited to a program that an owner had started before it was lost. */
static void follow_missing(struct elect *e, struct mono now, struct vip *v)
{
	const struct missing *m = &e->missing;
	struct repeat *r = &v->repeat;

	if (elect_majority_decides(e) && m->has_silent && v->highest_term != r->highest_term)
		r->late_at = mono_add_ms(now, IN_FLIGHT_MS);
	r->highest_term = v->highest_term;
	if (elect_majority_decides(e) || !v->on_interface || m->has_grown) {
		r->since = now;
		r->step = 0;
		r->is_newcomer = !v->on_interface;
	}
	if (elect_majority_decides(e))
		return;
	r->is_owed |= m->has_restarted;
	if (r->step == 0 && !m->is_in_doubt)
		r->step = 1; /* an ordinary restart is over before the second step */
	for (; m->all > 0 && r->step < STEPS; r->step++) {
		/* The node that took over goes first, so that the first owner keeps the address. */
		uint32_t ms = schedule_ms[r->step] / 5 * (r->is_newcomer ? 4 : 5);

		if (elect_is_future(e, now, mono_add_ms(r->since, ms)))
			break;
		r->is_owed = true;
	}
}

/* --- Balancers in contact --- */

static struct rival rival_of(const struct node *n, size_t vip)
{
	const struct claim *c = &n->claims[vip];
	bool is_up = n->member && !elect_is_down(n->state);

	return (struct rival){
		.mark = c->term != 0 || n->was_alone ? (uint32_t)prng_mix(n->run + (c->term << 32))
						     : 0,
		.holds = c->hold,
		/* Any owner that runs 0.8.0 may be notifying. */
		.notifies = is_up && (n->reports_notify ? c->notifies : c->hold),
	};
}

/* Returns whether another node may still point the provider at itself, so that a repeat must wait. */
static bool follow_rival(struct elect *e, struct mono now, struct vip *v, const struct node *n)
{
	size_t at = (size_t)(v - e->vips);
	struct repeat *r = &v->repeat;
	struct rival is = rival_of(n, at), was = e->has_decided ? r->rivals[n - e->nodes] : is;
	bool is_up = n->member && !elect_is_down(n->state);
	bool was_split = e->missing.is_in_doubt && !elect_majority_decides(e);
	bool has_claimed = is.mark != 0 && is.mark != was.mark && !n->claims[at].add_failed;
	bool has_finished = was.notifies && !is.notifies;

	r->rivals[n - e->nodes] = is;
	r->is_owed |= has_claimed || (was_split && was.holds && !is.holds);
	/* A program can outlive the process that would report its end. The schedule covers that for a
	 * node that is lost. */
	if (has_finished && is_up && n->reports_notify && is.mark == was.mark)
		r->is_owed = true;
	else if (has_finished && (is_up || !was_split))
		r->late_at = mono_add_ms(now, IN_FLIGHT_MS);
	/* That also goes for a claim of an earlier process, or of one that reports nothing. */
	if (has_claimed && v->on_interface && (n->claims[at].term == 0 || !n->reports_notify))
		r->late_at = mono_add_ms(now, IN_FLIGHT_MS);
	return is.notifies || (is.holds && is_up);
}

void elect_decide_repeat(struct elect *e, struct mono now, struct vip *v)
{
	struct repeat *r = &v->repeat;
	bool must_wait = r->is_notifying || v->phase != PHASE_HOLDING || v->offer.to != 0;

	for (size_t i = 1; i < e->n_nodes; i++)
		must_wait |= follow_rival(e, now, v, &e->nodes[i]);
	follow_missing(e, now, v);
	if (r->late_at.us != 0 && !elect_is_future(e, now, r->late_at)) {
		r->late_at.us = 0;
		r->is_owed = true;
	}
	r->is_owed &= v->on_interface; /* ELECT_HOLD runs the program anyway */
	r->due = r->is_owed && !must_wait && e->synced;
}
