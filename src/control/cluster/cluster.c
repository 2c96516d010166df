#include "config-build.h"

#include "control/cluster/cluster.h"

#include "base/array.h"
#include "base/bug.h"
#include "base/build.h"
#include "base/sparse.h"
#include "config/digest.h"
#include "control/cluster/epoch_internal.h"
#include "control/cluster/internal.h"
#include "control/core/timer.h"
#include "control/core/urgent.h"
#include "gossip/symptoms.h"
#include "log/log.h"
#include "net/listener_fd.h"
#include "runtime/sockets/inherited_sockets.h"

#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
	ITEMS_LIVE = BANS_MAX + 4096, /* plus server overrides and voters */
	ITEMS_TOMBSTONES = 16384,
	/* A standalone node sends no heartbeats, and items expire at their own time. These are the
	 * longest intervals that lib/gossip accepts together. */
	STANDALONE_HEARTBEAT_MS = 5000,
	STANDALONE_TIMEOUT_MS = 60000,
};

/* --- ids --- */

/* Returns an id, which is never 0. */
static uint64_t hash_of(const char *first, const char *second)
{
	uint64_t id = config_hash(first, second);

	return id ? id : 1;
}

uint64_t cluster_node_id(const struct cluster *cl, const char *node_name)
{
	return hash_of(cl->conf->name ? cl->conf->name : "", node_name);
}

uint64_t cluster_self(const struct cluster *cl)
{
	return cl->id;
}

bool cluster_enabled(const struct cluster *cl)
{
	return cl->conf->name != NULL;
}

/* --- timers and events --- */

struct gossip_time cluster_enter(struct cluster *cl)
{
	struct gossip_time t = cluster_now();
	uint64_t late_us = mono_diff_us(cl->armed, t.now);

	cl->revision++;
	if (!cl->started || late_us == 0)
		return t;
	cl->armed = MONO_NEVER; /* report this delay once */
	cluster_count_lag(cl, late_us, t.now);
	if (late_us > UINT64_C(2000) * cl->conf->beat_ms && cluster_enabled(cl))
		gossip_lagged(cl->gossip, t, late_us);
	return t;
}

static void send_packet(struct cluster *cl, const struct gossip_packet *p)
{
	struct seal_addresses addresses = {cl->cluster_id, cl->id, p->to, p->may_wait};
	struct addr to = cluster_addr_from(&p->addr);
	uint8_t datagram[SEAL_DATAGRAM_MAX];
	size_t n = seal_box(cluster_keys_ring(cl->keys), &addresses, p->payload, datagram);

	BUG_ON(n == 0);
	cl->packets_out++;
	cl->bytes_out += n;
	if (!cluster_socket_send(cl->socket, &to, span_of(datagram, n), p->hears_us))
		cluster_count_unsent(cl, errno, &to, n);
}

static void arm(struct cluster *cl)
{
	struct mono at = gossip_deadline(cl->gossip), now;

	if (at.us == cl->deadline.us || !cl->started)
		return;
	now = mono_now();
	cl->deadline = at;
	cl->armed = mono_reached(now, at) ? now : at; /* measure delay from now if already due */
	if (at.us == MONO_NEVER.us) {
		evtimer_del(cl->timer);
		return;
	}
	/* libevent counts from its cached time, so the timer would fire early. */
	event_base_update_cache_time(cl->setup.base);
	timer_add_us(cl->timer, mono_diff_us(now, at));
}

static void send_packets(struct cluster *cl, struct gossip_time t)
{
	struct gossip_packet p;

	while (gossip_output(cl->gossip, t, &p))
		if (cl->socket && cl->started && !cl->identity.is_silent)
			send_packet(cl, &p);
}

void cluster_done(struct cluster *cl, struct gossip_time t)
{
	send_packets(cl, t);
	arm(cl);
	if (!cl->hooks_blocked)
		event_active(cl->hooks, 0, 0);
}

void cluster_run_hooks(struct cluster *cl)
{
	struct gossip_event e;

	if (cl->hooks_blocked)
		return;
	cl->hooks_blocked = true;
	while (gossip_event(cl->gossip, &e))
		cluster_dispatch(cl, &e);
	if (cl->digests_changed)
		cluster_agreement_log(cl, cl->logged_digests);
	cl->digests_changed = false;
	cl->hooks_blocked = false;
}

static void on_hooks(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	cluster_run_hooks(arg);
}

/* --- receiving --- */

static void on_datagram(void *arg, const struct addr *from, struct span datagram)
{
	struct cluster *cl = arg;
	uint8_t room[SEAL_PAYLOAD_MAX];
	struct seal_opened o;
	enum seal_refusal refusal =
		seal_open(cluster_keys_ring(cl->keys), cl->cluster_id, cl->id, datagram, room, &o);
	struct gossip_addr sender = cluster_addr_to(from);
	struct gossip_time t;

	cl->packets_in++;
	cl->bytes_in += datagram.n;
	if (cl->identity.is_silent)
		return;
	if (refusal != SEAL_OPENED)
		cluster_count_refused(cl, refusal, from, datagram, mono_now());
	if (refusal != SEAL_OPENED && refusal != SEAL_OWN_ID)
		return;
	t = cluster_enter(cl);
	if (refusal == SEAL_OWN_ID)
		gossip_input_own(cl->gossip, t, &sender, o.addressed, o.payload);
	else
		gossip_input(cl->gossip, t, &sender, o.sender, o.addressed, o.payload);
	send_packets(cl, t);
	cluster_run_hooks(cl);
}

/* Reads the datagrams that do not wake this node. They must be processed before newer ones and
 * before failure detection. No event signals a remaining backlog, so the next iteration
 * continues it. Do not call from a hook: a datagram may be in use. */
static void receive_waiting(struct cluster *cl)
{
	if (!cl->socket || cl->hooks_blocked)
		return;
	if (cluster_socket_receive(cl->socket, CLUSTER_SOCKET_WAITING, mono_now(), on_datagram, cl))
		timer_add_ms(cl->backlog, 0);
}

void cluster_receive(struct cluster *cl)
{
	if (!cl->socket || !cl->started)
		return;
	receive_waiting(cl);
	cluster_socket_receive(cl->socket, CLUSTER_SOCKET_PROMPT, mono_now(), on_datagram, cl);
	arm(cl);
}

static void on_readable(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	cluster_receive(arg);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct cluster *cl = arg;
	struct gossip_time t;

	(void)fd;
	(void)what;
	cluster_receive(cl);
	t = cluster_enter(cl);
	cl->armed = cl->deadline = MONO_NEVER;
	gossip_tick(cl->gossip, t);
	send_packets(cl, t);
	arm(cl);
	cluster_run_hooks(cl);
	for (size_t i = 0; i < cl->n_documents; i++)
		document_tick(cl->documents[i], t);
	for (const struct cluster_subscriber *s = cl->subscribers; s; s = s->_next)
		if (s->_hooks->beat)
			s->_hooks->beat(s->_arg);
	urgent_timer_yield(cl->timer, cl->deadline);
}

static void on_liveness(void *arg, uint64_t id, bool open)
{
	struct cluster *cl = arg;
	struct gossip_time t;

	receive_waiting(cl);
	t = cluster_enter(cl);
	if (!open) {
		cl->closed_id = id;
		cl->closed_at = t.now;
	}
	gossip_liveness(cl->gossip, t, id, open);
	cluster_done(cl, t);
}

static void on_data(void *arg, int fd, const struct addr *from)
{
	const struct cluster *cl = arg;

	cl->setup.on_connection(cl->setup.arg, fd, from);
}

static bool is_member(void *arg, const struct addr *from)
{
	struct cluster *cl = arg;
	struct mono now = mono_now();

	cluster_entries_refresh(cl);
	for (size_t i = 0; i < cl->n_entries; i++) {
		const struct addr *a = &cl->entries[i].m.addr;
		struct gossip_symptoms s = gossip_symptoms(cl->gossip, now, cl->entries[i].m.id);
		struct addr source = cluster_addr_from(&s.source);

		if (addr_ip_eq(a, from) || (s.is_translated && addr_ip_eq(&source, from)))
			return true;
	}
	return false;
}

/* --- keys --- */

static void publish_node(struct cluster *cl)
{
	uint8_t body[CLUSTER_NODE_BYTES_MAX];
	size_t n;

	if (cl->keys) {
		const struct seal_ring *ring = cluster_keys_ring(cl->keys);

		cl->node.n_keys = seal_ring_count(ring);
		for (size_t i = 0; i < cl->node.n_keys; i++)
			cl->node.keys[i] = seal_ring_id(ring, i);
		cl->node.active = seal_ring_active(ring);
	}
	n = cluster_node_encode(&cl->node, body);
	cluster_publish(cl, CLUSTER_RECORD_NODE, span_of(body, n));
}

void cluster_apply_keys(struct cluster *cl)
{
	struct cluster_keys_member members[GOSSIP_MEMBERS_MAX];
	size_t n = 0;

	if (!cl->keys)
		return;
	cluster_entries_refresh(cl);
	for (size_t i = 0; i < cl->n_entries; i++) {
		const struct cluster_entry *e = &cl->entries[i];

		if (!e->m.self && cluster_is_live(&e->m))
			members[n++] = (struct cluster_keys_member){
				e->name, e->node.n_keys ? &e->node : NULL};
	}
	if (cluster_keys_update(cl->keys, members, n))
		publish_node(cl);
}

static void on_second(evutil_socket_t fd, short what, void *arg)
{
	struct cluster *cl = arg;

	(void)fd;
	(void)what;
	cluster_files_poll(cl);
	cluster_apply_keys(cl);
	cluster_check_faults(cl);
	cluster_identity_tick(cl);
	if (cl->node.flags & CLUSTER_FLAG_REMOVED)
		cluster_broadcast(cl, CLUSTER_MESSAGE_RUNNING, span_str(""));
}

const char *cluster_pending_key_change(const struct cluster *cl)
{
	return cl->keys ? cluster_keys_pending(cl->keys) : "";
}

size_t cluster_key_ids(const struct cluster *cl, uint32_t *ret, size_t max)
{
	const struct seal_ring *ring = cl->keys ? cluster_keys_ring(cl->keys) : NULL;
	size_t n = 0;

	if (!ring)
		return 0;
	ret[n++] = seal_ring_active(ring);
	for (size_t i = 0; i < seal_ring_count(ring) && n < max; i++)
		if (seal_ring_id(ring, i) != ret[0])
			ret[n++] = seal_ring_id(ring, i);
	return n;
}

size_t cluster_derive(const struct cluster *cl, const char context[8],
	uint8_t (*ret)[CLUSTER_SECRET_BYTES], size_t max)
{
	uint32_t ids[SEAL_KEYS_MAX];
	size_t n = cluster_key_ids(cl, ids, max < SEAL_KEYS_MAX ? max : SEAL_KEYS_MAX);

	for (size_t i = 0; i < n; i++)
		crypto_kdf_derive_from_key(ret[i], CLUSTER_SECRET_BYTES, 1, context,
			seal_ring_key(cluster_keys_ring(cl->keys), ids[i]));
	return n;
}

/* --- interface for other subsystems --- */

void cluster_publish(struct cluster *cl, enum cluster_record key, struct span value)
{
	struct gossip_time t = cluster_enter(cl);

	BUG_ON(value.n > CLUSTER_VALUE_MAX);
	gossip_publish(cl->gossip, t, key, value);
	cluster_done(cl, t);
}

struct span cluster_record(const struct cluster *cl, uint64_t origin, uint16_t key)
{
	return gossip_record(cl->gossip, origin, key);
}

static void flush(void *cl)
{
	cluster_done(cl, cluster_enter(cl));
}

struct document *cluster_document(struct cluster *cl, const struct document_type *type, void *arg)
{
	const struct document_node node = {cl->id, cl->gossip, flush, cl, randombytes_buf};
	struct document *d = NULL;

	if (ARRAY_RESERVE(cl->documents, cl->documents_room, cl->n_documents + 1))
		d = document_new(&node, cluster_now(), type, arg);
	if (d)
		cl->documents[cl->n_documents++] = d;
	return d;
}

void cluster_send(struct cluster *cl, uint64_t to, uint8_t kind, struct span value)
{
	struct gossip_time t = cluster_enter(cl);

	gossip_send(cl->gossip, t, to, kind, value);
	cluster_done(cl, t);
}

unsigned cluster_broadcast(struct cluster *cl, uint8_t kind, struct span value)
{
	struct gossip_time t = cluster_enter(cl);
	struct gossip_member m;
	unsigned n = 0;

	for (size_t i = 0; gossip_member_at(cl->gossip, i, &m); i++)
		n += m.state <= GOSSIP_SUSPECT && gossip_send(cl->gossip, t, m.id, kind, value);
	cluster_done(cl, t);
	return n;
}

void cluster_set_digest(struct cluster *cl, uint64_t digest, uint64_t common_digest)
{
	if (cl->node.has_digest && cl->node.digest == digest)
		return;
	cl->node.has_digest = true;
	cl->node.digest = digest;
	cl->node.common_digest = common_digest;
	publish_node(cl);
}

void cluster_set_flag(struct cluster *cl, enum cluster_flag flag, bool on)
{
	if (((cl->node.flags & flag) != 0) == on)
		return;
	cl->node.flags ^= flag;
	publish_node(cl);
}

void cluster_set_peers(struct cluster *cl, const struct addr *peers, size_t n)
{
	struct gossip_addr addrs[GOSSIP_PEERS_MAX];
	struct gossip_time t = cluster_enter(cl);

	for (size_t i = 0; i < n; i++)
		addrs[i] = cluster_addr_to(&peers[i]);
	gossip_set_peers(cl->gossip, t, addrs, n);
	cluster_done(cl, t);
}

void cluster_subscribe(struct cluster *cl, struct cluster_subscriber *s,
	const struct cluster_hooks *hooks, void *arg)
{
	struct cluster_subscriber **end = &cl->subscribers;

	while (*end)
		end = &(*end)->_next;
	*s = (struct cluster_subscriber){hooks, arg, NULL};
	*end = s;
}

void cluster_leave(struct cluster *cl)
{
	struct gossip_time t = cluster_enter(cl);

	gossip_leave(cl->gossip, t);
	cluster_done(cl, t);
}

void cluster_leave_for_good(struct cluster *cl)
{
	cluster_broadcast(cl, CLUSTER_MESSAGE_RUNNING, span_str(""));
	cluster_set_flag(cl, CLUSTER_FLAG_REMOVED, true);
	cluster_leave(cl);
}

bool cluster_forget(struct cluster *cl, uint64_t id)
{
	struct gossip_time t = cluster_enter(cl);
	struct gossip_member m;
	bool ok = gossip_find(cl->gossip, id, &m) && gossip_forget(cl->gossip, t, id);

	cluster_done(cl, t);
	if (ok)
		cluster_removal_record(cl, id, m.epoch, &m.addr);
	return ok;
}

/* --- ports --- */

/* Explains errno, and returns it. */
static int explain_port(
	const struct config *c, const char *what, const char *kind, char *why, size_t why_size)
{
	char text[ADDR_TEXT_MAX], holder[PORT_HOLDER_MAX];
	int error = errno;

	snprintf(why, why_size, "the cluster cannot use %s %s (cluster.bind): %s: %s%s", kind,
		addr_format(&c->cluster.bind, text), what, strerror(error),
		listener_fd_advice(&c->cluster.bind, text_eq(kind, "UDP"), error, holder));
	return error;
}

bool cluster_ports_open(const struct config *c, struct inherit *inherit, struct cluster_ports *ret,
	char *why, size_t why_size)
{
	char name[INHERIT_NAME_MAX];
	const char *what = "";

	*ret = CLUSTER_PORTS_NONE;
	if (!c->cluster.name)
		return true;
	if (c->cluster.bind.family == AF_UNSPEC) {
		snprintf(why, why_size,
			"there is no route to the cluster's peers: add one, or set cluster.bind");
		return false;
	}
	ret->ring = seal_ring_load(c->cluster.keys, why, why_size);
	if (!ret->ring)
		return false;
	inherit_name("cluster-udp", &c->cluster.bind, name);
	if (!inherit_take(inherit, name, ret->udp, CLUSTER_SOCKET_FDS)) {
		struct gossip_addr own = cluster_addr_to(&c->cluster.bind);

		if (!cluster_socket_udp(&c->cluster.bind, ret->udp, &what)) {
			ret->error = explain_port(c, what, "UDP", why, why_size);
			return false;
		}
		cluster_socket_announce(own.ip);
	}
	inherit_name("cluster-tcp", &c->cluster.bind, name);
	if (!inherit_take(inherit, name, &ret->tcp, 1))
		ret->tcp = cluster_socket_tcp(&c->cluster.bind, &what);
	if (ret->tcp < 0)
		ret->error = explain_port(c, what, "TCP", why, why_size);
	return ret->tcp >= 0;
}

void cluster_ports_close(struct cluster_ports *ports)
{
	for (unsigned i = 0; i < CLUSTER_SOCKET_FDS; i++)
		if (ports->udp[i] >= 0)
			close(ports->udp[i]);
	if (ports->tcp >= 0)
		close(ports->tcp);
	seal_ring_free(ports->ring);
	*ports = CLUSTER_PORTS_NONE;
}

/* --- lifecycle --- */

struct gossip *cluster_gossip_new(struct cluster *cl, uint64_t epoch)
{
	const struct config_cluster *conf = cl->conf;
	struct gossip_addr *peers = calloc(conf->n_peers + 1, sizeof(*peers));
	struct gossip_addr self = cluster_addr_to(&conf->advertise);
	uint64_t wall_ms = log_wall_us() / 1000, seed;
	size_t n_peers = 0;
	struct gossip *g;

	if (!peers)
		return NULL;
	if (!conf->name)
		self.port = 1; /* unused, but must be nonzero */
	for (size_t i = 0; i < conf->n_peers; i++)
		if (conf->peers[i].family != AF_UNSPEC) /* names arrive by cluster_set_peers() */
			peers[n_peers++] = cluster_addr_to(&conf->peers[i]);
	randombytes_buf(&seed, sizeof(seed));
	if (epoch == 0)
		epoch = conf->name ? cluster_epoch_next(cl->identity.previous_epoch,
					     cl->setup.config->state_dir, wall_ms)
				   : wall_ms;
	g = gossip_new(
		&(struct gossip_config){
			.node = cl->setup.config->node,
			.id = cl->id,
			.self = self,
			.balancer = conf->n_vips > 0,
			.heartbeat_ms = conf->name ? conf->beat_ms : STANDALONE_HEARTBEAT_MS,
			.failure_timeout_ms = conf->name ? conf->silent_ms : STANDALONE_TIMEOUT_MS,
			.peers = peers,
			.n_peers = n_peers,
			.epoch = epoch,
			.seed = seed,
			.version = build_version,
			.items = {ITEMS_LIVE, ITEMS_TOMBSTONES},
		},
		(struct gossip_time){mono_now(), wall_ms});
	free(peers);
	return g;
}

static bool open_events(struct cluster *cl)
{
	struct event_base *base = cl->setup.base;

	cl->timer = urgent_timer_new(base, on_timer, cl);
	cl->backlog = evtimer_new(base, on_readable, cl);
	cl->second = event_new(base, -1, EV_PERSIST, on_second, cl);
	cl->hooks = event_new(base, -1, 0, on_hooks, cl);
	return cl->timer && cl->backlog && cl->second && cl->hooks;
}

/* Transfers each socket to its owner. */
static bool take_ports(struct cluster *cl)
{
	struct cluster_ports *p = &cl->setup.ports;
	struct liveness_hooks hooks = {.changed = on_liveness,
		.is_member = is_member,
		.has_data = cl->setup.on_connection ? on_data : NULL,
		.arg = cl};

	if (!cl->conf->name)
		return true;
	cl->socket = cluster_socket_new(p->udp);
	cl->keys = cluster_keys_new(cl->conf->keys, p->ring);
	cl->liveness = liveness_new(cl->setup.base, p->tcp, &cl->conf->bind, &hooks);
	cl->readable = event_new(cl->setup.base, p->udp[CLUSTER_SOCKET_PROMPT],
		EV_READ | EV_PERSIST, on_readable, cl);
	return cl->socket && cl->keys && cl->liveness && cl->readable && cluster_files_open(cl);
}

/* Closes the sockets that were not transferred. */
static void close_rest(struct cluster *cl)
{
	struct cluster_ports rest = cl->setup.ports;

	if (cl->socket)
		rest.udp[CLUSTER_SOCKET_PROMPT] = rest.udp[CLUSTER_SOCKET_WAITING] = -1;
	if (cl->liveness)
		rest.tcp = -1;
	if (cl->keys)
		rest.ring = NULL;
	cluster_ports_close(&rest);
}

struct cluster *cluster_new(const struct cluster_setup *setup)
{
	struct cluster *cl = calloc(1, sizeof(*cl));

	if (!cl) {
		struct cluster_ports ports = setup->ports;

		cluster_ports_close(&ports);
		return NULL;
	}
	cl->setup = *setup;
	cl->conf = &setup->config->cluster;
	cl->armed = cl->deadline = MONO_NEVER;
	cl->reorder = true;
	cl->id = cluster_node_id(cl, setup->config->node);
	cl->cluster_id = hash_of("cluster", cl->conf->name ? cl->conf->name : "");
	cl->entries = sparse_new(GOSSIP_MEMBERS_MAX, sizeof(*cl->entries));
	if (!cl->entries || !open_events(cl) || !take_ports(cl)) {
		close_rest(cl);
		cluster_free(cl);
		return NULL;
	}
	if (cluster_enabled(cl))
		cl->identity.previous_epoch = cluster_epoch_stored(setup->config->state_dir);
	cl->gossip = cluster_gossip_new(cl, 0);
	if (cl->gossip && cluster_sections_open(cl) && cluster_identity_open(cl))
		return cl;
	cluster_free(cl);
	return NULL;
}

void cluster_start(struct cluster *cl)
{
	char text[ADDR_TEXT_MAX];

	cl->started = true;
	if (cluster_enabled(cl)) {
		event_add(cl->readable, NULL);
		timer_add_ms(cl->second, 1000);
		log_notice("cluster", "%s: node %s listens on %s, %zu peers configured",
			cl->conf->name, cl->setup.config->node, addr_format(&cl->conf->bind, text),
			cl->conf->n_peers);
		cluster_identity_tick(cl);
	}
	publish_node(cl);
}

/* Keeps the liveness connections open until the next process sends heartbeats, so that peers do
 * not treat their closing as a crash. */
void cluster_pause(struct cluster *cl)
{
	cluster_run_hooks(cl);
	cl->started = false;
	cl->hooks_blocked = true;
	if (cl->liveness)
		liveness_accept(cl->liveness, false);
	if (cl->readable)
		event_del(cl->readable);
	event_del(cl->timer);
	event_del(cl->backlog);
	event_del(cl->second);
}

void cluster_unpause(struct cluster *cl)
{
	cl->started = true;
	cl->hooks_blocked = false;
	cl->armed = cl->deadline = MONO_NEVER;
	if (cl->readable) {
		liveness_accept(cl->liveness, true);
		event_add(cl->readable, NULL);
		timer_add_ms(cl->second, 1000);
	}
	flush(cl);
}

void cluster_hand_over(struct cluster *cl)
{
	liveness_free(cl->liveness);
	cl->liveness = NULL;
	cluster_socket_free(cl->socket);
	cl->socket = NULL;
}

int cluster_each_socket(struct cluster *cl,
	int (*give)(void *arg, const char *name, const int *fds, size_t n), void *arg)
{
	char name[INHERIT_NAME_MAX];
	int result;

	if (!cluster_enabled(cl))
		return 0;
	inherit_name("cluster-udp", &cl->conf->bind, name);
	result = give(arg, name, cl->setup.ports.udp, CLUSTER_SOCKET_FDS);
	inherit_name("cluster-tcp", &cl->conf->bind, name);
	return result != 0 ? result : give(arg, name, &cl->setup.ports.tcp, 1);
}

void cluster_free(struct cluster *cl)
{
	if (!cl)
		return;
	if (cl->started)
		cluster_identity_save(cl);
	cl->started = false;
	cl->hooks_blocked = true;
	liveness_free(cl->liveness);
	event_free_if(cl->readable);
	event_free_if(cl->timer);
	event_free_if(cl->backlog);
	event_free_if(cl->second);
	event_free_if(cl->hooks);
	for (size_t i = 0; i < cl->n_documents; i++)
		document_free(cl->documents[i]);
	free(cl->documents);
	free(cl->sections.own);
	gossip_free(cl->gossip);
	cluster_socket_free(cl->socket);
	thread_job_release(&cl->files.job);
	cluster_keys_free(cl->keys);
	free(cl->faults.comparisons);
	free(cl->entries);
	free(cl);
}
