/* Keeps the members and their pages, and verifies the permits in them. */
#include "rollout/internal.h"

#include <stdio.h>
#include <stdlib.h>

struct peer *peers_find(const struct rollout *r, uint64_t id)
{
	for (size_t i = 0; i < r->n_peers; i++)
		if (r->peers[i]->id == id)
			return r->peers[i];
	return NULL;
}

static struct peer *add(struct rollout *r, uint64_t id, const char *name)
{
	struct peer **all = realloc(r->peers, (r->n_peers + 1) * sizeof(struct peer *));
	struct peer *p = all ? calloc(1, sizeof(*p)) : NULL;
	size_t at = r->n_peers;

	if (all)
		r->peers = all;
	if (!p)
		return NULL;
	p->id = id;
	snprintf(p->name, sizeof(p->name), "%s", name);
	for (; at > 0 && strcmp(all[at - 1]->name, name) > 0; at--)
		all[at] = all[at - 1];
	all[at] = p;
	r->n_peers++;
	return p;
}

void rollout_on_member(
	struct rollout *r, uint64_t node, const char *name, enum rollout_presence presence)
{
	struct peer *p = peers_find(r, node);

	if (!p)
		p = add(r, node, name);
	if (p && p != r->self)
		p->presence = presence;
}

void rollout_set_role(struct rollout *r, uint64_t node, enum rollout_role role)
{
	struct peer *p = peers_find(r, node);

	if (p)
		p->role = role;
}

void rollout_on_forgotten(struct rollout *r, uint64_t node)
{
	struct peer *p = peers_find(r, node);
	size_t n = 0;

	if (!p || p == r->self)
		return;
	for (size_t i = 0; i < r->n_peers; i++)
		if (r->peers[i] != p)
			r->peers[n++] = r->peers[i];
	r->n_peers = n;
	free(p->pages);
	free(p);
}

/* Tests whether a node, or its status, is there or has been missing for less than the grace time. Without
 * that time, a short stall would let an apply skip the node's check. `end` holds the deadline. */
static bool within_grace(struct mono now, bool is_there, bool was_there, struct mono *end)
{
	if (is_there)
		end->us = 0;
	else if (was_there && end->us == 0)
		*end = mono_add_ms(now, ROLLOUT_GRACE_MS);
	return is_there || !mono_reached(now, *end);
}

void peers_update_presence(struct rollout *r)
{
	for (size_t i = 0; i < r->n_peers; i++) {
		struct peer *p = r->peers[i];

		p->is_present = within_grace(r->now, p->presence == ROLLOUT_LIVE, p->is_present,
					&p->grace_end) &&
				p->presence != ROLLOUT_GONE;
		p->takes_part = within_grace(r->now, p->pages && p->pages->has_status,
					p->takes_part, &p->status_grace_end) &&
				p->is_present;
	}
}

/* --- pages --- */

bool rollout_verify(const struct rollout *r, const struct permit *p)
{
	const struct rollout_revision *own = history_find(&r->history, p->ref.id);

	/* A commit in this node's history stays valid after the admin key that signed it has been removed. */
	return (own && permit_eq(&own->commit, p)) ||
	       permit_verify(p, (struct permit_keys){r->admin_keys, r->n_admin_keys});
}

static void read_status(const struct rollout *r, struct pages *pages, struct span value)
{
	struct rollout_status status;

	pages->has_status = rollout_status_decode(value, &status);
	if (!pages->has_status)
		return;
	if (!permit_eq(&status.commit, &pages->status.commit))
		pages->trusts_commit = rollout_verify(r, &status.commit);
	pages->status = status;
}

static void read_proposal(const struct rollout *r, struct pages *pages, struct span value)
{
	struct rollout_proposal p;

	rollout_proposal_decode(value, &p);
	if (!rollout_ref_eq(&p.permit.ref, &p.ref) || strcmp(p.permit.name, p.name) != 0)
		p.permit = (struct permit){0};
	if (!permit_eq(&p.permit, &pages->proposal.permit))
		pages->trusts_permit = rollout_verify(r, &p.permit);
	pages->proposal = p;
}

void rollout_on_page(struct rollout *r, uint64_t node, enum rollout_page page, struct span value)
{
	struct peer *p = peers_find(r, node);

	if (p && !p->pages && value.n > 0)
		p->pages = calloc(1, sizeof(*p->pages));
	if (!p || !p->pages)
		return;
	if (page == ROLLOUT_PAGE_STATUS) {
		read_status(r, p->pages, value);
	} else if (page == ROLLOUT_PAGE_PROPOSAL) {
		read_proposal(r, p->pages, value);
	} else {
		p->pages->has_index = rollout_index_decode(value, &p->pages->index);
		p->pages->genuine_entries = p->pages->forged_entries = 0;
	}
}

void rollout_set_keys(struct rollout *r, struct permit_keys admin,
	const uint8_t (*secret)[ROLLOUT_KEY_BYTES], size_t n_secret)
{
	size_t n = admin.n < ROLLOUT_KEYS_MAX ? admin.n : ROLLOUT_KEYS_MAX;
	struct span keys = span_of(admin.all, n * PERMIT_PUBLIC_KEY_BYTES);

	r->n_secret_keys = n_secret < ROLLOUT_KEYS_MAX ? n_secret : ROLLOUT_KEYS_MAX;
	for (size_t i = 0; i < r->n_secret_keys; i++)
		memcpy(r->secret_keys[i], secret[i], ROLLOUT_KEY_BYTES);
	if (span_eq(keys, span_of(r->admin_keys, r->n_admin_keys * PERMIT_PUBLIC_KEY_BYTES)))
		return;
	r->n_admin_keys = n;
	for (size_t i = 0; i < n; i++)
		memcpy(r->admin_keys[i], admin.all[i], PERMIT_PUBLIC_KEY_BYTES);
	/* Whatever the old keys have accepted or rejected must be verified again. */
	r->n_rejected = 0;
	for (size_t i = 0; i < r->n_peers; i++) {
		struct pages *pages = r->peers[i]->pages;

		if (!pages)
			continue;
		pages->trusts_commit = rollout_verify(r, &pages->status.commit);
		pages->trusts_permit = rollout_verify(r, &pages->proposal.permit);
		pages->genuine_entries = pages->forged_entries = 0;
	}
}

/* --- queries --- */

const struct permit *peer_commit(const struct peer *p, const char *name)
{
	const struct permit *status, *proposed;

	if (!p->pages)
		return NULL;
	status = &p->pages->status.commit;
	proposed = &p->pages->proposal.permit;
	if (!p->pages->trusts_commit || strcmp(status->name, name) != 0)
		status = NULL;
	if (p->pages->trusts_permit && proposed->kind == PERMIT_COMMIT &&
		strcmp(proposed->name, name) == 0 &&
		(!status || rollout_ref_compare(&proposed->ref, &status->ref) > 0))
		return proposed;
	return status;
}

/* Orders two concurrent applies in the same way on every node. The later phase wins, then the higher number,
 * and then the revision that was signed first. */
static bool has_precedence(const struct rollout_proposal *a, const struct rollout_proposal *b)
{
	if (a->phase != b->phase)
		return a->phase > b->phase;
	if (a->ref.number != b->ref.number)
		return a->ref.number > b->ref.number;
	return rollout_ref_compare(&a->ref, &b->ref) < 0;
}

const struct peer *peers_best_proposer(const struct rollout *r, const char *name)
{
	const struct peer *best = NULL;

	for (size_t i = 0; i < r->n_peers; i++) {
		const struct peer *peer = r->peers[i];
		const struct rollout_proposal *p = peer->pages ? &peer->pages->proposal : NULL;
		bool is_open =
			p && p->phase >= ROLLOUT_PHASE_DRY_RUN && p->phase <= ROLLOUT_PHASE_TRY;

		if (is_open && peer->is_present && strcmp(p->name, name) == 0 &&
			(!best || has_precedence(p, &best->pages->proposal)))
			best = peer;
	}
	return best;
}
