/* Conducts an apply on the node where the operator runs it. It reads the other nodes' status records, and
 * asks the operator's client for each permit. This state is never stored: if the node is lost before
 * the commit, every other node ends its trial by itself. */
#include "rollout/internal.h"

#include <sodium/utils.h>
#include <stdarg.h>
#include <stdio.h>

enum {
	PHASE_MS = 100000,  /* for the checks, and again for the trials; below ROLLOUT_TRIAL_MS */
	SETTLE_MS = 30000,  /* for the nodes to confirm the commit or the rollback */
	REFUSALS_MS = 2000, /* for further refusals after the first */
	NAMES_SIZE = 512,
};

__attribute__((format(printf, 3, 4))) static void report(
	const struct rollout_client *client, enum rollout_level level, const char *fmt, ...)
{
	char text[NAMES_SIZE + ROLLOUT_REASON_SIZE];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	client->report(client->arg, level, text);
}

/* A list of node names for a message. */
struct names {
	char text[NAMES_SIZE];
	size_t n;
};

static void add_name(struct names *names, const struct peer *p)
{
	size_t used = strlen(names->text);

	if (used + strlen(p->name) + sizeof(", , ...") <= sizeof(names->text))
		snprintf(names->text + used, sizeof(names->text) - used, "%s%s", used ? ", " : "",
			p->name);
	else if (!text_ends(names->text, "..."))
		snprintf(names->text + used, sizeof(names->text) - used, ", ...");
	names->n++;
}

/* --- the nodes --- */

static bool takes_part(const struct rollout *r, const struct peer *p)
{
	return peer_uses(p, r->transaction.proposal.name);
}

/* Returns a node's progress with this apply. */
static enum rollout_step step_of(const struct rollout *r, const struct peer *p)
{
	return takes_part(r, p) && p->pages->has_status &&
			       id_eq(p->pages->status.proposal, r->transaction.proposal.ref.id)
		       ? p->pages->status.step
		       : ROLLOUT_IDLE;
}

/* Lists the nodes that take part, and whose step is between `from` and `to`. */
static struct names nodes_at(const struct rollout *r, enum rollout_step from, enum rollout_step to)
{
	struct names names = {0};

	for (size_t i = 0; i < r->n_peers; i++)
		if (takes_part(r, r->peers[i]) && step_of(r, r->peers[i]) >= from &&
			step_of(r, r->peers[i]) <= to)
			add_name(&names, r->peers[i]);
	return names;
}

static const char *reason_of(const struct rollout *r, const struct peer *p, char buf[UINT8_MAX + 1])
{
	return rollout_unpack_reason(
		r, &r->transaction.proposal.ref, &p->pages->status.reason, buf);
}

static unsigned warnings_of(const struct peer *p)
{
	return p->pages->status.flags & ROLLOUT_WARNINGS;
}

/* Reports the warnings that have arrived only as flags. */
static void report_flags(struct rollout *r, const char *nodes, unsigned flags)
{
	if (flags & ROLLOUT_WARNS_OF_MIRROR)
		report(&r->transaction.client, ROLLOUT_WARNING,
			"%s: `mirror` does not take effect yet: restart aegislb after this apply, "
			"on one node at a time",
			nodes);
	if (flags & ROLLOUT_WARNS_OF_CERTIFICATE)
		report(&r->transaction.client, ROLLOUT_WARNING,
			"%s: no certificate covers one of the hosts; "
			"\"aegisctl apply --dry-run\" there names it",
			nodes);
}

/* Reports the reasons of the nodes at `step`. Nodes with the same reason share one message. A status record
 * has room for only the first line of a reason, so this node's complete text is used where it applies. */
static void report_reasons(struct rollout *r, enum rollout_step step, enum rollout_level level)
{
	char reason[UINT8_MAX + 1], other[UINT8_MAX + 1];

	for (size_t i = 0; i < r->n_peers; i++) {
		const char *line = reason;
		struct names names = {0};
		unsigned unsaid;
		bool is_first =
			step_of(r, r->peers[i]) == step && reason_of(r, r->peers[i], reason)[0];

		for (size_t k = 0; is_first && k < r->n_peers; k++) {
			if (step_of(r, r->peers[k]) != step ||
				warnings_of(r->peers[k]) != warnings_of(r->peers[i]) ||
				strcmp(reason_of(r, r->peers[k], other), reason) != 0)
				continue;
			is_first = k >= i;
			add_name(&names, r->peers[k]);
			if (r->peers[k] == r->self)
				line = r->trial.text;
		}
		if (!is_first)
			continue;
		unsaid = warnings_of(r->peers[i]) & ~(unsigned)rollout_warnings_in(line);
		for (size_t n; (n = strcspn(line, "\n")) > 0; line += n + (line[n] != 0))
			report(&r->transaction.client, level, "%s: %.*s", names.text, (int)n, line);
		report_flags(r, names.text, unsaid);
	}
}

static void report_absent(struct rollout *r)
{
	struct names absent = {0};

	for (size_t i = 0; i < r->n_peers; i++) {
		const struct peer *p = r->peers[i];

		if (p->pages && !p->is_present &&
			strcmp(p->pages->status.name, r->transaction.proposal.name) == 0)
			add_name(&absent, p);
	}
	if (absent.n > 0)
		report(&r->transaction.client, ROLLOUT_WARNING, "%s: down, so not checked. %s",
			absent.text,
			r->transaction.is_dry_run ? "The result may differ there."
						  : "A node catches up when it returns.");
}

/* A balancer that takes no part in the apply still holds the VIPs after a failover. */
static void report_outsiders(struct rollout *r)
{
	const char *name = r->transaction.proposal.name;
	struct rollout_outsider o;

	for (size_t cursor = 0; rollout_next_outsider(r, name, &cursor, &o);)
		report(&r->transaction.client, ROLLOUT_WARNING,
			"%s: this balancer does not get the revision, but may hold a VIP. Set "
			"shared = \"%s\"; in its file, and restart it.",
			o.node, name);
}

static void report_gaps(struct rollout *r)
{
	char text[UINT8_MAX + 1];

	for (size_t i = 0; i < r->n_peers; i++) {
		const struct peer *p = r->peers[i];
		const struct rollout_status *s = takes_part(r, p) ? &p->pages->status : NULL;

		if (s && rollout_has_gaps(&s->gaps) && s->step == ROLLOUT_IDLE &&
			rollout_ref_eq(&s->running, &r->transaction.proposal.ref))
			report(&r->transaction.client, ROLLOUT_WARNING,
				"%s: serves only a part of the revision: %s", p->name,
				reason_of(r, p, text));
	}
}

/* --- ending --- */

static void finish(struct rollout *r, enum rollout_result result)
{
	struct transaction *t = &r->transaction;
	struct rollout_client client = t->client;

	rollout_revision_set(&t->revision, NULL);
	sodium_memzero(t, sizeof(*t));
	r->has_news = true;
	client.finished(client.arg, result);
}

/* Marks the proposal as failed, which makes every node end its trial. The apply itself ends only in
 * await_rollback(). */
static void fail(struct rollout *r, enum rollout_result result, const char *reason)
{
	struct transaction *t = &r->transaction;

	t->wanted.kind = t->proposal.permit.kind = PERMIT_NONE;
	t->proposal.phase = ROLLOUT_PHASE_FAILED;
	t->proposal.result = result;
	rollout_pack_reason(
		r, &t->proposal.ref, t->revision->header.is_encrypted, reason, &t->proposal.reason);
	t->deadline = mono_add_ms(r->now, SETTLE_MS);
	r->has_news = true;
	if (!t->is_dry_run)
		r->last_failed = t->proposal;
}

__attribute__((format(printf, 3, 4))) static void fail_because(
	struct rollout *r, enum rollout_result result, const char *fmt, ...)
{
	char reason[2 * NAMES_SIZE];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(reason, sizeof(reason), fmt, ap);
	va_end(ap);
	report(&r->transaction.client, ROLLOUT_ERROR, "%s", reason);
	fail(r, result, reason);
}

static enum rollout_result failure_result(const struct rollout *r)
{
	return r->transaction.has_granted ? ROLLOUT_ROLLED_BACK : ROLLOUT_REFUSED;
}

/* Fails the apply because nodes have. The client gets all their reasons, and the proposal keeps the first. */
static void fail_with_reasons(struct rollout *r)
{
	char reason[ROLLOUT_NODE_NAME_SIZE + UINT8_MAX + 3] = "", text[UINT8_MAX + 1];

	for (size_t i = 0; !reason[0] && i < r->n_peers; i++)
		if (step_of(r, r->peers[i]) == ROLLOUT_FAILED)
			snprintf(reason, sizeof(reason), "%s: %s", r->peers[i]->name,
				reason_of(r, r->peers[i], text));
	report_reasons(r, ROLLOUT_FAILED, ROLLOUT_ERROR);
	fail(r, failure_result(r), reason);
}

static void report_unchanged(const struct rollout_client *client, enum rollout_result result)
{
	report(client, ROLLOUT_ERROR, "%s Nothing changed.",
		result == ROLLOUT_CONFLICT    ? "Another apply came first."
		: result == ROLLOUT_ABANDONED ? "Abandoned."
					      : "Refused.");
}

/* Waits until the nodes that had a permit have left the revision, and then reports the failure. */
static void await_rollback(struct rollout *r)
{
	struct transaction *t = &r->transaction;
	struct rollout_ref newest = rollout_newest(r, t->proposal.name);
	struct names late = {0};

	for (size_t i = 0; i < r->n_peers; i++) {
		const struct peer *p = r->peers[i];

		if (p->granted && takes_part(r, p) &&
			(step_of(r, p) != ROLLOUT_IDLE || p->pages->status.flags & ROLLOUT_BUSY ||
				rollout_ref_eq(&p->pages->status.running, &t->proposal.ref)))
			add_name(&late, p);
	}
	if (late.n > 0 && !mono_reached(r->now, t->deadline) && !r->is_paused)
		return;
	if (late.n > 0)
		report(&t->client, ROLLOUT_ERROR,
			"%s: the rollback is not confirmed; see \"show shared\"", late.text);
	if (!t->has_granted)
		report_unchanged(&t->client, t->proposal.result);
	else if (newest.number > 0)
		report(&t->client, ROLLOUT_ERROR, "Rolled back to revision %u.", newest.number);
	else
		report(&t->client, ROLLOUT_ERROR, "Rolled back.");
	finish(r, t->proposal.result);
}

/* Waits until every node runs the committed revision and has tried to store it, and reports the result. A
 * commit cannot be undone, so a node that does not confirm it only makes the apply incomplete. */
static void await_commit(struct rollout *r)
{
	struct transaction *t = &r->transaction;
	const struct rollout_ref *ref = &t->proposal.ref;
	struct rollout_ref newest = rollout_newest(r, t->proposal.name);
	struct names done = {0}, late = {0}, unsaved = {0};
	bool may_confirm = false;

	for (size_t i = 0; i < r->n_peers; i++) {
		const struct peer *p = r->peers[i];
		const struct rollout_status *s = takes_part(r, p) ? &p->pages->status : NULL;
		bool has_commit, is_done;

		if (!s)
			continue;
		has_commit = rollout_ref_eq(&s->commit.ref, ref);
		is_done = has_commit && rollout_ref_eq(&s->running, ref) &&
			  !(s->flags & ROLLOUT_BUSY);
		add_name(is_done ? &done : &late, p);
		if (is_done && s->flags & ROLLOUT_UNSAVED)
			add_name(&unsaved, p);
		/* A node that has failed to load this revision is not worth waiting for. */
		may_confirm |= !is_done && !(has_commit && s->flags & ROLLOUT_STUCK);
	}
	if (may_confirm && rollout_ref_eq(&newest, ref) && !mono_reached(r->now, t->deadline) &&
		!r->is_paused)
		return;
	report_gaps(r);
	if (unsaved.n > 0)
		report(&t->client, ROLLOUT_WARNING,
			"%s: cannot write to the state directory, so a restart depends on a peer",
			unsaved.text);
	if (late.n == 0 && done.n > 0)
		report(&t->client, ROLLOUT_INFO, "Revision %u of %s is active on %zu node%s.",
			ref->number, t->proposal.name, done.n, done.n == 1 ? "" : "s");
	else if (!rollout_ref_eq(&newest, ref))
		report(&t->client, ROLLOUT_ERROR,
			"Revision %u of %s was committed, but another apply has replaced it. See "
			"\"show shared\".",
			ref->number, t->proposal.name);
	else
		report(&t->client, ROLLOUT_ERROR,
			"Revision %u of %s is committed, but not confirmed by %s. See \"show "
			"shared\".",
			ref->number, t->proposal.name, late.n > 0 ? late.text : "any node");
	finish(r, late.n == 0 && done.n > 0 ? ROLLOUT_ACTIVE : ROLLOUT_INCOMPLETE);
}

/* --- checks --- */

/* Waits until every node has checked the revision, and then ends a dry run or begins the trials. */
static void await_checks(struct rollout *r)
{
	struct transaction *t = &r->transaction;
	struct names ready = nodes_at(r, ROLLOUT_READY, ROLLOUT_READY);
	size_t n_refused = nodes_at(r, ROLLOUT_FAILED, ROLLOUT_FAILED).n;
	bool is_complete = nodes_at(r, ROLLOUT_IDLE, ROLLOUT_FAILED).n == ready.n + n_refused;

	/* The first refusal decides the result. The short wait lets the operator see the errors of the
	 * other nodes too. */
	if (n_refused > 0 && t->refusal_end.us == 0)
		t->refusal_end = mono_add_ms(r->now, REFUSALS_MS);
	if (n_refused > 0 && (is_complete || mono_reached(r->now, t->refusal_end)))
		fail_with_reasons(r);
	if (n_refused > 0 || !is_complete)
		return;
	report(&t->client, ROLLOUT_INFO, "Checked on %s", ready.text);
	report_reasons(r, ROLLOUT_READY, ROLLOUT_WARNING);
	report_absent(r);
	report_outsiders(r);
	if (t->is_dry_run) {
		report(&t->client, ROLLOUT_INFO,
			"Revision %u of %s is valid on %zu node%s. Nothing changed.",
			t->proposal.ref.number, t->proposal.name, ready.n, ready.n == 1 ? "" : "s");
		return finish(r, ROLLOUT_VALID);
	}
	t->proposal.phase = ROLLOUT_PHASE_TRY;
	t->deadline = mono_add_ms(r->now, PHASE_MS);
	r->has_news = true;
}

/* --- trials --- */

static void want(struct transaction *t, enum permit_kind kind)
{
	t->wanted = (struct permit){.kind = kind, .ref = t->proposal.ref};
	memcpy(t->wanted.name, t->proposal.name, sizeof(t->wanted.name));
}

/* Asks for a try permit for some of the ready nodes. The nodes without a VIP go first, so that a revision
 * that breaks a host everywhere never reaches the owner of a VIP. */
static void want_next_wave(struct rollout *r)
{
	struct transaction *t = &r->transaction;
	size_t n_ready = nodes_at(r, ROLLOUT_READY, ROLLOUT_READY).n;

	want(t, PERMIT_TRY);
	for (unsigned owners = 0; owners <= 1 && t->wanted.n_tickets == 0; owners++) {
		for (size_t i = r->n_peers; i-- > 0 && t->wanted.n_tickets < PERMIT_TICKETS_MAX;) {
			const struct peer *p = r->peers[i];

			if (step_of(r, p) == ROLLOUT_READY &&
				(owners || !(p->pages->status.flags & ROLLOUT_HOLDS_VIP)))
				t->wanted.tickets[t->wanted.n_tickets++] = p->pages->status.ticket;
		}
	}
	/* The first permit never covers all nodes. One keeps the old revision until the others work. */
	if (!t->has_granted && n_ready > 1 && t->wanted.n_tickets == n_ready)
		t->wanted.n_tickets--;
}

/* Watches the trials, and decides which permit the client must sign next: one for more nodes, or the commit. */
static void await_trials(struct rollout *r)
{
	struct transaction *t = &r->transaction;
	bool is_busy = nodes_at(r, ROLLOUT_IDLE, ROLLOUT_CHECKING).n > 0 ||
		       nodes_at(r, ROLLOUT_TRYING, ROLLOUT_TRYING).n > 0;

	if (nodes_at(r, ROLLOUT_FAILED, ROLLOUT_FAILED).n > 0)
		return fail_with_reasons(r);
	for (size_t i = 0; i < r->n_peers; i++) {
		const struct peer *p = r->peers[i];

		/* A node that drops out after its permit fails the apply, because the revision may have
		 * made it crash. After a restart it has another ticket. */
		if (p->granted &&
			(step_of(r, p) < ROLLOUT_READY || p->pages->status.ticket != p->granted))
			return fail_because(r, ROLLOUT_ROLLED_BACK, "%s: %s during its trial",
				p->name,
				p->is_present ? "restarted or lost contact" : "stopped responding");
		/* The node has yet to act on its permit, and must not get a second one. */
		is_busy |= p->granted && step_of(r, p) == ROLLOUT_READY;
		/* The last status of a silent node may hide a failure. */
		is_busy |= takes_part(r, p) && p->presence != ROLLOUT_LIVE;
	}
	t->wanted.kind = PERMIT_NONE;
	if (is_busy)
		return;
	if (nodes_at(r, ROLLOUT_READY, ROLLOUT_READY).n > 0)
		want_next_wave(r);
	else if (nodes_at(r, ROLLOUT_WORKING, ROLLOUT_WORKING).n == 0)
		want(t, PERMIT_COMMIT);
}

const struct permit *rollout_wanted_permit(const struct rollout *r)
{
	return r->transaction.wanted.kind != PERMIT_NONE ? &r->transaction.wanted : NULL;
}

bool rollout_grant(struct rollout *r, const struct permit *permit)
{
	struct transaction *t = &r->transaction;
	struct permit unsigned_permit = *permit;
	struct names wave = {0};

	if (!t->revision || !rollout_ref_eq(&permit->ref, &t->proposal.ref) ||
		!rollout_verify(r, permit))
		return false;
	/* The apply may have moved on while the client was signing. Such a permit must not leave this node,
	 * because a published commit permit makes every node run the revision. */
	memset(unsigned_permit.signature, 0, sizeof(unsigned_permit.signature));
	if (!permit_eq(&t->wanted, &unsigned_permit) || t->is_abandoned || r->is_paused)
		return true;
	t->wanted.kind = PERMIT_NONE;
	t->proposal.permit = *permit;
	t->has_granted = true;
	if (permit->kind == PERMIT_COMMIT) {
		report_reasons(r, ROLLOUT_PASSED, ROLLOUT_WARNING);
		t->proposal.phase = ROLLOUT_PHASE_COMMIT;
		t->deadline = mono_add_ms(r->now, SETTLE_MS);
		return true;
	}
	for (size_t i = 0; i < r->n_peers; i++) {
		for (size_t k = 0; k < permit->n_tickets; k++) {
			if (step_of(r, r->peers[i]) != ROLLOUT_READY ||
				r->peers[i]->pages->status.ticket != permit->tickets[k])
				continue;
			r->peers[i]->granted = permit->tickets[k];
			add_name(&wave, r->peers[i]);
		}
	}
	report(&t->client, ROLLOUT_INFO, "Activating on %s", wave.text);
	return true;
}

void rollout_abandon(struct rollout *r)
{
	r->transaction.is_abandoned = r->transaction.revision != NULL;
}

/* --- starting and running --- */

void transaction_run(struct rollout *r)
{
	struct transaction *t = &r->transaction;
	const struct peer *best;
	uint32_t newest;

	if (!t->revision)
		return;
	/* These two phases are final. Nothing below may fail an apply whose commit has been published. */
	if (t->proposal.phase == ROLLOUT_PHASE_FAILED)
		return await_rollback(r);
	if (t->proposal.phase == ROLLOUT_PHASE_COMMIT)
		return await_commit(r);
	best = peers_best_proposer(r, t->proposal.name);
	newest = rollout_newest(r, t->proposal.name).number;
	if (t->is_abandoned)
		fail_because(r, ROLLOUT_ABANDONED, "aegisctl on %s ended before the commit",
			r->self->name);
	else if (r->is_paused)
		fail_because(
			r, ROLLOUT_ABANDONED, "%s is stopping or being upgraded", r->self->name);
	else if (newest >= t->proposal.ref.number)
		fail_because(
			r, ROLLOUT_CONFLICT, "revision %u was committed in the meantime", newest);
	else if (best && best != r->self)
		fail_because(r, ROLLOUT_CONFLICT, "another apply is running on %s", best->name);
	else if (!rollout_is_used(r, t->proposal.name))
		fail_because(
			r, failure_result(r), "no live node has shared = \"%s\"", t->proposal.name);
	else if (mono_reached(r->now, t->deadline))
		fail_because(r, failure_result(r), "%s: no result within %d s",
			nodes_at(r, ROLLOUT_IDLE,
				t->has_granted ? ROLLOUT_WORKING : ROLLOUT_CHECKING)
				.text,
			PHASE_MS / 1000);
	else if (t->proposal.phase == ROLLOUT_PHASE_TRY)
		await_trials(r);
	else
		await_checks(r);
}

static void refuse(const struct rollout_client *client, enum rollout_result result, const char *why)
{
	report(client, ROLLOUT_ERROR, "%s", why);
	report_unchanged(client, result);
	client->finished(client->arg, result);
}

void rollout_apply(struct rollout *r, struct mono now, const struct rollout_apply *apply)
{
	struct transaction *t = &r->transaction;
	struct rollout_header header;
	const char *error = r->hooks->read(r->arg, apply->bytes, &header);
	const struct rollout_index *index;

	if (error)
		return refuse(&apply->client, ROLLOUT_REFUSED, error);
	if (t->revision)
		return refuse(
			&apply->client, ROLLOUT_CONFLICT, "another apply is running on this node");
	/* The revision must be based on the newest one, or it would undo an edit that its author never saw.
	 * The number alone does not show that, because both sides of a partition can commit the same one. */
	index = rollout_history(r, header.name);
	if (header.ref.number <= rollout_newest(r, header.name).number ||
		(index && index->n_entries > 0 &&
			!id_eq(index->entries[0].commit.ref.id, header.parent)))
		return refuse(&apply->client, ROLLOUT_CONFLICT,
			"another revision was committed in the meantime");
	t->revision = rollout_revision_new(&header, apply->bytes);
	if (!t->revision)
		return refuse(&apply->client, ROLLOUT_REFUSED, "out of memory");
	t->client = apply->client;
	t->is_dry_run = apply->is_dry_run;
	t->proposal.phase = apply->is_dry_run ? ROLLOUT_PHASE_DRY_RUN : ROLLOUT_PHASE_CHECK;
	t->proposal.ref = header.ref;
	memcpy(t->proposal.name, header.name, sizeof(header.name));
	t->has_reason_key = apply->reason_key != NULL;
	if (apply->reason_key)
		memcpy(t->reason_key, apply->reason_key, sizeof(t->reason_key));
	t->deadline = mono_add_ms(now, PHASE_MS);
	r->needs_index = true; /* see publish_index() */
	for (size_t i = 0; i < r->n_peers; i++)
		r->peers[i]->granted = 0;
}
