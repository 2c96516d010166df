#include "base/shorten.h"
#include "rollout/internal.h"

#include <stdio.h>

struct rollout_ref rollout_newest(const struct rollout *r, const char *name)
{
	struct rollout_ref newest = *ref_of(strcmp(name, r->name) == 0 ? r->kept : NULL);

	for (size_t i = 0; i < r->n_peers; i++) {
		const struct permit *commit = peer_commit(r->peers[i], name);

		if (commit && rollout_ref_compare(&commit->ref, &newest) > 0)
			newest = commit->ref;
	}
	return newest;
}

bool rollout_is_used(const struct rollout *r, const char *name)
{
	for (size_t i = 0; i < r->n_peers; i++)
		if (peer_uses(r->peers[i], name))
			return true;
	return false;
}

/* Returns the revision at the top of a node's history, as far as this node can believe it. A node without
 * admin keys can only display histories, so it believes any. */
static const struct rollout_ref *head_of(const struct rollout *r, const struct pages *pages)
{
	return pages->trusts_commit || r->n_admin_keys == 0 ? &pages->status.commit.ref
							    : ref_of(NULL);
}

const struct rollout_index *rollout_history(const struct rollout *r, const char *name)
{
	const struct rollout_ref *newest = ref_of(NULL);
	const struct rollout_index *best = NULL;

	for (size_t i = 0; i < r->n_peers; i++)
		if (peer_uses(r->peers[i], name) &&
			rollout_ref_compare(head_of(r, r->peers[i]->pages), newest) > 0)
			newest = head_of(r, r->peers[i]->pages);
	for (size_t i = 0; i < r->n_peers; i++) {
		const struct peer *p = r->peers[i];

		/* The first entry of an empty index is zero. */
		if (!peer_uses(p, name) || !p->pages->has_index ||
			!rollout_ref_eq(&p->pages->index.entries[0].commit.ref, newest))
			continue;
		if (p == r->self)
			return &p->pages->index;
		if (!best || p->pages->index.n_entries > best->n_entries)
			best = &p->pages->index;
	}
	return best;
}

bool rollout_next_node(const struct rollout *r, size_t *cursor, struct rollout_node *ret)
{
	while (*cursor < r->n_peers) {
		const struct peer *p = r->peers[(*cursor)++];
		const struct rollout_status *s = peer_status(p);

		if (!s)
			continue;
		*ret = (struct rollout_node){.node = p->name,
			.name = s->name,
			.is_self = p == r->self,
			.is_live = p->presence == ROLLOUT_LIVE,
			.is_untrusted = s->commit.kind != PERMIT_NONE && !p->pages->trusts_commit,
			.is_stuck = s->flags & (ROLLOUT_STUCK | ROLLOUT_UNTRUSTING),
			.state = standing_state(r, s),
			.behind_since = p->behind_since,
			.running = s->running,
			.gaps = s->gaps};
		if (p == r->self && r->load_error[0] && !(s->flags & ROLLOUT_UNTRUSTING))
			shorten_copy(ret->reason, sizeof(ret->reason), span_str(r->load_error));
		else if (s->step == ROLLOUT_IDLE)
			rollout_unpack_reason(r, &s->commit.ref, &s->reason, ret->reason);
		return true;
	}
	return false;
}

bool rollout_is_behind(const struct rollout *r)
{
	struct rollout_ref newest = rollout_newest(r, r->name);

	if (rollout_is_trial(r->trial.step) && rollout_ref_eq(ref_of(r->running), &r->trial.ref))
		return rollout_ref_compare(&r->trial.ref, &newest) < 0;
	return r->name[0] && !rollout_ref_eq(ref_of(r->running), &newest);
}

bool rollout_is_committed(const struct rollout *r)
{
	return r->job != JOB_LOAD && rollout_ref_eq(ref_of(r->running), ref_of(r->kept));
}

uint64_t rollout_proposer_of_same_revision(const struct rollout *r)
{
	const struct peer *p = peers_find(r, r->trial.origin);

	return p && peer_uses(p, r->name) &&
			       rollout_ref_eq(&p->pages->status.running, ref_of(r->running))
		       ? p->id
		       : 0;
}

bool rollout_is_unsaved(const struct rollout *r)
{
	return r->is_unsaved;
}

uint64_t rollout_rollbacks(const struct rollout *r)
{
	return r->rollbacks;
}

bool rollout_last_failure(const struct rollout *r, const char *name, struct rollout_failure *ret)
{
	*ret = strcmp(name, r->name) == 0 ? r->last_orphan : (struct rollout_failure){0};
	for (size_t i = 0; i < r->n_peers; i++) {
		const struct pages *pages = r->peers[i]->pages;
		const struct rollout_proposal *p = pages ? &pages->proposal : NULL;

		if (!p || p->phase != ROLLOUT_PHASE_FAILED || strcmp(p->name, name) != 0 ||
			rollout_ref_compare(&p->ref, &ret->ref) < 0)
			continue;
		*ret = (struct rollout_failure){.ref = p->ref, .result = p->result};
		rollout_unpack_reason(r, &p->ref, &p->reason, ret->reason);
	}
	return ret->ref.number > rollout_newest(r, name).number;
}
