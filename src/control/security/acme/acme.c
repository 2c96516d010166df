/* Decides when this node orders, and applies changes to the disk, the workers and the cluster. */
#include "control/security/acme/internal.h"

#include "config/schema/acme.h"
#include "control/cluster/cluster.h"
#include "control/core/timer.h"

#include <event2/event.h>
#include <stdlib.h>

enum {
	SETTLE_MS = 2000,    /* for the peers' announcements to arrive */
	ALONE_MS = 10000,    /* after this, a node that hears no peer orders anyway */
	UNSYNCED_MS = 60000, /* or one whose peers keep changing, perhaps through replays */
	CLAIM_MS = 500,
	/* A node waits for a peer this much longer than an order can take. */
	PATIENCE_MARGIN_MS = 5 * 60 * 1000,
	/* Without a stored backoff, a restart loop could use up the CA's rate limit. */
	UNSAVED_MS = 10 * 60 * 1000,
	/* Nodes that cannot exchange their roots would otherwise replace each other's certificates in a loop. */
	REISSUE_MS = 2000,
	/* The internal CA has no rate limit, and a peer with another clock may see nothing due. */
	INTERNAL_PATIENCE_MS = 10000,
	ASK_PATIENCE_MS = 10000, /* for a peer to get the renewal window */
	CLOCK_STEP_MS = 5000,
	CLOCK_SET_S = 1767225600, /* 2026-01-01; an earlier clock has not been set since the boot */
};

void acme_changed(struct acme *a, unsigned changes)
{
	a->changes |= changes;
	if (a->is_on)
		timer_add_ms(a->wakeup, 0);
}

/* --- starting jobs --- */

/* A node that has just started must learn what the others have before it orders. */
static bool has_settled(struct acme *a)
{
	if (!cluster_enabled(a->deps.cluster))
		return true;
	if (cluster_connectivity(a->deps.cluster).isolated && !acme_is_older(a->started, ALONE_MS))
		a->joined = mono_now();
	if (peers_are_synced(a))
		a->synced = mono_now();
	else if (!acme_is_older(a->synced, UNSYNCED_MS))
		return false;
	return acme_is_older(a->joined, SETTLE_MS);
}

static void set_phase(struct acme *a, struct entry *e, enum acme_phase phase)
{
	if (e->phase == phase)
		return;
	e->phase = phase;
	e->claimed = mono_now();
	acme_changed(a, CHANGED_MANIFEST);
}

static bool is_due(const struct acme *a, const struct entry *e, int64_t now)
{
	struct schedule_validity validity = entry_validity(e);

	if (e->is_internal && e->cert && now < CLOCK_SET_S && now < e->cert->not_before)
		return false;
	/* A certificate counts as missing if it lacks a root, or if the clock was wrong at its issue. */
	if (e->is_internal && e->cert && !roots_vouch_for(a, e->cert) &&
		acme_is_older(e->loaded, REISSUE_MS))
		validity = (struct schedule_validity){0};
	return now >= schedule_next_order(&e->schedule, validity) &&
	       (a->has_saved || e->schedule.is_forced || acme_is_older(a->started, UNSAVED_MS));
}

/* Returns how long this node waits for a peer to order. */
static uint64_t peer_patience_ms(const struct acme *a, const struct entry *e)
{
	return e->is_internal ? INTERNAL_PATIENCE_MS
			      : config_acme_timeout_ms(acme_settings(a)) + PATIENCE_MARGIN_MS;
}

/* Returns whether this node should order a certificate that is due. */
static bool should_order(const struct acme *a, struct entry *e)
{
	uint64_t patience_ms = peer_patience_ms(a, e);
	struct election peers = peers_election(a, e);

	if (!e->waiting_since.us)
		e->waiting_since = mono_now();
	if (acme_is_older(e->waiting_since, patience_ms) && !peers.ordering && !peers.is_outranked)
		return true;
	if (acme_is_older(e->waiting_since, 2 * patience_ms))
		return true;
	if (peers.ordering || peers.is_outranked)
		return false;
	return e->phase == PHASE_CLAIMED || (peers.is_our_turn && !peers.is_claimed);
}

/* Returns whether to wait until no peer orders any certificate. Two orders at once would create two
 * roots for the internal CA, or overwrite each other's value in a DNS hook. */
static bool must_order_alone(const struct acme *a, const struct entry *e)
{
	return (e->is_internal ? a->roots.n == 0 : acme_uses_hook(a)) &&
	       !acme_is_older(e->waiting_since, peer_patience_ms(a, e));
}

/* Returns whether to ask for the renewal window. The node whose turn it is may be unable to reach the CA. */
static bool should_ask(const struct acme *a, struct entry *e, int64_t now)
{
	if (!e->cert || e->is_internal || now >= e->cert->not_after || now < e->schedule.ask_at ||
		now < e->ask_again) {
		e->ask_due_since = (struct mono){0};
		return false;
	}
	if (!e->ask_due_since.us)
		e->ask_due_since = mono_now();
	return jobs_have_room(a, e) && (acme_is_older(e->ask_due_since, ASK_PATIENCE_MS) ||
					       peers_election(a, e).is_our_turn);
}

/* Returns whether the entry is waiting for its claim to be seen. */
static bool advance(struct acme *a, struct entry *e, int64_t now)
{
	if (!is_due(a, e, now)) {
		e->waiting_since = (struct mono){0};
		set_phase(a, e, PHASE_IDLE);
		if (should_ask(a, e, now))
			job_ask_renewal_info(a, e);
		return false;
	}
	set_phase(a, e, should_order(a, e) ? PHASE_CLAIMED : PHASE_IDLE);
	if (e->phase != PHASE_CLAIMED)
		return false;
	if (a->shares_keys && !acme_is_older(e->claimed, CLAIM_MS))
		return true;
	if (must_order_alone(a, e) && peers_go_first(a))
		return false;
	if (jobs_have_room(a, e))
		job_order(a, e);
	return false;
}

static bool start_jobs(struct acme *a)
{
	int64_t now = acme_now_ms() / 1000;
	bool is_busy = false;

	for (size_t i = 0; i < a->n_wanted; i++)
		if (!a->wanted[i]->job)
			is_busy |= advance(a, a->wanted[i], now);
	return is_busy;
}

/* --- the pass --- */

/* Forgets the delays that a clock set while it was ahead. Returns whether the clock has jumped. */
static bool follow_clock(struct acme *a)
{
	int64_t now_ms = acme_now_ms(), offset_ms = now_ms - (int64_t)(mono_now().us / 1000);
	int64_t step_ms = a->clock_offset_ms ? offset_ms - a->clock_offset_ms : 0;

	a->clock_offset_ms = offset_ms;
	for (struct entry *e = a->entries; e; e = e->next) {
		if (step_ms < -CLOCK_STEP_MS)
			e->obtained = e->ask_again = 0;
		if (now_ms / 1000 >= CLOCK_SET_S && !e->job &&
			schedule_is_from_future(&e->schedule, now_ms)) {
			e->schedule = (struct schedule){.is_forced = e->schedule.is_forced};
			a->changes |= CHANGED_ENTRY;
		}
	}
	return llabs(step_ms) > CLOCK_STEP_MS;
}

/* Updates what depends on the time, the forwarded hosts and the stored certificates. */
static void review(struct acme *a)
{
	bool has_jumped = follow_clock(a);

	if (has_jumped)
		peers_reconsider(a);
	if (has_jumped || acme_now_ms() / 1000 >= a->next_expiry)
		a->changes |= CHANGED_SERVED;
	if (acme_now_ms() / 1000 >= a->next_usage)
		a->changes |= CHANGED_USAGE;
	serve_watch_foreign(a);
	if (a->changes && (usage_update(a) || has_jumped)) {
		import_apply(a);
		a->changes |= CHANGED_SERVED | CHANGED_MANIFEST;
	}
}

/* A change that fails to apply stays pending for the next pass. */
static void apply(struct acme *a, enum acme_change change, bool (*publish)(struct acme *a))
{
	if ((a->changes & change) && publish(a))
		a->changes &= ~(unsigned)change;
}

void acme_serve_now(struct acme *a)
{
	apply(a, CHANGED_SERVED, serve_certificates);
}

static void on_pass(evutil_socket_t fd, short what, void *arg)
{
	struct acme *a = arg;
	const struct process *p = a->deps.process;
	bool is_busy = false;

	(void)fd;
	(void)what;
	if (p->phase != PROCESS_SERVING || p->read_only_reason) {
		jobs_cancel(a);
	} else {
		review(a);
		status_update_alerts(a);
		entries_sweep(a);
		is_busy = peers_update(a);
		if (has_settled(a))
			is_busy |= start_jobs(a);
		apply(a, CHANGED_SERVED, serve_certificates);
		apply(a, CHANGED_CHALLENGES, serve_challenges);
		apply(a, CHANGED_MANIFEST, peers_announce);
		storage_save(a);
		is_busy |= jobs_continue(a);
	}
	if (is_busy)
		timer_add_ms(a->timer, 100);
	else
		event_del(a->timer);
}

void acme_tick(struct acme *a)
{
	leftovers_tick(a);
	if (a->is_on)
		event_active(a->wakeup, EV_TIMEOUT, 0);
}

/* --- lifecycle --- */

static void turn_off(struct acme *a)
{
	jobs_cancel(a);
	status_update_alerts(a);
	entries_sweep(a);
	serve_challenges(a);
	storage_finish(a);
	event_del(a->timer);
	event_del(a->wakeup);
}

void acme_configure(struct acme *a)
{
	bool was_on = a->is_on, shared_keys = a->shares_keys;

	a->is_on = acme_settings(a)->directory != NULL;
	leftovers_configure(a, was_on);
	if (!was_on && !a->is_on)
		return;
	if (!was_on)
		a->started = a->joined = a->synced = mono_now();
	if (!a->is_loaded)
		storage_load(a);
	peers_configure(a);
	usage_update(a);
	if (!a->is_on) {
		turn_off(a);
		return;
	}
	if (cluster_enabled(a->deps.cluster) && !a->shares_keys && (!was_on || shared_keys))
		log_warning("acme", "%s", acme_sharing(a));
	import_apply(a);
	import_replaced_files(a);
	acme_changed(a, CHANGED_MANIFEST | CHANGED_SERVED | (was_on ? 0 : CHANGED_STORAGE));
	acme_serve_now(a);
}

struct acme *acme_new(const struct acme_deps *deps)
{
	struct acme *a = calloc(1, sizeof(*a));

	if (!a)
		return NULL;
	a->deps = *deps;
	a->timer = evtimer_new(deps->base, on_pass, a);
	a->wakeup = evtimer_new(deps->base, on_pass, a);
	helper_path(deps->program, "aegislb-acme", a->program);
	if (!a->timer || !a->wakeup || !leftovers_init(a) || !peers_init(a)) {
		acme_free(a);
		return NULL;
	}
	acme_configure(a);
	return a;
}

void acme_free(struct acme *a)
{
	if (!a)
		return;
	if (a->has_saved)
		storage_finish(a);
	a->is_on = false;
	store_cancel(&a->saved);
	thread_job_release(&a->leftovers.job);
	jobs_free(a);
	peers_free(a);
	entries_free(a);
	event_free_if(a->timer);
	event_free_if(a->wakeup);
	free(a);
}
