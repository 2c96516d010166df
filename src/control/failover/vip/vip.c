#include "control/failover/vip/vip.h"

#include "base/bug.h"
#include "control/backends/servers/servers.h"
#include "control/cluster/cluster.h"
#include "control/core/notifier.h"
#include "control/core/process.h"
#include "control/core/storage/storage.h"
#include "control/core/timer.h"
#include "control/core/urgent.h"
#include "control/core/workers/workers.h"
#include "control/failover/vip/internal.h"
#include "control/routing/announcements/announcements.h"
#include "gossip/gossip.h"
#include "log/log.h"
#include "runtime/forwarding/table.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { POLL_BEATS = 4 };

/* --- time --- */

struct mono vip_enter(struct vip *v)
{
	uint64_t boot_us = vip_boot_us(), paused_us = boot_us - v->boot_us;
	struct mono now = mono_now();

	v->boot_us = boot_us;
	elect_set_drain(v->elect, vip_drain_ms(v, now));
	if (paused_us > v->pause_us) {
		vip_pause_ended(v, now, paused_us);
		vip_done(v, now);
	}
	return now;
}

static bool is_stop_over(const struct vip *v)
{
	return v->stopped && v->stops[0].done && !vip_is_releasing(v) && v->flush_until.us == 0;
}

static void complete_stop(struct vip *v)
{
	for (unsigned i = 0; i < VIP_STOPS_MAX; i++) {
		void (*done)(void *) = v->stops[i].done;

		v->stops[i].done = NULL;
		if (done)
			done(v->stops[i].arg);
	}
}

void vip_done(struct vip *v, struct mono now)
{
	/* These two give input to lib/elect, so they run before its events are fetched. */
	struct mono at = mono_min(vip_conflict_due(v, now), vip_address_await_carrier(v, now));
	struct elect_event e;
	uint64_t wait_us;

	while (elect_next(v->elect, now, &e))
		vip_execute(v, &e, now);
	/* A renewal was skipped while the node was out of sync, so the lease may be about to
	 * end. */
	if (v->is_renewal_owed && elect_may_renew(v->elect))
		v->renew_at = now;
	at = mono_min(at, elect_deadline(v->elect));
	at = mono_min(at, vip_address_due(v, now));
	at = mono_min(at, vip_release_due(v, now));
	at = mono_min(at, vip_mirror_due(v, now));
	at = mono_min(at, mono_min(v->renew_at, v->poll_at));
	at = mono_min(at, v->fitness.next);
	/* A stop that is over needs on_timer() at once, to run its callbacks. */
	wait_us = is_stop_over(v) ? 0 : mono_diff_us(now, at);
	if (at.us != v->armed.us || wait_us == 0)
		timer_add_us(v->timer, wait_us);
	v->armed = at;
}

void vip_poll(struct vip *v, struct mono now)
{
	v->poll_at = mono_add_ms(now, v->poll_ms);
	vip_monitor_connectivity(v, now);
	vip_report_notifying(v, now);
	if (v->track_failed_at.us != 0 || v->awaits_copies)
		vip_monitor_health(v, now);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct vip *v = arg;
	struct mono now;
	bool over;

	(void)fd;
	(void)what;
	/* This timer overtakes the events of both sockets. */
	cluster_receive(v->deps.cluster);
	now = vip_enter(v);
	vip_address_read_events(v, now);
	over = is_stop_over(v);
	v->armed = MONO_NEVER;
	if (mono_reached(now, v->renew_at)) {
		v->renew_at = mono_add_ms(now, VIP_RENEW_MS);
		/* The leases come first, so that the other work cannot make them expire. */
		vip_address_renew(v, now);
		vip_monitor_workers(v, now);
		elect_set_gateway(v->elect, now, vip_gateway_find(v, now));
		vip_monitor_servers(v, now);
		vip_monitor_alone(v);
		vip_peers_save(v);
		vip_share_voters(v);
		vip_neighbors_publish(v);
	}
	if (mono_reached(now, v->poll_at))
		vip_poll(v, now);
	if (mono_reached(now, v->fitness.next))
		vip_fitness_check(v, now);
	elect_tick(v->elect, now);
	vip_done(v, now);
	urgent_timer_yield(v->timer, v->armed);
	if (over)
		complete_stop(v);
}

static void on_kernel_event(evutil_socket_t fd, short what, void *arg)
{
	struct vip *v = arg;
	struct mono now;

	(void)fd;
	(void)what;
	if (v->handed_over) {
		vip_follow_removals(v);
		return;
	}
	now = vip_enter(v);
	vip_address_read_events(v, now);
	vip_done(v, now);
}

bool vip_is_barred(const struct vip *v)
{
	return v->is_barred;
}

static void apply_tracks(struct vip *v, struct mono now)
{
	v->passed_before &= tracks_are_pending(&v->tracks);
	v->is_barred = tracks_failure(&v->tracks) && !v->passed_before;
	announcements_refresh(v->deps.announcements);
	vip_monitor_health(v, now);
}

static void on_track_changed(void *arg)
{
	struct vip *v = arg;
	struct mono now = vip_enter(v);

	apply_tracks(v, now);
	vip_done(v, now);
}

/* An owner keeps its VIPs across a reload or upgrade until a command has failed `fall` times. Any
 * other node waits for the first result. */
static void configure_tracks(struct vip *v, struct mono now)
{
	const struct config_cluster *conf = &v->deps.process->config->cluster;

	tracks_configure(&v->tracks, conf->tracks, conf->n_tracks, vip_holds_any(v));
	apply_tracks(v, now);
}

/* --- life --- */

static bool make_elect(struct vip *v, const struct config_cluster *resolved, struct mono now,
	const struct elect_vip *vips)
{
	const struct config *config = v->deps.process->config;
	const struct config_cluster *conf = &config->cluster;
	const struct cluster_member *self = cluster_member_at(v->deps.cluster, 0);
	enum vip_alone alone = vip_monitor_was_alone(v);
	struct elect_config ec = {
		.id = cluster_self(v->deps.cluster),
		.name = config->node,
		.addr = vip_elect_addr(&conf->advertise),
		.rule = conf->quorum == QUORUM_NONE ? ELECT_NONE : ELECT_MAJORITY,
		.spread = conf->spread_vips,
		.has_gateway = vip_gateway_find(v, now),
		.resumed = alone == VIP_OTHER_SILENT || alone == VIP_OTHER_LEFT,
		.was_alone = alone != VIP_NOT_ALONE,
		.other_left = alone == VIP_OTHER_LEFT,
		.run = (uint32_t)self->epoch,
		.heartbeat_ms = conf->beat_ms,
		.failure_timeout_ms = conf->silent_ms,
		.alone_ms = (uint32_t)conf->alone_delay_ms,
		.peers = v->peers,
		.vips = vips,
		.n_vips = v->n_slots,
	};

	vip_peers_fill(v, resolved);
	ec.n_peers = v->n_peers;
	ec.was_quorate = vip_peers_load(v);
	vip_conflict_start(v, now, !ec.was_quorate);
	v->elect = elect_new(&ec, now);
	return v->elect != NULL;
}

static void begin(struct vip *v, struct mono now)
{
	configure_tracks(v, now);
	vip_conflict_due(v, now);
	elect_start(v->elect, now);
	vip_publish(v);
	vip_done(v, now);
}

static bool open_system(struct vip *v, char *why, size_t why_size)
{
	const char *what = "";

	v->addrs = vipaddr_open(&what);
	if (v->addrs)
		return vip_address_open(v, why, why_size);
	snprintf(why, why_size, "cluster.vips: %s: %s; CAP_NET_ADMIN and CAP_NET_RAW are needed",
		what, strerror(errno));
	return false;
}

static bool open_events(struct vip *v)
{
	v->timer = urgent_timer_new(v->deps.base, on_timer, v);
	v->kernel_events = event_new(
		v->deps.base, vipaddr_fd(v->addrs), EV_READ | EV_PERSIST, on_kernel_event, v);
	return v->timer && v->kernel_events && event_add(v->kernel_events, NULL) == 0;
}

static uint64_t pause_limit_us(const struct config *c)
{
	uint64_t ms = c->cluster.silent_ms;

	return (ms < VIP_LEASE_S * 1000 ? ms : VIP_LEASE_S * 1000) * 1000;
}

/* After a hot upgrade, the forwarding table still has the previous process's announcement. */
static bool has_passed_before(const struct vip_deps *deps)
{
	const struct forwarding_node *self = forwarding_node(
		forwarding_of(servers_snapshot(deps->servers)), cluster_self(deps->cluster));

	return self && self->forwards && self->barred.n == 0;
}

struct vip *vip_new_passive(const struct vip_deps *deps, const struct config_cluster *resolved,
	char *why, size_t why_size)
{
	struct vip *v = calloc(1, sizeof(*v));
	struct elect_vip vips[ELECT_VIPS_MAX];
	struct mono now = mono_now();

	snprintf(why, why_size, "out of memory");
	if (!v)
		return NULL;
	v->deps = *deps;
	v->tracks = (struct tracks){.base = deps->base,
		.events = deps->event_log,
		.changed = on_track_changed,
		.arg = v,
		.excuse = storage_excuse(deps->storage)};
	tracks_init(&v->tracks);
	v->passed_before = has_passed_before(deps);
	for (size_t i = 0; !v->passed_before && i < resolved->n_tracks; i++)
		v->is_barred |= resolved->tracks[i].required;
	v->fitness.gateway.ping.fd = -1;
	v->armed = MONO_NEVER;
	v->renew_at = v->poll_at = now;
	v->pause_us = pause_limit_us(deps->process->config);
	v->poll_ms = POLL_BEATS * deps->process->config->cluster.beat_ms;
	v->boot_us = vip_boot_us();
	v->workers = calloc(deps->workers->count + 1, sizeof(*v->workers));
	vip_slots_configure(v, now, vips);
	if (!v->workers || !vip_peers_open(v) || !open_system(v, why, why_size) ||
		!make_elect(v, resolved, now, vips) || !open_events(v)) {
		vip_free(v);
		return NULL;
	}
	return v;
}

struct vip *vip_new(const struct vip_deps *deps, const struct config_cluster *resolved, char *why,
	size_t why_size)
{
	struct vip *v = vip_new_passive(deps, resolved, why, why_size);
	struct mono now = mono_now();

	if (!v)
		return NULL;
	if (!vip_address_sweep(v, why, why_size)) {
		vip_free(v);
		return NULL;
	}
	vip_listen(v, now);
	begin(v, now);
	return v;
}

void vip_join(struct vip *v, struct span saved)
{
	struct mono now = mono_now();
	char why[256];

	v->upgraded = true;
	v->boot_us = vip_boot_us();
	v->renew_at = v->poll_at = now;
	vip_listen(v, now);
	if (!vip_restore(v, now, saved))
		log_warning("vip",
			"the previous process's VIP state is unknown: acquiring the VIPs again");
	if (!vip_address_sweep(v, why, sizeof(why)))
		log_error("vip", "%s", why);
	begin(v, now);
}

/* Leaves the VIPs in place for the new process. Pending operations cannot complete here. */
void vip_hand_over(struct vip *v)
{
	if (!v)
		return;
	for (size_t i = 0; i < VIP_SLOTS; i++) {
		if (v->slots[i].delete_at.us != 0)
			vip_address_drop(v, &v->slots[i]);
		v->slots[i].held = false;
	}
	tracks_release(&v->tracks);
	vip_fitness_close(&v->fitness);
	notifier_hand_over(v->deps.notifier);
	v->handed_over = true;
	evtimer_del(v->timer);
	for (size_t i = 0; i < v->n_slots; i++)
		vip_complete_moves(
			v, &v->slots[i], false, "an upgrade interrupted the command, try again");
	complete_stop(v);
}

void vip_free(struct vip *v)
{
	if (!v)
		return;
	for (size_t i = 0; v->elect && i < VIP_SLOTS; i++)
		if (v->slots[i].held || v->slots[i].delete_at.us != 0)
			vip_address_drop(v, &v->slots[i]);
	tracks_release(&v->tracks);
	vip_fitness_close(&v->fitness);
	event_free_if(v->timer);
	event_free_if(v->kernel_events);
	vipaddr_close(v->addrs);
	elect_free(v->elect);
	free(v->peers);
	free(v->peer_texts);
	free(v->workers);
	free(v);
}

/* --- orders --- */

void vip_stop(struct vip *v, bool permanent, void (*done)(void *arg), void *arg)
{
	struct mono now = vip_enter(v);
	unsigned i = 0;

	while (i < VIP_STOPS_MAX && v->stops[i].done)
		i++;
	BUG_ON(i == VIP_STOPS_MAX); /* one for `leave`, one for shutdown */
	v->stops[i].done = done;
	v->stops[i].arg = arg;
	v->leaving = v->leaving || permanent;
	for (size_t k = 0; k < v->n_slots; k++)
		if (v->slots[k].has_stale && !v->slots[k].foreign)
			vip_release(&v->slots[k], now);
	elect_stop(v->elect, now, permanent);
	vip_done(v, now);
}

bool vip_is_leaving(const struct vip *v)
{
	return v->leaving;
}

bool vip_remains_voter(const struct vip *v)
{
	return elect_remains_voter(v->elect);
}

void vip_configure(struct vip *v, const struct config_cluster *conf)
{
	struct mono now = vip_enter(v);
	struct elect_vip vips[ELECT_VIPS_MAX];
	bool accepted;

	vip_slots_configure(v, now, vips);
	accepted = elect_set_vips(v->elect, now, vips, v->n_slots);
	BUG_ON(!accepted); /* the configuration was checked */
	vip_peers_fill(v, conf);
	elect_set_alone_delay(v->elect, (uint32_t)conf->alone_delay_ms);
	elect_set_peers(v->elect, v->peers, v->n_peers);
	vip_sync(v, now);
	vip_address_refresh(v, now);
	begin(v, now);
}

enum elect_result vip_forget(struct vip *v, const char *name)
{
	struct mono now = vip_enter(v);
	enum elect_result result =
		elect_forget(v->elect, now, cluster_node_id(v->deps.cluster, name));

	if (result == ELECT_NO_NODE)
		result = elect_forget_peer(v->elect, now, name);
	vip_done(v, now);
	return result;
}

enum elect_result vip_move(struct vip *v, size_t slot, const char *node, struct vip_wait wait)
{
	struct mono now = vip_enter(v);
	struct vip_waiter *free_one = NULL;
	enum elect_result result;

	for (size_t i = 0; i < VIP_WAITERS_MAX; i++)
		if (!v->waiters[i].cb)
			free_one = &v->waiters[i];
	if (!free_one)
		return ELECT_BUSY;
	result = elect_move(v->elect, now, slot, cluster_node_id(v->deps.cluster, node));
	if (result == ELECT_STARTED)
		*free_one = (struct vip_waiter){v->slots[slot].ip, wait.cb, wait.arg};
	vip_done(v, now);
	return result;
}

void vip_move_cancel(struct vip *v, void *arg)
{
	for (size_t i = 0; i < VIP_WAITERS_MAX; i++)
		if (v->waiters[i].arg == arg)
			v->waiters[i].cb = NULL;
}
