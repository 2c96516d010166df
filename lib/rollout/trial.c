/* Follows the proposal that has precedence: checks it, tries it under a permit, and ends the trial. Outside
 * a trial, keeps the node on its newest committed revision. */
#include "rollout/internal.h"

#include <stdarg.h>
#include <stdio.h>

static void stop_watching(struct rollout *r)
{
	if (r->trial.is_watched)
		r->hooks->watch(r->arg, false);
	r->trial.is_watched = false;
}

static void clear_trial(struct rollout *r)
{
	stop_watching(r);
	rollout_revision_set(&r->trial.revision, NULL);
	memset(&r->trial, 0, sizeof(r->trial));
	r->job_is_for_trial = false;
}

void trial_fail(struct rollout *r, const char *fmt, ...)
{
	struct trial *t = &r->trial;
	bool was_tried = rollout_is_trial(t->step);
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(t->text, sizeof(t->text), fmt, ap);
	va_end(ap);
	stop_watching(r);
	t->step = ROLLOUT_FAILED;
	t->ticket = 0;
	r->job_is_for_trial = false;
	r->rollbacks += was_tried;
	r->has_news = true;
	rollout_log(r, t->is_dry_run ? ROLLOUT_INFO : ROLLOUT_WARNING, "revision %u of %s %s: %.*s",
		t->ref.number, r->name, was_tried ? "is rolled back" : "is refused",
		(int)strcspn(t->text, "\n"), t->text);
}

/* Returns the newest committed revision that this node has, or NULL. Normally that is the head, but the
 * history file may have been lost. */
static struct rollout_revision *newest_committed(const struct rollout *r)
{
	struct rollout_revision *head = history_head(&r->history);

	return rollout_ref_compare(ref_of(head), ref_of(r->kept)) >= 0 ? head : r->kept;
}

/* --- following a proposal --- */

/* Ends the trial, or the wait for one, unless the applying node still proposes the revision. */
static void check_origin(struct rollout *r)
{
	struct trial *t = &r->trial;
	const struct peer *origin = peers_find(r, t->origin);
	const struct rollout_proposal *p =
		origin && origin->pages ? &origin->pages->proposal : NULL;
	bool is_same = p && rollout_ref_eq(&p->ref, &t->ref);
	char reason[UINT8_MAX + 1];

	if (is_same && p->phase != ROLLOUT_PHASE_FAILED && origin->is_present)
		return;
	if (is_same && p->phase == ROLLOUT_PHASE_FAILED) {
		if (rollout_is_trial(t->step))
			trial_fail(r, "%s", rollout_unpack_reason(r, &t->ref, &p->reason, reason));
	} else if (!t->is_dry_run && t->step != ROLLOUT_FAILED) {
		/* No node publishes a failed proposal in this case. Without a local record, `show shared`
		 * could not explain why the apply ended. */
		struct rollout_failure *f = &r->last_orphan;

		*f = (struct rollout_failure){.ref = t->ref, .result = ROLLOUT_ABANDONED};
		snprintf(f->reason, sizeof(f->reason), "lost contact with %s, which ran the apply",
			origin ? origin->name : "a removed node");
		trial_fail(r, "%s", f->reason);
	}
	clear_trial(r);
}

/* Begins to check the proposal of `origin`, which may be NULL. Does nothing if that proposal is committed
 * already, or is the one that this node follows. */
static void follow(struct rollout *r, const struct peer *origin)
{
	const struct rollout_proposal *p = origin ? &origin->pages->proposal : NULL;
	struct trial *t = &r->trial;

	if (!p || history_find(&r->history, p->ref.id) ||
		(t->origin == origin->id && rollout_ref_eq(&t->ref, &p->ref)))
		return;
	clear_trial(r);
	t->step = ROLLOUT_CHECKING;
	t->origin = origin->id;
	t->ref = p->ref;
	t->is_dry_run = p->phase == ROLLOUT_PHASE_DRY_RUN;
	t->deadline = mono_add_ms(r->now, ROLLOUT_TRIAL_MS);
	rollout_revision_set(&t->revision, rollout_held(r, p->ref.id));
}

/* Tests whether the applying node has published a genuine try permit with this node's ticket. The ticket is
 * new for each check, so a permit that is replayed later starts no trial. */
static bool is_permitted(const struct rollout *r)
{
	const struct pages *origin = peers_find(r, r->trial.origin)->pages;
	const struct permit *p = &origin->proposal.permit;

	if (origin->trusts_permit && p->kind == PERMIT_TRY && strcmp(p->name, r->name) == 0 &&
		rollout_ref_eq(&p->ref, &r->trial.ref))
		for (size_t i = 0; i < p->n_tickets; i++)
			if (p->tickets[i] == r->trial.ticket)
				return true;
	return false;
}

/* Starts the trial once it is permitted, or fails a proposal that can no longer succeed here. */
static void advance(struct rollout *r)
{
	const struct rollout_ref *committed = ref_of(newest_committed(r));
	struct trial *t = &r->trial;

	if (t->step == ROLLOUT_IDLE || t->step == ROLLOUT_FAILED)
		return;
	if (committed->number >= t->ref.number)
		trial_fail(r, "it already has revision %u", committed->number);
	else if (mono_reached(r->now, t->deadline))
		trial_fail(r, "the apply did not finish within %d s", ROLLOUT_TRIAL_MS / 1000);
	else if (t->revision && (strcmp(t->revision->header.name, r->name) != 0 ||
					!rollout_ref_eq(ref_of(t->revision), &t->ref)))
		trial_fail(r, "the revision is not the one that was announced");
	else if (t->step == ROLLOUT_READY && is_permitted(r)) {
		t->step = ROLLOUT_TRYING;
		t->text[0] = '\0'; /* the check's warnings have been reported */
		t->deadline = mono_add_ms(r->now, ROLLOUT_TRIAL_MS);
	}
}

/* --- checks and loads --- */

static void start_job(
	struct rollout *r, enum job job, struct rollout_revision *revision, bool is_for_trial)
{
	r->job = job;
	r->job_is_for_trial = is_for_trial;
	rollout_revision_set(&r->job_revision, revision);
	if (job == JOB_LOAD)
		r->hooks->load(r->arg, revision);
	else
		r->hooks->check(
			r->arg, revision, !r->trial.is_dry_run && !revision->header.is_forced);
}

static bool is_running(const struct rollout *r, const struct rollout_revision *revision)
{
	return rollout_ref_eq(ref_of(r->running), ref_of(revision));
}

/* Tests whether a revision is not running, and is not waiting for a retry after it failed to load. */
static bool may_load(
	const struct rollout *r, const struct setback *s, const struct rollout_revision *revision)
{
	return !is_running(r, revision) &&
	       (!rollout_ref_eq(&s->ref, ref_of(revision)) || mono_reached(r->now, s->retry_at));
}

/* Loads the revision that this node should run, or else checks the proposal. There is no separate rollback:
 * once a trial has ended, the newest committed revision is again the one to run. */
static void start_next_job(struct rollout *r)
{
	struct rollout_revision *newest = newest_committed(r);
	struct trial *t = &r->trial;

	if (rollout_is_trial(t->step)) {
		if (!is_running(r, t->revision))
			start_job(r, JOB_LOAD, t->revision, true);
	} else if (may_load(r, &r->head_setback, newest)) {
		start_job(r, JOB_LOAD, newest, false);
	} else if (!is_running(r, newest) && !rollout_ref_eq(ref_of(newest), ref_of(r->kept)) &&
		   may_load(r, &r->kept_setback, r->kept)) {
		/* The newest revision does not load here. Without this fallback, the node would keep
		 * running the revision of a trial that has ended. */
		start_job(r, JOB_LOAD, r->kept, false);
	} else if (t->step == ROLLOUT_CHECKING && t->revision) {
		start_job(r, JOB_CHECK, t->revision, true);
	}
}

/* Records that a committed revision failed to load, which delays the next attempt. */
static void note_setback(
	struct rollout *r, const struct rollout_revision *revision, const char *text)
{
	bool is_newest = rollout_ref_eq(ref_of(revision), ref_of(newest_committed(r)));
	int n = (int)strcspn(text, "\n");

	*(is_newest ? &r->head_setback : &r->kept_setback) =
		(struct setback){*ref_of(revision), mono_add_ms(r->now, ROLLOUT_RETRY_MS)};
	/* The load is retried every few seconds, so only a new error is logged. */
	if (!is_newest || span_eq(span_str(r->load_error), span_of(text, (size_t)n)))
		return;
	snprintf(r->load_error, sizeof(r->load_error), "%.*s", n, text);
	r->load_error_is_secret = revision && revision->header.is_encrypted;
	rollout_log(r, ROLLOUT_ERROR, "cannot load revision %u of %s: %s", ref_of(revision)->number,
		r->name, r->load_error);
}

void rollout_done(struct rollout *r, bool ok, const char *text)
{
	struct rollout_revision *revision = r->job_revision;
	bool is_load = r->job == JOB_LOAD;

	r->job = JOB_NONE;
	r->has_news = true;
	/* A trial that ends during its job clears `job_is_for_trial`. The result of such a check is dropped,
	 * but a load has changed what the node runs, and must be recorded. */
	if (is_load && ok) {
		if (r->job_is_for_trial)
			rollout_log(r, ROLLOUT_INFO, "trying revision %u of %s, applied by %s",
				revision->header.ref.number, r->name, revision->header.author);
		else if (!revision)
			rollout_log(
				r, ROLLOUT_INFO, "running without a revision of %s again", r->name);
		else if (rollout_ref_eq(ref_of(revision), ref_of(r->kept)))
			rollout_log(r, ROLLOUT_INFO, "returned to revision %u of %s",
				revision->header.ref.number, r->name);
		rollout_revision_set(&r->running, revision);
	} else if (r->job_is_for_trial && ok) {
		r->trial.step = ROLLOUT_READY;
		r->trial.ticket = r->hooks->random(r->arg) | 1; /* 0 means "no ticket" */
		snprintf(r->trial.text, sizeof(r->trial.text), "%s", text);
	} else if (r->job_is_for_trial) {
		trial_fail(r, "%s", text);
	} else if (is_load) {
		note_setback(r, revision, text);
	}
	r->job_is_for_trial = false;
	rollout_revision_set(&r->job_revision, NULL);
}

void rollout_retry(struct rollout *r)
{
	r->head_setback.retry_at.us = r->kept_setback.retry_at.us = 0;
}

/* --- watching the hosts --- */

/* Starts the tests of the hosts once the revision on trial runs. A forced revision passes without them. */
static void start_watching(struct rollout *r)
{
	struct trial *t = &r->trial;

	if (t->step != ROLLOUT_TRYING || t->is_watched || r->job != JOB_NONE ||
		!is_running(r, t->revision))
		return;
	if (t->revision->header.is_forced) {
		t->step = ROLLOUT_PASSED;
		return;
	}
	t->is_watched = true;
	r->hooks->watch(r->arg, true);
}

void rollout_watched(struct rollout *r, enum rollout_step step, const char *text)
{
	if (!r->trial.is_watched)
		return;
	r->has_news = true;
	if (step == ROLLOUT_FAILED)
		return trial_fail(r, "%s", text);
	r->trial.step = step;
	if (text[0])
		snprintf(r->trial.text, sizeof(r->trial.text), "%s", text);
}

/* Makes the running revision the one to start with, once it is committed. */
static void keep_running(struct rollout *r)
{
	const struct rollout_revision *own = r->running;

	if (r->job == JOB_LOAD)
		return;
	if (r->load_error[0] && !rollout_is_trial(r->trial.step) && !rollout_is_behind(r))
		r->load_error[0] = '\0';
	if (!own || rollout_ref_compare(ref_of(own), ref_of(r->kept)) <= 0 ||
		!history_find(&r->history, own->header.ref.id))
		return;
	rollout_revision_set(&r->kept, r->running);
	r->hooks->keep(r->arg);
	r->needs_save = true;
	rollout_log(r, ROLLOUT_INFO, "revision %u of %s is active, applied by %s",
		own->header.ref.number, r->name, own->header.author);
}

void trial_run(struct rollout *r)
{
	struct trial *t = &r->trial;

	/* The commit is looked for first. The applying node withdraws its proposal after a commit too, and
	 * check_origin() would report that as a lost node and a rollback. */
	if (t->step != ROLLOUT_IDLE && history_find(&r->history, t->ref.id))
		clear_trial(r);
	if (t->step != ROLLOUT_IDLE)
		check_origin(r);
	/* A node that has a permit stays with its proposal, even if another one gains precedence. */
	if (!rollout_is_trial(t->step) && r->name[0] && !r->is_paused)
		follow(r, peers_best_proposer(r, r->name));
	advance(r);
	keep_running(r);
	start_watching(r);
	if (r->job == JOB_NONE && !r->is_paused)
		start_next_job(r);
}
