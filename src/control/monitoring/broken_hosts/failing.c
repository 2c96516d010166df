/* Follows the backends whose requests fail, from the workers' reports and counters. */
#include "control/monitoring/broken_hosts/internal.h"

#include "control/backends/servers/restart.h"
#include "control/core/workers/workers.h"
#include "control/monitoring/alerts/alerts.h"
#include "control/monitoring/failures/advice.h"

#include <stdlib.h>

/* The last failures of an outage can be reported after its end. */
enum { AFTER_OUTAGE_MS = 3000 };

static uint64_t count_served(const struct broken_hosts *e, const struct backend *b)
{
	/* A worker counts the failure first. */
	uint64_t finished = workers_sum_backend_slot(
		e->deps.workers, b->slot, offsetof(struct counters_backend, total.count));
	uint64_t failed = workers_sum_backend_slot(
		e->deps.workers, b->slot, offsetof(struct counters_backend, failed));

	return finished > failed ? finished - failed : 0;
}

/* Returns NULL if the failure has no backend, or a reload has removed it. */
static const struct backend *backend_to_blame(const struct broken_hosts *e, const struct failure *f)
{
	const struct generation *g = servers_snapshot(e->deps.servers)->generation;
	const struct config_backend *b =
		f->blamed > 0 && f->blamed <= g->n_backends ? g->backends[f->blamed - 1] : NULL;

	return b ? servers_find_backend(e->deps.servers, b->name) : NULL;
}

/* Returns NULL if out of memory. */
static struct failing *get_failing(struct broken_hosts *e, const struct backend *b)
{
	struct failing *f;

	list_for_each (it, &e->failing) {
		f = container_of(it, struct failing, link);
		if (f->slot == b->slot && text_eq(f->backend, b->conf->name))
			return f;
	}
	f = calloc(1, sizeof(*f) + strlen(b->conf->name) + 1);
	if (!f)
		return NULL;
	f->slot = b->slot;
	f->served = count_served(e, b);
	memcpy(f->backend, b->conf->name, strlen(b->conf->name));
	list_add_tail(&e->failing, &f->link);
	return f;
}

void broken_hosts_on_failures(struct broken_hosts *e, const struct failure *all, size_t n)
{
	for (const struct failure *f = all; f < all + n; f++) {
		const struct backend *b = error_run_counts(f) ? backend_to_blame(e, f) : NULL;
		struct failing *failing;

		/* The member that has served the request knows the site, and raises the alert. */
		if (!b || b->conf->elsewhere ||
			(b->conf->members && failure_reason(f) == END_ANSWERED))
			continue;
		failing = get_failing(e, b);
		if (!failing)
			continue;
		error_run_add(&failing->run, f, mono_now().us / 1000);
		if (f->is_named || !failing->last.is_named)
			failing->last = *f;
	}
}

/* Returns how long the backend has had a fault with an alert of its own: backend_down or server_hung. */
static uint64_t outage_us(const struct backend *b, struct mono now)
{
	for (size_t i = 0; i < b->n_servers; i++)
		if (server_is_hung(b->servers[i]))
			return UINT64_MAX;
	if (b->restart.state != RESTART_NONE)
		return 1 + backend_unready_us(b, now);
	return b->down_since.us ? 1 + mono_diff_us(b->down_since, now) : 0;
}

/* Short outages raise no alert of their own, so their failures stay in the run. */
static bool goes_on(const struct broken_hosts *e, struct failing *f, struct mono now)
{
	const struct backend *b = servers_find_backend(e->deps.servers, f->backend);
	struct error_tick t = {
		.now_ms = now.us / 1000, .down_for_ms = alerts_down_for_ms(e->deps.alerts)};
	uint64_t served, outage;

	if (!b || b->slot != f->slot)
		return false;
	outage = outage_us(b, now);
	if (outage > 0 && outage / 1000 >= t.down_for_ms && !f->run.is_failing)
		return false;
	if (outage > 0)
		f->held_until = mono_add_ms(now, AFTER_OUTAGE_MS + t.down_for_ms / 20);
	served = count_served(e, b);
	t.served = served > f->served ? served - f->served : 0;
	f->served += t.served;
	t.is_down = !mono_reached(now, f->held_until);
	t.is_reported = alerts_is_firing(e->deps.alerts, ALERTS_BACKEND_FAILING, f->backend);
	return error_run_tick(&f->run, &t);
}

void failing_tick(struct broken_hosts *e)
{
	list_for_each_safe (it, &e->failing) {
		struct failing *f = container_of(it, struct failing, link);

		if (!goes_on(e, f, mono_now())) {
			list_del(it);
			free(f);
		}
	}
}

void failing_release(struct broken_hosts *e)
{
	list_for_each_safe (it, &e->failing)
		free(container_of(it, struct failing, link));
}
