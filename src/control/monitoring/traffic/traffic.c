#include "control/monitoring/traffic/internal.h"

#include "base/sparse.h"
#include "control/cluster/cluster.h"
#include "control/core/storage/storage.h"
#include "control/core/thread.h"
#include "control/core/workers/workers.h"
#include "control/monitoring/traffic/file.h"
#include "log/log.h"

#include <stdlib.h>
#include <string.h>

enum {
	SAVE_MS = 15000,
	FOLLOW_MS = 60000, /* a new process looks for its predecessor's writes every second */
	SEND_RECENT_MS = 3000,
	SEND_ALL_MS = 300000, /* repairs lost messages */
	DATAGRAMS_A_SECOND = 32,
};

struct bytes {
	uint64_t in, out;
};

/* One pass over this node's rows, sent to every live member. */
struct pass {
	struct traffic_cursor at;
	struct mono due;
	bool running;
};

struct traffic {
	struct traffic_deps deps;
	struct cluster_subscriber subscriber;
	char *dir;
	struct bytes *collected; /* by backend slot */
	struct traffic_totals totals, unsaved;
	char error[TRAFFIC_WHY_SIZE];

	struct traffic_update update; /* belongs to the thread while `job` runs */
	struct thread_job job;
	struct storage_watch watch;
	bool saved_at_drain;
	struct mono save_due;

	struct pass recent, all;
	bool changed;	  /* since the last pass over the recent rows began */
	uint64_t members; /* a checksum of the live members */
	long credit;	  /* datagrams */
};

/* --- collecting --- */

static void add_bytes(struct traffic_totals *l, const char *service, struct traffic_row row)
{
	struct traffic_series *s = traffic_totals_series(l, "", service);

	if (!s)
		return;
	traffic_series_put(s, &row);
	row.period = traffic_month_of(row.period);
	traffic_series_put(s, &row);
}

/* Skips the counters inherited in an upgrade, because the previous process saves those bytes. */
static struct bytes own_bytes(const struct workers *workers, uint32_t slot)
{
	struct bytes sum = {0};

	for (size_t i = 0; i < workers->count; i++) {
		sum.in += counter_get(&workers->handles[i].counters->backends[slot].bytes_in);
		sum.out += counter_get(&workers->handles[i].counters->backends[slot].bytes_out);
	}
	return sum;
}

/* Includes removed backends, whose connections may still be open. */
static void collect(struct traffic *t)
{
	const struct generations *all = t->deps.process->generations;
	uint32_t today = traffic_day_of(log_wall_us());

	for (uint32_t slot = 0; slot < all->backends.n; slot++) {
		struct bytes now = own_bytes(t->deps.workers, slot), *before = &t->collected[slot];
		struct traffic_row row = {today, now.in - before->in, now.out - before->out};
		char name[TRAFFIC_NAME_SIZE];
		const char *service = TRAFFIC_OTHER;

		if (row.in == 0 && row.out == 0)
			continue;
		if (traffic_name_copy(span_str(generations_backend_name(all, slot)), name))
			service = name;
		*before = now;
		add_bytes(&t->totals, service, row);
		add_bytes(&t->unsaved, service, row);
		t->changed = true;
	}
}

/* --- saving --- */

static void take_unsaved(struct traffic *t)
{
	traffic_totals_merge(&t->update.unsaved, &t->unsaved);
	traffic_totals_release(&t->unsaved);
}

static void finish_update(void *arg)
{
	struct traffic *t = arg;
	struct traffic_update *u = &t->update;

	if (u->damage[0])
		log_warning("traffic", "%s/%s: %s; renamed to %s.bad, %s", t->dir, TRAFFIC_FILE,
			u->damage, TRAFFIC_FILE,
			u->recovered	  ? "its intact lines are kept"
			: t->totals.n > 0 ? "the totals in memory are kept"
					  : "totals restart at zero");
	if (u->error[0] && strcmp(u->error, t->error) != 0)
		log_warning("traffic", "%s/%s: %s: new traffic totals will not survive a restart",
			t->dir, TRAFFIC_FILE, u->error);
	memcpy(t->error, u->error, sizeof(t->error));
	if (!u->loaded) {
		traffic_totals_release(&u->totals);
		return;
	}
	traffic_totals_release(&t->totals);
	t->totals = u->totals;
	u->totals = (struct traffic_totals){0};
	traffic_totals_merge(&t->totals, &t->unsaved);
	t->changed |= u->changed_by_other;
}

static void run_update(void *arg)
{
	struct traffic *t = arg;

	traffic_file_update(&t->update);
}

static void save(struct traffic *t, struct mono now)
{
	const struct process *process = t->deps.process;
	bool draining = process->phase != PROCESS_SERVING;

	if (t->job.is_running)
		return;
	if (mono_reached(now, t->save_due) || (draining && !t->saved_at_drain)) {
		t->saved_at_drain = draining;
		t->save_due = mono_add_ms(now, SAVE_MS);
		take_unsaved(t);
	} else if (!t->deps.workers->inherited ||
		   mono_reached(now, mono_add_ms(process->started, FOLLOW_MS))) {
		return;
	}
	thread_job_start(&t->job); /* after a failure, the bytes wait for the next save */
}

/* --- the cluster --- */

static bool has_member(struct cluster *cl, const struct addr_prefix *networks, size_t n)
{
	for (size_t i = 1; i < cluster_members(cl); i++)
		if (addr_in_any(&cluster_member_at(cl, i)->addr, networks, n))
			return true;
	return false;
}

static enum traffic_tier own_tier(const struct traffic *t)
{
	const struct config *config = t->deps.process->config;

	if (config->cluster.n_vips > 0 || config->anycast.n_addresses > 0)
		return TRAFFIC_TIER_VIP;
	for (size_t i = 0; i < config->n_listeners; i++) {
		const struct config_listener *l = &config->listeners[i];

		if (l->accept_cluster ||
			has_member(t->deps.cluster, l->accept_proxy, l->n_accept_proxy) ||
			has_member(t->deps.cluster, l->trusted_proxies, l->n_trusted_proxies))
			return TRAFFIC_TIER_PROXIED;
	}
	return TRAFFIC_TIER_DIRECT;
}

static void send_next(struct traffic *t, struct pass *p)
{
	struct cluster *cl = t->deps.cluster;
	uint8_t buf[CLUSTER_VALUE_MAX];
	size_t n;

	if (!p->running)
		return;
	n = traffic_message_write(&t->totals, own_tier(t), &p->at, buf, sizeof(buf));
	p->running = p->at.series < t->totals.n_local;
	t->credit -= 1 + (int)cluster_broadcast(cl, CLUSTER_MESSAGE_TRAFFIC, span_of(buf, n));
}

static uint64_t members_checksum(struct cluster *cl)
{
	uint64_t sum = 0;

	for (size_t i = 0; i < cluster_members(cl); i++) {
		const struct cluster_member *m = cluster_member_at(cl, i);

		if (!m->self && cluster_is_live(m))
			sum += m->id + m->epoch;
	}
	return sum;
}

static void share(struct traffic *t, struct mono now)
{
	uint64_t members = members_checksum(t->deps.cluster);
	uint32_t yesterday = traffic_day_of(log_wall_us() - UINT64_C(86400000000));

	/* After a change of members, wait until the new sessions accept messages. */
	if (members != t->members)
		t->all.due = mono_add_ms(now, SEND_RECENT_MS);
	t->members = members;
	if (!t->all.running && mono_reached(now, t->all.due))
		t->all = (struct pass){.due = mono_add_ms(now, SEND_ALL_MS), .running = true};
	if (!t->recent.running && t->changed && mono_reached(now, t->recent.due)) {
		t->recent =
			(struct pass){{.since = yesterday}, mono_add_ms(now, SEND_RECENT_MS), true};
		t->changed = false;
	}
	t->credit = (t->credit < 0 ? t->credit : 0) + DATAGRAMS_A_SECOND;
	while (t->credit > 0 && (t->recent.running || t->all.running)) {
		send_next(t, &t->recent);
		send_next(t, &t->all);
	}
}

static void on_message(void *arg, uint64_t from, uint8_t kind, struct span value)
{
	struct traffic *t = arg;
	const struct cluster_member *m;

	if (kind != CLUSTER_MESSAGE_TRAFFIC)
		return;
	m = cluster_find(t->deps.cluster, from);
	if (m && traffic_message_read(value, m->name, &t->totals))
		traffic_message_read(value, m->name, &t->unsaved);
}

/* --- interface --- */

void traffic_tick(struct traffic *t, struct mono now)
{
	collect(t);
	save(t, now);
	if (cluster_enabled(t->deps.cluster) && !t->deps.process->read_only_reason)
		share(t, now);
}

const char *traffic_error(const struct traffic *t)
{
	return t->error;
}

struct traffic_report *traffic_report_new(struct traffic *t)
{
	collect(t);
	return traffic_report_of(&t->deps, &t->totals, own_tier(t));
}

struct traffic *traffic_new(const struct traffic_deps *deps)
{
	static const struct cluster_hooks hooks = {.message = on_message};
	struct traffic *t = calloc(1, sizeof(*t));

	if (!t)
		return NULL;
	t->deps = *deps;
	t->update.dir = t->dir = strdup(deps->process->config->state_dir);
	t->collected =
		sparse_new(deps->process->generations->backends.max + 1, sizeof(struct bytes));
	if (!t->dir || !t->collected ||
		!thread_job_init(&t->job, deps->base, run_update, finish_update, t)) {
		free(t->dir);
		free(t->collected);
		free(t);
		return NULL;
	}
	t->save_due = mono_add_ms(mono_now(), SAVE_MS);
	traffic_file_update(&t->update);
	finish_update(t);
	t->watch.job = &t->job;
	t->watch.path = t->dir;
	storage_watch(deps->storage, &t->watch);
	cluster_subscribe(deps->cluster, &t->subscriber, &hooks, t);
	return t;
}

void traffic_free(struct traffic *t)
{
	if (!t)
		return;
	storage_unwatch(&t->watch);
	if (thread_job_release(&t->job))
		finish_update(t);
	collect(t);
	take_unsaved(t);
	traffic_file_update(&t->update);
	finish_update(t);
	traffic_totals_release(&t->update.unsaved);
	traffic_totals_release(&t->update.backup);
	traffic_totals_release(&t->totals);
	free(t->collected);
	free(t->dir);
	free(t);
}
