/* Completes the history from the other nodes, and fetches proposed revisions. One transfer runs at a
 * time, from any node that has the revision. */
#include "rollout/internal.h"

#include <stdio.h>

enum {
	STALL_MS = 2000,    /* then another node is tried */
	GIVE_UP_MS = 15000, /* then a proposal is refused */
	REQUEST_MS = 3000,
};

struct rollout_revision *rollout_held(const struct rollout *r, const uint8_t *id)
{
	struct rollout_revision *const others[] = {
		r->transaction.revision, r->trial.revision, r->running, r->kept, r->fetched};
	struct rollout_revision *found = history_find(&r->history, id);

	for (size_t i = 0; !found && i < sizeof(others) / sizeof(others[0]); i++)
		if (others[i] && id_eq(others[i]->header.ref.id, id))
			found = others[i];
	return found;
}

const struct rollout_revision *rollout_find(const struct rollout *r, const uint8_t *id)
{
	return rollout_held(r, id);
}

const struct rollout_revision *rollout_request(
	struct rollout *r, struct mono now, const struct rollout_ref *ref)
{
	r->requested = *ref;
	r->requested_until = mono_add_ms(now, REQUEST_MS);
	return rollout_held(r, ref->id);
}

/* --- commits --- */

/* Returns the i-th commit that a node offers if it is genuine and missing here, or else NULL. The entries
 * of an index are verified only now, because most are already in this node's history. */
static const struct permit *missing_commit(const struct rollout *r, const struct peer *p, size_t i)
{
	const struct permit *commit =
		i == 0 ? peer_commit(p, r->name) : &p->pages->index.entries[i - 1].commit;
	uint32_t bit = 1U << i;

	if (!commit || p->pages->forged_entries & bit || strcmp(commit->name, r->name) != 0 ||
		!history_wants(&r->history, &commit->ref))
		return NULL;
	/* A revision that this node could not read would otherwise be fetched again and again. */
	for (size_t k = 0; k < r->n_rejected && k < REJECTED_MAX; k++)
		if (rollout_ref_eq(&r->rejected[k], &commit->ref))
			return NULL;
	if (i == 0 || p->pages->genuine_entries & bit)
		return commit;
	if (!rollout_verify(r, commit)) {
		p->pages->forged_entries |= bit;
		return NULL;
	}
	p->pages->genuine_entries |= bit;
	return commit;
}

/* Counts the commits that a node offers: its newest one, and then the entries of its index. */
static size_t offers(const struct rollout *r, const struct peer *p)
{
	return p->pages && r->name[0] ? 1 + p->pages->index.n_entries : 0;
}

/* Adds a revision, which may be NULL, to the history if any node offers its commit permit. */
static void adopt(struct rollout *r, struct rollout_revision *revision)
{
	for (size_t k = 0; revision && k < r->n_peers; k++) {
		for (size_t i = 0; i < offers(r, r->peers[k]); i++) {
			const struct permit *commit = missing_commit(r, r->peers[k], i);

			if (!commit || !rollout_ref_eq(&commit->ref, &revision->header.ref) ||
				strcmp(revision->header.name, r->name) != 0)
				continue;
			history_add(&r->history, revision, commit);
			r->needs_index = r->needs_save = true;
			return;
		}
	}
}

void replication_adopt(struct rollout *r)
{
	struct rollout_revision *const held[] = {
		r->transaction.revision, r->trial.revision, r->running, r->kept, r->fetched};

	for (size_t i = 0; i < sizeof(held) / sizeof(held[0]); i++)
		if (held[i] && history_wants(&r->history, &held[i]->header.ref))
			adopt(r, held[i]);
}

/* --- fetching --- */

/* Tests whether a revision can be fetched from a node, which has committed, proposed or checked it. */
static bool holds(const struct peer *p, const struct rollout_ref *ref)
{
	const struct pages *pages = p->pages;

	if (!pages || !pages->has_index || p->presence != ROLLOUT_LIVE)
		return false;
	for (size_t i = 0; i < pages->index.n_entries; i++)
		if (rollout_ref_eq(&pages->index.entries[i].commit.ref, ref))
			return true;
	return (pages->proposal.phase != ROLLOUT_PHASE_FAILED &&
		       rollout_ref_eq(&pages->proposal.ref, ref)) ||
	       (pages->has_status && pages->status.step >= ROLLOUT_READY &&
		       pages->status.step <= ROLLOUT_PASSED &&
		       id_eq(pages->status.proposal, ref->id));
}

/* Returns the node with the revision whose id follows `after`, wrapping around, or 0. The nodes are tried in
 * turn, so that one that does not respond cannot block the fetch. */
static uint64_t next_holder(const struct rollout *r, const struct rollout_ref *ref, uint64_t after)
{
	uint64_t best = 0;

	for (size_t i = 0; i < r->n_peers; i++) {
		const struct peer *p = r->peers[i];

		if (p != r->self && holds(p, ref) &&
			(!best || p->id - after - 1 < best - after - 1))
			best = p->id;
	}
	return best;
}

static bool needs_proposal(const struct rollout *r)
{
	return r->trial.step == ROLLOUT_CHECKING && !r->trial.revision;
}

/* Chooses the revision to fetch: one that a command waits for, then the proposal, then the newest missing
 * commit. Returns NULL if there is none. */
static const struct rollout_ref *most_urgent(const struct rollout *r)
{
	const struct rollout_ref *best = NULL;

	if (!mono_reached(r->now, r->requested_until) && !rollout_held(r, r->requested.id) &&
		next_holder(r, &r->requested, 0))
		return &r->requested;
	if (needs_proposal(r))
		return &r->trial.ref;
	for (size_t k = 0; k < r->n_peers; k++) {
		for (size_t i = 0; r->peers[k] != r->self && i < offers(r, r->peers[k]); i++) {
			const struct permit *commit = missing_commit(r, r->peers[k], i);

			if (commit && (!best || rollout_ref_compare(&commit->ref, best) > 0) &&
				holds(r->peers[k], &commit->ref))
				best = &commit->ref;
		}
	}
	return best;
}

static void fetch_from(struct rollout *r, uint64_t node)
{
	if (r->fetch.node && r->fetch.node != node)
		r->hooks->fetch(r->arg, r->fetch.node, NULL);
	r->fetch.node = node;
	r->fetch.started = r->now;
}

void replication_fetch(struct rollout *r)
{
	const struct rollout_ref *ref = r->is_paused ? NULL : most_urgent(r);
	const struct peer *source;
	struct fetch *f = &r->fetch;

	if (!ref || !rollout_ref_eq(ref, &f->ref)) {
		fetch_from(r, 0);
		*f = (struct fetch){.ref = ref ? *ref : *ref_of(NULL), .progressed = r->now};
	}
	if (!ref)
		return;
	source = peers_find(r, f->node);
	if (!source || !holds(source, ref) ||
		(mono_reached(r->now, mono_add_ms(f->started, STALL_MS)) &&
			mono_reached(r->now, mono_add_ms(f->progressed, STALL_MS))))
		fetch_from(r, next_holder(r, ref, f->node ? f->node : r->self->id));
	if (f->node) {
		struct mono progressed = r->hooks->fetch(r->arg, f->node, ref->id);

		/* The hook also reports the start of a transfer as progress. If that counted, each change of
		 * the source would postpone GIVE_UP_MS. */
		if (mono_diff_us(f->started, progressed) > 0 && f->started.us != r->now.us)
			f->progressed = progressed;
	}
	if (needs_proposal(r) && rollout_ref_eq(&f->ref, &r->trial.ref) &&
		mono_reached(r->now, mono_add_ms(f->progressed, GIVE_UP_MS)))
		trial_fail(r, "cannot fetch the revision from any node");
}

static void reject(struct rollout *r, const struct rollout_ref *ref, const char *error)
{
	if (needs_proposal(r) && rollout_ref_eq(ref, &r->trial.ref))
		return trial_fail(r, "%s", error);
	if (rollout_ref_eq(ref, &r->requested))
		r->requested_until.us = 0;
	r->rejected[r->n_rejected++ % REJECTED_MAX] = *ref;
	rollout_log(r, ROLLOUT_WARNING, "cannot use revision %u: %s", ref->number, error);
	if (rollout_ref_compare(ref, ref_of(history_head(&r->history))) > 0) {
		snprintf(r->load_error, sizeof(r->load_error), "%s", error);
		r->load_error_is_secret = false;
	}
}

void rollout_fetched(struct rollout *r, struct span bytes)
{
	struct rollout_ref ref = r->fetch.ref;
	struct rollout_revision *revision;
	struct rollout_header header;
	const char *error;

	if (!r->fetch.node)
		return;
	r->fetch = (struct fetch){0};
	r->has_news = true;
	error = r->hooks->read(r->arg, bytes, &header);
	if (!error && !rollout_ref_eq(&header.ref, &ref))
		error = "the revision is not the one that was announced";
	if (error)
		return reject(r, &ref, error);
	revision = rollout_revision_new(&header, bytes);
	if (needs_proposal(r) && rollout_ref_eq(&ref, &r->trial.ref))
		rollout_revision_set(&r->trial.revision, revision);
	if (!mono_reached(r->now, r->requested_until) && rollout_ref_eq(&ref, &r->requested))
		rollout_revision_set(&r->fetched, revision);
	adopt(r, revision);
	rollout_revision_set(&revision, NULL);
}
