#include "control/routing/member_servers/member_servers.h"
#include "control/routing/member_servers/lost_members.h"

#include "config/check.h"
#include "config/digest.h"
#include "control/backends/servers/overrides.h"
#include "control/backends/servers/resolved.h"
#include "control/cluster/identity.h"
#include "control/cluster/vip_remote.h"
#include "control/core/store/store.h"
#include "control/routing/announcements/announcements.h"
#include "control/routing/member_servers/proxies_internal.h"
#include "control/routing/member_servers/roster.h"
#include "log/log.h"

#include <sodium.h>
#include <stdlib.h>

/* A saved node that the other members do not mention for this long has been forgotten. */
enum { UNCONFIRMED_MS = 600000 };

/* A dead member's servers rely on their checks for this long, because it may only be overloaded. So
 * do those of a saved node that has not been heard since this node started. */
enum { DEAD_GRACE_MS = 3000, UNHEARD_GRACE_MS = 5000 };

struct member_servers {
	struct member_servers_deps deps;
	struct cluster_subscriber subscriber;
	struct roster roster;
	struct proxies proxies;
	struct lost_members *lost;
	char *text;		   /* of the roster */
	struct mono trusted_until; /* for the entries of nodes that are not members */
};

/* --- collecting addresses --- */

static bool is_balancer(const struct cluster_member *node)
{
	return node->balancer || (node->has_digest && node->config_digest & CONFIG_DIGEST_PASSES);
}

/* If this node's own listener of that name leads to the backend, so does that of its equals. An inner
 * listener has the balancer's own sites, and is no server for the rest either. */
static bool would_loop(const struct config *c, size_t backend, const struct cluster_member *node)
{
	for (size_t i = 0; i < c->n_listeners; i++)
		if (strcmp(c->listeners[i].name, c->backends[backend].members) == 0 &&
			(c->listeners[i].outer ||
				config_uses_backend(&c->listeners[i], (int)backend)))
			return node->self || is_balancer(node) || !node->has_digest ||
			       node->config_digest == c->digest;
	return false;
}

static void collect_listener(const struct member_servers *m, struct roster *next, size_t backend,
	const struct cluster_member *node)
{
	const struct config *c = m->deps.process->config;
	const char *name = c->backends[backend].members;
	struct announcements_endpoint endpoint;
	enum announcements_lookup found =
		announcements_find_listener(m->deps.announcements, node, name, &endpoint);

	if (found == ANNOUNCEMENTS_UNKNOWN)
		roster_copy(next, &m->roster, ROSTER_LISTENER, node->name, name);
	else if (found == ANNOUNCEMENTS_FOUND && !would_loop(c, backend, node))
		roster_add(next, ROSTER_LISTENER, node->name, name, &endpoint.addr);
}

static bool is_first_use(const struct config *c, size_t backend)
{
	for (size_t i = 0; i < backend; i++)
		if (text_eq(c->backends[i].members, c->backends[backend].members))
			return false;
	return true;
}

/* A node that has left by a stop, or is still dead after a restart of this one, gets no grace. */
static bool is_absent(const struct member_servers *m, const struct cluster_member *node)
{
	if (node->self || cluster_is_live(node))
		return false;
	return node->state == CLUSTER_LEFT || roster_has(&m->roster, ROSTER_ABSENT, node->name) ||
	       log_wall_us() - node->since_wall_us >= DEAD_GRACE_MS * UINT64_C(1000);
}

static void collect_node(
	const struct member_servers *m, struct roster *next, const struct cluster_member *node)
{
	const struct config *c = m->deps.process->config;

	if (cluster_is_removed(m->deps.cluster, node->id))
		return;
	roster_add(next, ROSTER_NODE, node->name, "-", &node->addr);
	if (!node->self && node->flags & CLUSTER_FLAG_REMOVED)
		return;
	if (node->public_addresses.n > 0)
		roster_add(next, ROSTER_PUBLIC, node->name, "-", &node->addr);
	else if (!node->has_digest)
		roster_copy(next, &m->roster, ROSTER_PUBLIC, node->name, "-");
	if (is_absent(m, node))
		roster_add(next, ROSTER_ABSENT, node->name, "-", &node->addr);
	for (size_t i = 0; i < c->n_backends; i++)
		if (c->backends[i].members && is_first_use(c, i))
			collect_listener(m, next, i, node);
}

/* Adds the sources and the receivers of PROXY headers. Former members and their VIPs are neither. */
static void collect_proxies(const struct member_servers *m, struct roster *next)
{
	struct cluster *cl = m->deps.cluster;
	struct vip_remote vips[VIP_REMOTE_MAX];
	size_t n_vips = 0;

	for (size_t i = 0; i < cluster_members(cl); i++) {
		const struct cluster_member *node = cluster_member_at(cl, i);

		if (proxies_is_former(&m->proxies, node))
			continue;
		if (is_balancer(node))
			roster_add(next, ROSTER_BALANCER, node->name, "-", &node->addr);
		else if (!node->has_digest)
			roster_copy(next, &m->roster, ROSTER_BALANCER, node->name, "-");
		proxies_collect(&m->proxies, next, node);
		vip_remote_add(cl, node, vips, &n_vips);
	}
	for (size_t i = 0; i < n_vips; i++)
		roster_add(next, ROSTER_VIP, "-", "-", &vips[i].conf.addr);
}

/* Keeps an entry of a node that no member has mentioned since this node started. */
static void collect_saved(
	const struct member_servers *m, struct roster *next, const struct roster_entry *e)
{
	struct cluster *cl = m->deps.cluster;
	struct mono grace = mono_add_ms(m->deps.process->started, UNHEARD_GRACE_MS);

	if (cluster_find_name(cl, e->node) || cluster_is_removed(cl, cluster_node_id(cl, e->node)))
		return;
	roster_add(next, e->kind, e->node, e->listener, &e->addr);
	if (e->kind == ROSTER_NODE && mono_reached(mono_now(), grace) &&
		!roster_has(&m->roster, ROSTER_ABSENT, e->node))
		roster_add(next, ROSTER_ABSENT, e->node, "-", &e->addr);
}

static struct roster collect(struct member_servers *m)
{
	struct cluster *cl = m->deps.cluster;
	struct vip_remote vips[VIP_REMOTE_MAX];
	size_t n_vips = vip_remote_list(cl, vips), n_live = 0;
	struct roster next = {0};

	for (size_t i = 0; i < cluster_members(cl); i++) {
		n_live += cluster_is_live(cluster_member_at(cl, i));
		collect_node(m, &next, cluster_member_at(cl, i));
	}
	collect_proxies(m, &next);
	if (n_live < 2)
		m->trusted_until = mono_add_ms(mono_now(), UNCONFIRMED_MS);
	for (size_t i = 0; i < m->roster.n && !mono_reached(mono_now(), m->trusted_until); i++) {
		const struct roster_entry *e = &m->roster.all[i];

		if (e->kind != ROSTER_VIP)
			collect_saved(m, &next, e);
		else if (n_vips == 0)
			roster_add(&next, e->kind, e->node, e->listener, &e->addr);
	}
	return next;
}

/* Rebuilds and saves the roster. Returns whether it changed. */
static bool update(struct member_servers *m)
{
	struct roster next = collect(m);
	char *text = next.failed ? NULL : roster_format(&next);
	bool changed = text && !text_eq(text, m->text);

	free(changed ? m->roster.all : next.all);
	free(changed ? m->text : text);
	if (changed) {
		m->roster = next;
		m->text = text;
	}
	if (m->text && (changed || store_error(m->deps.store, ROSTER_FILE) != 0))
		store_write(m->deps.store, ROSTER_FILE, strdup(m->text));
	return changed;
}

/* --- applying them --- */

static void apply_backend(const struct member_servers *m, struct backend *b)
{
	struct config_server servers[SERVERS_MEMBERS_MAX];
	size_t n = 0;

	for (size_t i = 0; i < m->roster.n && n < SERVERS_MEMBERS_MAX; i++) {
		const struct roster_entry *e = &m->roster.all[i];

		if (e->kind == ROSTER_LISTENER && strcmp(e->listener, b->conf->members) == 0)
			servers[n++] = (struct config_server){
				.name = e->node, .addr = e->addr, .weight = 1};
	}
	servers_set_members(m->deps.servers, b, servers, n);
	for (size_t i = 0; i < b->n_servers; i++)
		if (b->servers[i]->member)
			servers_set_absent(m->deps.servers, b->servers[i],
				roster_has(&m->roster, ROSTER_ABSENT, b->servers[i]->name));
}

static void apply(struct member_servers *m)
{
	proxies_apply(&m->proxies);
	for (size_t i = 0; i < servers_backends(m->deps.servers); i++)
		if (servers_backend(m->deps.servers, i)->conf->members)
			apply_backend(m, servers_backend(m->deps.servers, i));
}

static void publish(struct member_servers *m)
{
	servers_begin_batch(m->deps.servers);
	apply(m);
	overrides_apply_all(m->deps.overrides);
	servers_end_batch(m->deps.servers);
}

/* During an upgrade the membership is frozen. If it fails, the next call catches up. */
void member_servers_refresh(struct member_servers *m)
{
	const struct process *p = m->deps.process;

	if (!p->config->cluster.name || p->phase != PROCESS_SERVING || p->read_only_reason)
		return;
	if (update(m))
		publish(m);
	if (proxies_announce(&m->proxies) && update(m))
		publish(m);
}

void member_servers_tick(struct member_servers *m)
{
	member_servers_refresh(m);
	lost_members_tick(m->lost);
}

void member_servers_configure(struct member_servers *m)
{
	lost_members_cancel_checks(m->lost);
	if (!m->deps.process->config->cluster.name) {
		apply(m);
		return;
	}
	update(m);
	apply(m);
	if (proxies_announce(&m->proxies) && update(m))
		apply(m);
}

void member_servers_report_problems(const struct member_servers *m, struct problems *list)
{
	if (cluster_enabled(m->deps.cluster))
		proxies_report_problems(&m->proxies, list);
}

const struct roster_entry *member_servers_next_unheard(
	const struct member_servers *m, size_t *cursor)
{
	if (!m || m->deps.process->config->cluster.n_vips > 0 ||
		!roster_has(&m->roster, ROSTER_PUBLIC, NULL))
		return NULL;
	while (*cursor < m->roster.n) {
		const struct roster_entry *e = &m->roster.all[(*cursor)++];

		if (e->kind == ROSTER_ABSENT && !cluster_find_name(m->deps.cluster, e->node))
			return e;
	}
	return NULL;
}

const struct addr *member_servers_find_unheard(const struct member_servers *m, const char *node)
{
	const struct roster_entry *e;

	for (size_t cursor = 0; (e = member_servers_next_unheard(m, &cursor));)
		if (strcmp(e->node, node) == 0)
			return &e->addr;
	return NULL;
}

size_t member_servers_add_seeds(
	const struct member_servers *m, struct addr *addrs, size_t n, size_t max)
{
	for (size_t i = 0; m && i < m->roster.n && n < max; i++) {
		const struct roster_entry *e = &m->roster.all[i];
		bool is_new = e->kind == ROSTER_NODE &&
			      e->addr.family == m->deps.process->config->cluster.bind.family &&
			      !cluster_find_name(m->deps.cluster, e->node);

		for (size_t k = 0; is_new && k < n; k++)
			is_new = !addr_eq(&addrs[k], &e->addr);
		if (is_new)
			addrs[n++] = e->addr;
	}
	return n;
}

/* --- events --- */

static void on_member(void *arg, const struct cluster_member *node)
{
	(void)node;
	member_servers_refresh(arg);
}

/* The node has no name any more, so find its entries by id and let collect() skip them. */
static void on_forgotten(void *arg, uint64_t id)
{
	struct member_servers *m = arg;

	for (size_t i = 0; i < m->roster.n; i++)
		if (cluster_node_id(m->deps.cluster, m->roster.all[i].node) == id)
			m->roster.all[i].addr.family = AF_UNSPEC;
	member_servers_refresh(m);
}

static void on_record(void *arg, uint64_t origin, uint16_t key, struct span value)
{
	(void)origin;
	(void)value;
	if (key == CLUSTER_RECORD_VIPS || key == CLUSTER_RECORD_ADDRESSES)
		member_servers_refresh(arg);
}

static void on_message(void *arg, uint64_t from, uint8_t kind, struct span value)
{
	struct member_servers *m = arg;

	(void)value;
	if (kind == CLUSTER_MESSAGE_RUNNING)
		proxies_note_running(&m->proxies, from);
}

/* Other members act on a key change at once, so the workers must not lag behind it. */
static void on_beat(void *arg)
{
	struct member_servers *m = arg;

	if (!proxies_update_keys(&m->proxies))
		return;
	servers_begin_batch(m->deps.servers);
	proxies_apply(&m->proxies);
	servers_end_batch(m->deps.servers);
}

struct member_servers *member_servers_new(const struct member_servers_deps *deps)
{
	static const struct cluster_hooks hooks = {.member = on_member,
		.forgotten = on_forgotten,
		.record = on_record,
		.message = on_message,
		.beat = on_beat};
	struct member_servers *m = calloc(1, sizeof(*m));

	if (!m)
		return NULL;
	m->deps = *deps;
	m->lost = lost_members_new(&m->deps);
	if (!m->lost) {
		free(m);
		return NULL;
	}
	m->trusted_until = mono_add_ms(mono_now(), UNCONFIRMED_MS);
	if (!cluster_enabled(deps->cluster))
		return m;
	m->roster = roster_load(deps->process->config->state_dir, deps->process->config->user);
	cluster_subscribe(deps->cluster, &m->subscriber, &hooks, m);
	proxies_init(&m->proxies, &m->deps, &m->roster);
	publish(m);
	proxies_announce(&m->proxies);
	return m;
}

void member_servers_free(struct member_servers *m)
{
	if (!m)
		return;
	lost_members_free(m->lost);
	free(m->roster.all);
	free(m->text);
	sodium_memzero(&m->proxies, sizeof(m->proxies));
	free(m);
}
