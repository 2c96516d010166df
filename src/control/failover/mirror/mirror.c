#include "control/failover/mirror/internal.h"

#include "control/cluster/cluster.h"
#include "control/core/timer.h"
#include "log/log.h"
#include "runtime/mirror/routes.h"
#include "runtime/mirror/source.h"

#include <stdlib.h>

enum { LEASE_MS = 10000, SCAN_MS = 2000 };

/* A starting node waits until no record has arrived for a moment. Peers repeat one after 50 ms. */
enum { COPIES_PAUSE_MS = 200, COPIES_WAIT_MS = 2000 };

_Static_assert((int)MIRROR_MESSAGE_MAX <= (int)CLUSTER_VALUE_MAX, "a record fits into a message");

/* --- the replica's hooks --- */

static struct mirror_slot *add(void *arg, const struct mirror_slot *from)
{
	return mirror_table_add(((struct mirror *)arg)->table, from);
}

static struct mirror_slot *find(void *arg, const struct mirror_tuple *tuple)
{
	return mirror_table_find(((struct mirror *)arg)->table, tuple);
}

static void remove_slot(void *arg, struct mirror_slot *s)
{
	mirror_table_remove(((struct mirror *)arg)->table, s);
}

static void probe(void *arg, const struct mirror_slot *s)
{
	mirror_table_probe(((struct mirror *)arg)->table, s);
}

static void send_message(void *arg, uint64_t to, struct span message)
{
	cluster_send(((struct mirror *)arg)->deps.cluster, to, CLUSTER_MESSAGE_MIRROR, message);
}

static enum replica_place place(void *arg, const struct mirror_slot *s)
{
	const struct mirror *m = arg;
	const struct config *c = m->deps.process->config;
	struct addr front = mirror_local_addr(&s->end[MIRROR_CLIENT].tuple);
	struct addr back = mirror_local_addr(&s->end[MIRROR_SERVER].tuple);

	if (!mirror_find_vip(c, &front) || !mirror_find_vip(c, &back))
		return REPLICA_LOCAL;
	return addr_ip_among(&front, m->held, m->n_held) ? REPLICA_HELD : REPLICA_ELSEWHERE;
}

static const struct replica_hooks replica_hooks = {
	add, find, remove_slot, probe, send_message, place, mirror_adopt, mirror_check};

/* --- time --- */

void mirror_wake(struct mirror *m)
{
	timer_add_ms(m->timer, 0);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct mirror *m = arg;
	struct mono now = mono_now(), at, step_at;
	uint32_t epoch = mirror_routes_epoch(m->table, now);

	(void)fd;
	(void)what;
	step_at = mirror_suspend_due(m, now);
	if (m->phase == MIRROR_PASSIVE)
		return;
	if (epoch != m->routes_epoch)
		replica_recheck(m->replica);
	m->routes_epoch = epoch;
	at = replica_run(m->replica, now);
	mirror_send_batch(m);
	at = mono_min(step_at, at);
	if (at.us != MONO_NEVER.us)
		timer_add_us(m->timer, mono_diff_us(now, at));
}

/* A reload may turn mirroring on. */
static void warn_if_unavailable(struct mirror *m)
{
	bool is_unavailable = !m->deps.load->mirror && mirror_is_wanted(m->deps.process->config);

	if (is_unavailable && !m->has_warned)
		log_warning("mirror", "connections are not mirrored: %s", m->deps.why_no_mirror);
	m->has_warned = is_unavailable;
}

void mirror_tick(struct mirror *m, struct mono now)
{
	warn_if_unavailable(m);
	if (!m->table || m->phase == MIRROR_PASSIVE)
		return;
	mirror_table_renew(m->table, LEASE_MS);
	m->busy_s = atomic_load(&m->deps.load->mirroring[MIRROR_BUSY]) > 0 ? m->busy_s + 1 : 0;
	if (mono_reached(now, mono_add_ms(m->scanned_at, SCAN_MS)))
		mirror_scan(m, now);
	mirror_sync_cluster(m);
	mirror_offer_mss(m, now);
	vip_checks_tick(m->vip_checks);
	mirror_check_servers(m, VIP_CHECK_PERIODIC);
}

/* --- the cluster --- */

enum mirror_offer mirror_offer_of(const struct mirror *m, uint64_t node)
{
	struct span value = cluster_record(m->deps.cluster, node, CLUSTER_RECORD_MIRROR);

	return value.n >= 2 && value.p[0] == MIRROR_MESSAGE_VERSION ? value.p[1]
								    : MIRROR_OFFER_NONE;
}

static bool set_peer(struct mirror *m, const struct cluster_member *member)
{
	struct replica_peer peer = {.id = member->id,
		.epoch = member->epoch,
		.is_live = cluster_is_live(member),
		.takes_copies = member->state != CLUSTER_LEFT};

	if (member->self || !member->balancer || m->phase == MIRROR_PASSIVE)
		return true;
	peer.lacks_table = mirror_offer_of(m, peer.id) == MIRROR_OFFER_NONE;
	peer.takes_copies &= mirror_offer_of(m, peer.id) == MIRROR_OFFER_COPIES;
	mirror_wake(m);
	return replica_set_peer(m->replica, &peer);
}

void mirror_sync_cluster(struct mirror *m)
{
	struct cluster *cl = m->deps.cluster;
	uint8_t value[] = {MIRROR_MESSAGE_VERSION, MIRROR_OFFER_COPIES};

	if (m->deps.process->config->cluster.n_vips == 0)
		return;
	if (m->deps.process->phase != PROCESS_SERVING)
		value[1] = MIRROR_OFFER_STOPPING;
	else if (m->links.n == 0)
		value[1] = MIRROR_OFFER_NONE;
	cluster_publish(cl, CLUSTER_RECORD_MIRROR, span_of(value, sizeof(value)));
	m->has_too_many_peers = false;
	for (size_t i = 0; i < cluster_members(cl); i++)
		m->has_too_many_peers |= !set_peer(m, cluster_member_at(cl, i));
}

static void on_member(void *arg, const struct cluster_member *member)
{
	set_peer(arg, member);
}

static void on_forgotten(void *arg, uint64_t id)
{
	replica_set_peer(((struct mirror *)arg)->replica, &(struct replica_peer){.id = id});
}

static void on_record(void *arg, uint64_t origin, uint16_t key, struct span value)
{
	struct mirror *m = arg;
	const struct cluster_member *member =
		key == CLUSTER_RECORD_MIRROR ? cluster_find(m->deps.cluster, origin) : NULL;

	(void)value;
	if (member)
		set_peer(m, member);
}

static void on_message(void *arg, uint64_t from, uint8_t kind, struct span value)
{
	struct mirror *m = arg;
	struct mono now;

	if (kind != CLUSTER_MESSAGE_MIRROR || m->phase == MIRROR_PASSIVE)
		return;
	now = mono_now();
	if (mirror_awaits_copies(m, now))
		m->copies_until = mono_add_ms(now, COPIES_PAUSE_MS);
	replica_on_message(m->replica, now, from, value);
	mirror_wake(m);
}

static const struct cluster_hooks cluster_hooks = {
	.member = on_member, .forgotten = on_forgotten, .record = on_record, .message = on_message};

/* --- VIPs --- */

bool mirror_has_heir(const struct mirror *m)
{
	for (size_t i = 0; m->table && i < cluster_members(m->deps.cluster); i++) {
		const struct cluster_member *peer = cluster_member_at(m->deps.cluster, i);

		if (cluster_is_live(peer) && !peer->self &&
			mirror_offer_of(m, peer->id) == MIRROR_OFFER_COPIES)
			return true;
	}
	return false;
}

bool mirror_awaits_copies(const struct mirror *m, struct mono now)
{
	return !mono_reached(now, m->copies_until) && !mono_reached(now, m->copies_deadline);
}

void mirror_vip_arrives(struct mirror *m, const struct config_vip *vip, struct mono now)
{
	uint8_t ip[16];

	addr_to_ipv6(&vip->addr, ip);
	if (m->table)
		replica_on_taking(m->replica, now, ip, if_nametoindex(vip->interface));
}

void mirror_vip_leaves(struct mirror *m, const struct addr *vip, uint64_t heir)
{
	uint8_t ip[16];

	addr_to_ipv6(vip, ip);
	/* If the next owner is unknown, any live peer with copies may still continue the
	 * connections. */
	if (m->table && (heir || !mirror_has_heir(m)))
		replica_abandon(m->replica, ip, heir);
}

void mirror_set_vips(struct mirror *m, const struct addr *held, size_t n)
{
	bool has_new = false, has_new_ipv6 = false;

	if (!m->table)
		return;
	mirror_send_batch(m); /* an adoption must reach its worker before the release */
	for (size_t i = 0; i < m->n_held; i++) {
		const struct worker_command release = {
			.kind = WORKER_MIRROR_RELEASE, .address = m->held[i]};

		if (!addr_ip_among(&m->held[i], held, n))
			workers_broadcast(m->deps.workers, &release);
	}
	for (size_t i = 0; i < n; i++) {
		if (addr_ip_among(&held[i], m->held, m->n_held))
			continue;
		has_new = true;
		has_new_ipv6 |= held[i].family == AF_INET6;
	}
	memcpy(m->held, held, n * sizeof(*held));
	m->n_held = n;
	if (!has_new || m->phase == MIRROR_PASSIVE)
		return;
	/* A client or server on this host would keep its cached route to the VIP's previous
	 * owner. */
	if (has_new_ipv6 && mirror_counts(m).copies > 0)
		mirror_routes_flush_ipv6(m->table);
	replica_on_taken(m->replica, mono_now()); /* replica_run() then looks for copies to adopt */
	mirror_check_servers(m, VIP_CHECK_TAKEOVER);
	mirror_wake(m);
}

void mirror_add_hurry(struct mirror *m, bool on)
{
	atomic_fetch_add(&m->table->hurry, on ? 1 : -1);
	if (on)
		workers_broadcast(
			m->deps.workers, &(struct worker_command){.kind = WORKER_MIRROR_NOW});
}

void mirror_set_hurry(struct mirror *m, bool on)
{
	if (!m->table || on == m->is_hurrying)
		return;
	m->is_hurrying = on;
	mirror_add_hurry(m, on);
	mirror_sync_cluster(m); /* a node that stops is no heir for others */
}

bool mirror_is_flushed(const struct mirror *m)
{
	return !m->table || replica_is_settled(m->replica);
}

/* The last condition catches a connection that has been switched, but has no record yet because its
 * worker's event is still in the mailbox. */
bool mirror_is_settled(const struct mirror *m)
{
	const _Atomic uint32_t *counts = m->deps.load->mirroring;

	return atomic_load(&counts[MIRROR_PENDING]) == 0 && mirror_is_flushed(m) &&
	       mirror_counts(m).owned >= atomic_load(&counts[MIRROR_NO_OBSTACLE]);
}

/* --- life --- */

struct mirror *mirror_new(const struct mirror_deps *deps)
{
	struct mirror *m = calloc(1, sizeof(*m));
	struct mirror_table *t = deps->load->mirror;

	if (!m)
		return NULL;
	m->deps = *deps;
	warn_if_unavailable(m);
	if (!t)
		return m;
	m->replica = replica_new(t->capacity, mono_now(), &replica_hooks, m);
	m->timer = evtimer_new(deps->base, on_timer, m);
	m->vip_checks = vip_checks_new(&(struct vip_checks_deps){
		deps->base, deps->process, deps->load, deps->servers, deps->checks});
	if (!m->replica || !m->timer || !m->vip_checks || !mirror_watch_start(m)) {
		mirror_free(m);
		return NULL;
	}
	m->table = t;
	m->links.handle = mirror_host_handle(deps->process->config);
	m->phase = deps->is_upgrade ? MIRROR_PASSIVE : MIRROR_RUNNING;
	atomic_store(&t->is_frozen, deps->is_upgrade);
	cluster_subscribe(deps->cluster, &m->subscriber, &cluster_hooks, m);
	if (!deps->is_upgrade) {
		mirror_table_renew(t, LEASE_MS);
		mirror_offer_mss(m, mono_now());
		m->copies_until = mono_add_ms(mono_now(), COPIES_PAUSE_MS);
		m->copies_deadline = mono_add_ms(mono_now(), COPIES_WAIT_MS);
	}
	return m;
}

/* The workers reset their last connections when they exited, perhaps with data in flight. */
static void repeat_resets(const struct mirror_table *t)
{
	for (uint32_t i = 0; i < t->capacity; i++)
		if (mirror_state_of(&t->slots[i]) == MIRROR_RESET)
			mirror_table_probe(t, &t->slots[i]);
}

void mirror_free(struct mirror *m)
{
	if (!m)
		return;
	if (m->table && m->phase != MIRROR_PASSIVE) {
		repeat_resets(m->table);
		mirror_host_detach(m->links.handle);
	}
	mirror_watch_stop(m);
	event_free_if(m->timer);
	vip_checks_free(m->vip_checks);
	replica_free(m->replica);
	free(m->batch);
	free(m);
}
