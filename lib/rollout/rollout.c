/* Runs the parts of a rollout in order, and publishes and saves their results. */
#include "rollout/internal.h"

#include <sodium/utils.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

enum { PASSES_MAX = 16 };

void rollout_log(struct rollout *r, enum rollout_level level, const char *fmt, ...)
{
	char text[1024];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	r->hooks->log(r->arg, level, text);
}

/* --- reasons --- */

/* Finds the i-th key for the reasons about a revision. The last one comes from the operator's client, so that
 * an applying node without tls.key can read the other nodes' errors. */
static bool reason_key(const struct rollout *r, const struct rollout_ref *ref, size_t i,
	uint8_t ret[ROLLOUT_KEY_BYTES])
{
	const struct transaction *t = &r->transaction;

	if (i < r->n_secret_keys)
		rollout_reason_key(r->secret_keys[i], ref->id, ret);
	else if (i == r->n_secret_keys && t->has_reason_key &&
		 rollout_ref_eq(ref, &t->proposal.ref))
		memcpy(ret, t->reason_key, ROLLOUT_KEY_BYTES);
	else
		return false;
	return true;
}

void rollout_pack_reason(const struct rollout *r, const struct rollout_ref *ref, bool is_secret,
	const char *text, struct rollout_reason *ret)
{
	uint8_t key[ROLLOUT_KEY_BYTES];

	rollout_reason_pack(
		text, is_secret && text[0] && reason_key(r, ref, 0, key) ? key : NULL, ret);
}

const char *rollout_unpack_reason(const struct rollout *r, const struct rollout_ref *ref,
	const struct rollout_reason *reason, char buf[UINT8_MAX + 1])
{
	uint8_t key[ROLLOUT_KEY_BYTES];

	if (rollout_reason_unpack(reason, NULL, buf))
		return buf;
	for (size_t i = 0; reason_key(r, ref, i, key); i++)
		if (rollout_reason_unpack(reason, key, buf))
			return buf;
	snprintf(buf, UINT8_MAX + 1,
		"the reason is encrypted; see the log of a node that has tls.key");
	return buf;
}

/* --- publishing --- */

/* This node reads its own pages like those of any other. */
static void publish(struct rollout *r, enum rollout_page page, struct span value)
{
	rollout_on_page(r, r->self->id, page, value);
	r->hooks->publish(r->arg, page, value);
}

/* Gives the status the reason why this node is behind, or else its first gap. */
static void pack_idle_reason(const struct rollout *r, struct rollout_status *s)
{
	const struct peer *source = standing_untrusted_source(r);
	char text[3 * ROLLOUT_NODE_NAME_SIZE];

	/* The key is not quoted, because any member could announce one of its own. */
	if (source) {
		snprintf(text, sizeof(text),
			"no key in its cluster.admin_keys has signed it; take the key from "
			"\"aegisctl cluster admin-key list\" on %s, then run \"aegisctl cluster "
			"admin-key add KEY\" and \"aegisctl reload\" on %s",
			source->name, r->self->name);
		s->flags |= ROLLOUT_UNTRUSTING;
		rollout_pack_reason(r, &s->commit.ref, false, text, &s->reason);
	} else if (r->load_error[0]) {
		rollout_pack_reason(
			r, &s->commit.ref, r->load_error_is_secret, r->load_error, &s->reason);
	} else if (!rollout_is_behind(r)) {
		rollout_pack_reason(r, &s->commit.ref,
			r->running && r->running->header.is_encrypted, r->first_gap, &s->reason);
	}
}

static void publish_status(struct rollout *r)
{
	const struct rollout_revision *head = history_head(&r->history);
	const struct trial *t = &r->trial;
	struct rollout_status s = {.running = *ref_of(r->running),
		.step = t->step,
		.ticket = t->ticket,
		.gaps = r->gaps};
	/* A save that waits for its retry does not count, or a full disk would delay every apply. */
	bool is_busy = r->job == JOB_LOAD || r->is_saving || (r->needs_save && !r->is_unsaved);
	uint8_t buf[ROLLOUT_RECORD_MAX];

	/* A paused node cannot return from a trial. The others would take its revision for a committed one. */
	is_busy |= r->is_paused && !rollout_is_committed(r);
	memcpy(s.name, r->name, sizeof(s.name));
	memcpy(s.proposal, t->ref.id, sizeof(s.proposal));
	if (head)
		s.commit = head->commit;
	s.flags = (uint8_t)(ROLLOUT_HOLDS_VIP * r->holds_vip | ROLLOUT_BUSY * is_busy |
			    ROLLOUT_UNSAVED * r->is_unsaved |
			    ROLLOUT_STUCK * (r->load_error[0] != 0) |
			    ROLLOUT_NO_LISTENER * r->has_no_listener);
	if (t->step == ROLLOUT_READY)
		s.flags |= rollout_warnings_in(t->text);
	if (t->step != ROLLOUT_IDLE)
		rollout_pack_reason(r, &t->ref, t->revision && t->revision->header.is_encrypted,
			t->text, &s.reason);
	else
		pack_idle_reason(r, &s);
	publish(r, ROLLOUT_PAGE_STATUS, rollout_status_encode(&s, buf));
}

/* Publishes the running apply, or else the last one that failed, so that `show shared` can explain it on any
 * node. A dry run that fails is not shown as a failed apply. */
static void publish_proposal(struct rollout *r)
{
	const struct transaction *t = &r->transaction;
	bool is_public =
		t->revision && !(t->is_dry_run && t->proposal.phase == ROLLOUT_PHASE_FAILED);
	uint8_t buf[ROLLOUT_RECORD_MAX];

	publish(r, ROLLOUT_PAGE_PROPOSAL,
		rollout_proposal_encode(is_public ? &t->proposal : &r->last_failed, buf));
}

/* Publishes the list of this node's committed revisions, and logs each edit that is newly lost. A node that
 * only conducts an apply publishes an empty index, because the other nodes can fetch the revision only as an
 * attachment of that page. */
static void publish_index(struct rollout *r)
{
	const struct rollout_index *old = &r->self->pages->index;
	struct rollout_index index;
	uint8_t buf[ROLLOUT_INDEX_MAX];

	r->needs_index = false;
	history_index(&r->history, &index);
	for (const struct rollout_entry *e = index.entries; e < index.entries + index.n_entries;
		e++) {
		bool is_news = e->is_reported;

		for (size_t i = 0; i < old->n_entries; i++)
			is_news &= !old->entries[i].is_reported ||
				   !rollout_ref_eq(&old->entries[i].commit.ref, &e->commit.ref);
		if (is_news)
			rollout_log(r, ROLLOUT_WARNING,
				"revision %u of %s, applied by %s, is lost: revision %u, applied "
				"by %s, was made without it",
				e->commit.ref.number, r->name, e->author,
				index.entries[0].commit.ref.number, index.entries[0].author);
	}
	publish(r, ROLLOUT_PAGE_INDEX, rollout_index_encode(&index, buf));
}

/* --- running --- */

void rollout_saved(struct rollout *r, bool ok)
{
	r->is_saving = false;
	r->is_unsaved = !ok;
	r->needs_save |= !ok;
	r->save_at = mono_add_ms(r->now, ok ? 0 : ROLLOUT_RETRY_MS);
	r->has_news = true;
}

bool rollout_run(struct rollout *r, struct mono now)
{
	unsigned passes = 0;

	r->now = now;
	if (r->fetched && mono_reached(now, r->requested_until))
		rollout_revision_set(&r->fetched, NULL);
	/* The two sides of an apply communicate only through pages, even on one node. The proposal is therefore
	 * published before trial_run() reads it, and the status before transaction_run() does. */
	do {
		r->has_news = false;
		publish_proposal(r);
		peers_update_presence(r);
		replication_adopt(r);
		trial_run(r);
		replication_fetch(r);
		if (r->needs_save && !r->is_saving && mono_reached(now, r->save_at)) {
			r->needs_save = false;
			r->is_saving = true;
			r->hooks->save(r->arg, &r->history);
		}
		if (r->needs_index)
			publish_index(r);
		publish_status(r);
		peers_update_presence(r); /* this node takes part only once it has a status */
		transaction_run(r);
	} while (r->has_news && ++passes < PASSES_MAX);
	standing_run(r);
	return r->has_news || r->transaction.revision || r->trial.step != ROLLOUT_IDLE ||
	       r->job != JOB_NONE || r->fetch.ref.number > 0;
}

void rollout_set_holds_vip(struct rollout *r, bool holds)
{
	r->holds_vip = holds;
}

void rollout_set_has_listener(struct rollout *r, bool has_listener)
{
	r->has_no_listener = !has_listener;
}

void rollout_set_gaps(struct rollout *r, struct rollout_gaps gaps, const char *text)
{
	r->gaps = gaps;
	snprintf(r->first_gap, sizeof(r->first_gap), "%s", text);
}

void rollout_set_paused(struct rollout *r, bool paused)
{
	r->is_paused = paused;
}

struct rollout *rollout_new(const struct rollout_setup *setup)
{
	struct rollout *r = calloc(1, sizeof(*r));

	if (!r)
		return NULL;
	r->hooks = setup->hooks;
	r->arg = setup->arg;
	snprintf(r->name, sizeof(r->name), "%s", setup->name ? setup->name : "");
	rollout_on_member(r, setup->self, setup->node, ROLLOUT_LIVE);
	r->self = peers_find(r, setup->self);
	if (r->self)
		r->self->pages = calloc(1, sizeof(*r->self->pages));
	if (setup->header)
		r->running = rollout_revision_new(setup->header, setup->bytes);
	if (!r->self || !r->self->pages || (setup->header && !r->running)) {
		rollout_free(r);
		return NULL;
	}
	rollout_revision_set(&r->kept, r->running);
	r->needs_index = setup->name != NULL;
	if (setup->history.n > 0 && !history_decode(&r->history, r->name, setup->history))
		rollout_log(r, ROLLOUT_WARNING,
			"the stored history is damaged; the other nodes will complete it");
	return r;
}

void rollout_free(struct rollout *r)
{
	if (!r)
		return;
	for (size_t i = 0; i < r->n_peers; i++) {
		free(r->peers[i]->pages);
		free(r->peers[i]);
	}
	free(r->peers);
	history_release(&r->history);
	rollout_revision_set(&r->running, NULL);
	rollout_revision_set(&r->kept, NULL);
	rollout_revision_set(&r->fetched, NULL);
	rollout_revision_set(&r->job_revision, NULL);
	rollout_revision_set(&r->trial.revision, NULL);
	rollout_revision_set(&r->transaction.revision, NULL);
	sodium_memzero(r, sizeof(*r));
	free(r);
}
