/* Gives a VIP without an owner back to its incumbent, the node that held it last. That node still has
 * the VIP's connections. The rule affects only when nodes campaign, and not how they vote. */
#include "elect/private.h"

/* After a long gap, a kernel asks for its neighbours only once a second. */
enum { NEIGHBOUR_RETRY_MS = 1000 };

void elect_track_incumbent(struct elect *e, struct mono now, struct vip *v)
{
	/* A record keeps the term of a released claim. A node that returns from a partition thus
	 * learns of an owner that it has never seen. */
	for (size_t i = 1; i < e->n_nodes; i++) {
		const struct claim *c = &e->nodes[i].claims[v - e->vips];

		if (c->term <= v->incumbent_term || c->term > ELECT_TERM_MAX)
			continue;
		v->incumbent_term = c->term;
		if (!c->add_failed)
			v->incumbent = e->nodes[i].id;
	}
	if (v->owner != 0 && e->synced)
		v->gap_until.us = 0;
	if (v->phase == PHASE_HOLDING) {
		v->incumbent = v->owner;
		v->was_pinned = v->pinned;
		if (v->term > v->incumbent_term)
			v->incumbent_term = v->term;
	} else if (v->owner != 0 &&
		   mono_reached(now, mono_add_ms(v->since, e->failure_timeout_ms))) {
		/* The claim must have lasted, because an outdated one can appear for a moment. */
		v->incumbent = v->owner;
	}
}

void elect_note_gap_end(const struct elect *e, struct mono now, struct vip *v)
{
	v->gap_until = mono_add_ms(now, NEIGHBOUR_RETRY_MS + e->failure_timeout_ms);
}

/* A fitter candidate outweighs the incumbent's connections. */
static bool is_among_fittest(const struct elect *e, const struct vip *v, const struct node *n)
{
	for (size_t i = 0; elect_defects_of(n) != 0 && i < e->n_nodes; i++)
		if (elect_is_fitter(&e->nodes[i], n) &&
			(i == 0 || elect_can_take(e, v, &e->nodes[i])))
			return false;
	return true;
}

bool elect_is_incumbent(const struct elect *e, const struct vip *v)
{
	return v->incumbent == e->nodes[0].id && is_among_fittest(e, v, &e->nodes[0]);
}

struct mono elect_reserved_until(struct elect *e, const struct vip *v)
{
	const struct node *n = elect_find(e, v->incumbent);
	struct mono until = v->free_since;

	if (!n || n == elect_self(e) || !n->member || n->state == ELECT_LEFT || n->leaving)
		return until;
	/* A node without a term has restarted. Like one that has exited, it has no connections. */
	if (n->has_exited || n->claims[v - e->vips].term == 0)
		return until;
	if (!n->healthy || !is_among_fittest(e, v, n))
		return until;
	if (elect_is_heard(e, n) && !elect_group_failed_on(e, v, n))
		until = mono_add_ms(until, e->failure_timeout_ms);
	return until.us > v->gap_until.us ? until : v->gap_until;
}
