/* Monitors the conditions for holding a VIP, such as worker progress, connectivity and the
 * gateway. */
#include "control/backends/servers/servers.h"
#include "control/failover/vip/internal.h"
#include "runtime/forwarding/choice.h"

#include "base/textfile.h"
#include "control/backends/health/shared_health.h"
#include "control/cluster/identity.h"
#include "control/core/process.h"
#include "control/core/store/store.h"
#include "control/core/workers/workers.h"
#include "control/failover/mirror/mirror.h"
#include "health/reach.h"
#include "log/log.h"
#include "runtime/counters.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { BOOT_ID_SIZE = 64, GATEWAY_RESOLVE_MS = 900 };

static const char alone_name[] = "alone";

/* Includes time in suspend. */
uint64_t vip_boot_us(void)
{
	struct timespec ts;

	clock_gettime(CLOCK_BOOTTIME, &ts);
	return (uint64_t)ts.tv_sec * 1000000 + (uint64_t)ts.tv_nsec / 1000;
}

/* --- workers --- */

/* A profile that tolerates a longer pause of the whole node also tolerates it in one worker. */
static unsigned stall_limit_ms(const struct vip *v)
{
	unsigned timeout_ms = v->deps.process->config->cluster.silent_ms;

	return timeout_ms > VIP_STUCK_MIN_MS ? timeout_ms : VIP_STUCK_MIN_MS;
}

static void watch_worker(struct vip *v, size_t i, struct mono now)
{
	struct vip_worker *w = &v->workers[i];
	uint64_t progress = counters_progress(v->deps.workers->handles[i].counters);
	bool stuck;

	if (progress != w->progress || progress == 0) { /* 0: workers start after control */
		w->progress = progress;
		w->moved_at = now;
	}
	stuck = mono_diff_us(w->moved_at, now) >= (uint64_t)stall_limit_ms(v) * 1000;
	if (stuck && !w->stuck)
		log_error("vip", "worker %zu has been stalled for %u ms: releasing the VIPs", i,
			stall_limit_ms(v));
	else if (!stuck && w->stuck)
		log_notice("vip", "worker %zu has recovered", i);
	w->stuck = stuck;
}

/* Every worker was woken half a second ago, so one whose loop has not advanced is stalled. */
void vip_monitor_workers(struct vip *v, struct mono now)
{
	for (size_t i = 0; i < v->deps.workers->count; i++)
		watch_worker(v, i, now);
	vip_monitor_health(v, now);
	workers_wake_all(v->deps.workers);
}

/* --- this node's fitness --- */

/* An owner whose tracked command fails first waits for requests in flight, as in any planned move. */
static bool tracks_permit(struct vip *v, struct mono now)
{
	struct mono end;

	if (!tracks_failure(&v->tracks)) {
		v->track_failed_at.us = 0;
		return true;
	}
	if (v->track_failed_at.us == 0)
		v->track_failed_at = now;
	end = mono_add_ms(v->track_failed_at, vip_drain_ms(v, now));
	if (!vip_holds_any(v) || mono_reached(now, end))
		return false;
	v->poll_at = mono_min(v->poll_at, end);
	return true;
}

void vip_monitor_health(struct vip *v, struct mono now)
{
	bool healthy = tracks_permit(v, now) && !cluster_is_outside(v->deps.cluster);

	for (size_t i = 0; i < v->deps.workers->count; i++)
		healthy = healthy && !v->workers[i].stuck;
	v->awaits_copies = mirror_awaits_copies(v->deps.mirror, now);
	elect_set_healthy(v->elect, now, healthy && !v->awaits_copies);
}

void vip_monitor_connectivity(struct vip *v, struct mono now)
{
	struct gossip_self s = cluster_connectivity(v->deps.cluster);

	elect_set_isolated(v->elect, now, s.isolated || s.unheard);
}

/* Tests whether requests wait for an application with `nodes`. A move would not bring it back, and would
 * reset them. */
static bool awaits_own_application(const struct vip *v)
{
	const struct snapshot *s = v->deps.servers ? servers_snapshot(v->deps.servers) : NULL;

	for (size_t i = 0; s && i < s->config->n_listeners; i++) {
		const struct config_listener *l = &s->config->listeners[i];

		for (size_t k = 0; k < l->n_routes; k++)
			if (l->routes[k].n_nodes > 0 &&
				forwarding_route_is_waiting(s, s->generation, &l->routes[k]))
				return true;
	}
	return false;
}

/* Keeps the previous value while all servers are down and briefly afterwards, because a peer may
 * see the first recovery sooner. Rounds up, because 0 means none. A failing optional command
 * also gives 0, with which a node keeps its VIPs only until a better one can take them. */
void vip_monitor_servers(struct vip *v, struct mono now)
{
	struct shared_reach r = shared_health_reach(v->deps.shared_health);
	unsigned share = r.up > 0 ? ELECT_PRIORITY_FULL * r.reached / r.up : 0;
	bool forwards = vip_serves_by_forwarding(v, r.up > 0 && r.reached == 0);
	bool waits = awaits_own_application(v);

	elect_set_stranded(v->elect, r.checked > 0 && r.up_here == 0 && !waits);
	if (forwards) /* the delay below then bridges a brief gap, such as a peer's reload */
		v->all_down_at = now;
	elect_set_standing(v->elect, now, v->standing);
	if (tracks_optional_failure(&v->tracks))
		elect_set_priority(v->elect, now, 0);
	else if (r.checked == 0 && !waits)
		elect_set_priority(v->elect, now, ELECT_PRIORITY_FULL);
	else if (r.up == 0 || waits)
		v->all_down_at = now;
	else if (r.reached > 0 || forwards)
		elect_set_priority(v->elect, now, (uint16_t)(share > 0 ? share : 1));
	else if (mono_reached(now, mono_add_ms(v->all_down_at, REACH_DELAY_MIN_MS)))
		elect_set_priority(v->elect, now, 0);
}

void vip_set_standing(struct vip *v, unsigned failed)
{
	struct mono now;

	if (!v || v->standing == failed)
		return;
	v->standing = failed;
	/* The other process of a hot upgrade has the VIPs. An idle timer would not show that, because its
	 * callback runs the cluster's hooks. */
	if (v->handed_over || v->armed.us == MONO_NEVER.us)
		return;
	now = vip_enter(v);
	elect_set_standing(v->elect, now, failed);
	vip_done(v, now);
}

/* --- the gateway --- */

/* Returns the interface of the first VIP in that address family. */
static uint32_t interface_for(const struct vip *v, bool v6)
{
	for (size_t i = 0; i < v->n_slots; i++)
		if (vipaddr_ip_is_v4(&v->slots[i].ip) != v6)
			return v->slots[i].link.ifindex;
	return v->slots[0].link.ifindex;
}

/* Finds the gateway's interface by route lookup. Without a route, uses the previous interface,
 * or initially that of the VIPs. */
static uint32_t interface_to(const struct vip *v, const struct vipaddr_ip *gateway)
{
	uint32_t ifindex;

	if (vipaddr_neighbour(v->addrs, gateway, &ifindex) == 0)
		return ifindex;
	return v->gateway.known ? v->gateway.link.ifindex
				: interface_for(v, !vipaddr_ip_is_v4(gateway));
}

bool vip_has_only_ipv6(const struct vip *v)
{
	for (size_t i = 0; i < v->n_slots; i++)
		if (vipaddr_ip_is_v4(&v->slots[i].ip))
			return false;
	return true;
}

/* Uses the configured gateway or the default route's next hop. Keeps probing the last one while
 * that route is missing, as during network reconfiguration. */
bool vip_gateway_find(struct vip *v, struct mono now)
{
	const struct addr *conf = &v->deps.process->config->cluster.gateway;
	struct vip_gateway *g = &v->gateway;
	struct vipaddr_ip ip;
	uint32_t ifindex;
	int err;

	if (!mono_reached(now, g->resolve_at))
		return g->known;
	g->resolve_at = mono_add_ms(now, GATEWAY_RESOLVE_MS);
	if (conf->family != AF_UNSPEC) {
		ip = vip_ip_of(conf);
		ifindex = interface_to(v, &ip);
	} else if (vipaddr_gateway(vip_has_only_ipv6(v), 0, &ip, &ifindex) < 0) {
		return g->known;
	}
	g->ip = ip;
	err = vipaddr_link_by_index(v->addrs, ifindex, &g->link);
	if (err == 0 || err == -ENODEV)
		g->known = err == 0;
	return g->known;
}

/* A marker file records that this node serves alone. A restarted daemon may continue, but after
 * a reboot it must wait. Line 1 is the boot ID; line 2 is "left" if the peer announced its
 * leave. */

static const char left_line[] = "\nleft";

static bool read_boot_id(char buf[BOOT_ID_SIZE])
{
	textfile_read_start("/proc/sys/kernel/random/boot_id", 0, buf, BOOT_ID_SIZE);
	buf[strcspn(buf, "\n")] = '\0';
	return buf[0] != '\0';
}

enum vip_alone vip_monitor_was_alone(struct vip *v)
{
	char path[4096], boot[BOOT_ID_SIZE], kept[BOOT_ID_SIZE + sizeof(left_line)];
	size_t n;

	snprintf(path, sizeof(path), "%s/%s", v->deps.process->config->state_dir, alone_name);
	v->alone_kept = VIP_NOT_ALONE;
	if (!read_boot_id(boot) || textfile_read_start(path, 0, kept, sizeof(kept)) != 0)
		return VIP_NOT_ALONE;
	n = strcspn(kept, "\n");
	if (n == strlen(boot) && memcmp(boot, kept, n) == 0)
		v->alone_kept =
			strcmp(kept + n, left_line) == 0 ? VIP_OTHER_LEFT : VIP_OTHER_SILENT;
	else if (n > 0)
		v->alone_kept = VIP_ALONE_BEFORE_BOOT;
	return v->alone_kept;
}

static bool is_any_probed(const struct vip *v)
{
	struct elect_vip_status status = {0};

	for (size_t i = 0; i < v->n_slots && !status.is_probed; i++)
		elect_vip(v->elect, i, &status);
	return status.is_probed;
}

/* Two nodes that stop together each see the other leave, yet neither may resume alone. A
 * stopping node therefore keeps an existing marker but writes no new one. Without the quorum rule,
 * one missing voter is enough to take a VIP unnoticed. */
static enum vip_alone current_alone_state(const struct vip *v)
{
	bool stops = v->stopped || v->stops[0].done;
	struct elect_quorum q;

	elect_quorum(v->elect, &q);
	if (q.rule == ELECT_NONE ? q.alive == q.voters : q.alive > 1)
		return VIP_NOT_ALONE;
	if ((q.voters != 2 && q.rule != ELECT_NONE) || !q.in_sync || (q.other_left && stops) ||
		is_any_probed(v))
		return v->alone_kept;
	return q.other_left ? VIP_OTHER_LEFT : VIP_OTHER_SILENT;
}

void vip_monitor_alone(struct vip *v)
{
	enum vip_alone alone = current_alone_state(v);
	struct store *store = v->deps.store;
	char boot[BOOT_ID_SIZE], text[BOOT_ID_SIZE + sizeof(left_line)] = "";

	if (!store || (alone == v->alone_kept && store_error(store, alone_name) == 0) ||
		alone == VIP_ALONE_BEFORE_BOOT || !read_boot_id(boot))
		return;
	v->alone_kept = alone;
	if (alone != VIP_NOT_ALONE)
		snprintf(
			text, sizeof(text), "%s%s", boot, alone == VIP_OTHER_LEFT ? left_line : "");
	store_write(store, alone_name, strdup(text));
}
