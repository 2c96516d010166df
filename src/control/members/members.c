#include "control/members/members.h"

#include "config/check.h"
#include "config/digest.h"
#include "control/core/process.h"
#include "control/members/roster.h"
#include "control/servers/overrides.h"
#include "control/servers/resolved.h"
#include "control/services/services.h"
#include "control/store/store.h"
#include "control/vip/remote.h"

#include <stdlib.h>

/* A saved node that the other members do not mention for this long has been forgotten. */
enum { UNCONFIRMED_MS = 600000 };

struct members {
	struct members_deps deps;
	struct roster roster;
	char *text;		   /* of the roster */
	struct mono trusted_until; /* for the entries of nodes that are not members */
};

/* --- collecting addresses --- */

/* Carries entries over for which the cluster has no news yet. */
static void keep(const struct members *m, struct roster *next, enum roster_kind kind,
	const char *node, const char *listener)
{
	for (const struct roster_entry *e = m->roster.all; e && e < m->roster.all + m->roster.n;
		e++)
		if (e->kind == kind && strcmp(e->node, node) == 0 &&
			strcmp(e->listener, listener) == 0)
			roster_add(next, kind, node, listener, &e->addr);
}

static bool is_balancer(const struct cluster_member *node)
{
	return node->balancer || (node->has_digest && node->config_digest & CONFIG_DIGEST_PASSES);
}

/* If this node's own listener of that name leads to the backend, so does that of its equals. */
static bool would_loop(const struct config *c, size_t backend, const struct cluster_member *node)
{
	for (size_t i = 0; i < c->n_listeners; i++)
		if (strcmp(c->listeners[i].name, c->backends[backend].members) == 0 &&
			config_uses_backend(&c->listeners[i], (int)backend))
			return node->self || is_balancer(node) || !node->has_digest ||
			       node->config_digest == c->digest;
	return false;
}

static void collect_listener(const struct members *m, struct roster *next, size_t backend,
	const struct cluster_member *node)
{
	const struct config *c = m->deps.process->config;
	const char *name = c->backends[backend].members;
	struct services_endpoint endpoint;
	enum services_lookup found =
		services_find_listener(m->deps.services, node, name, &endpoint);

	if (found == SERVICES_UNKNOWN)
		keep(m, next, ROSTER_LISTENER, node->name, name);
	else if (found == SERVICES_FOUND && !would_loop(c, backend, node))
		roster_add(next, ROSTER_LISTENER, node->name, name, &endpoint.addr);
}

static bool is_first_use(const struct config *c, size_t backend)
{
	for (size_t i = 0; i < backend; i++)
		if (text_eq(c->backends[i].members, c->backends[backend].members))
			return false;
	return true;
}

static void collect_node(
	const struct members *m, struct roster *next, const struct cluster_member *node)
{
	const struct config *c = m->deps.process->config;

	roster_add(next, ROSTER_NODE, node->name, "-", &node->addr);
	if (is_balancer(node))
		roster_add(next, ROSTER_BALANCER, node->name, "-", &node->addr);
	else if (!node->has_digest)
		keep(m, next, ROSTER_BALANCER, node->name, "-");
	for (size_t i = 0; i < c->n_backends; i++)
		if (c->backends[i].members && is_first_use(c, i))
			collect_listener(m, next, i, node);
}

static struct roster collect(struct members *m)
{
	struct cluster *cl = m->deps.cluster;
	struct vip_remote vips[VIP_REMOTE_MAX];
	size_t n_vips = vip_remote_list(cl, vips), n_live = 0;
	struct roster next = {0};

	for (size_t i = 0; i < cluster_members(cl); i++) {
		n_live += cluster_is_live(cluster_member_at(cl, i));
		collect_node(m, &next, cluster_member_at(cl, i));
	}
	for (size_t i = 0; i < n_vips; i++)
		roster_add(&next, ROSTER_VIP, "-", "-", &vips[i].conf.addr);
	if (n_live < 2)
		m->trusted_until = mono_add_ms(mono_now(), UNCONFIRMED_MS);
	for (size_t i = 0; i < m->roster.n && !mono_reached(mono_now(), m->trusted_until); i++) {
		const struct roster_entry *e = &m->roster.all[i];

		if (e->kind == ROSTER_VIP ? n_vips == 0 : !cluster_find_name(cl, e->node))
			roster_add(&next, e->kind, e->node, e->listener, &e->addr);
	}
	return next;
}

/* Rebuilds and saves the roster. Returns whether it changed. */
static bool update(struct members *m)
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

static void apply_backend(const struct members *m, struct backend *b)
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
}

static void apply(const struct members *m)
{
	struct snapshot_balancers balancers = {.n = 0};

	for (size_t i = 0; i < m->roster.n && balancers.n < SNAPSHOT_BALANCERS_MAX; i++)
		if (m->roster.all[i].kind == ROSTER_BALANCER || m->roster.all[i].kind == ROSTER_VIP)
			balancers.addrs[balancers.n++] = m->roster.all[i].addr;
	servers_set_balancers(m->deps.servers, &balancers);
	for (size_t i = 0; i < servers_backends(m->deps.servers); i++)
		if (servers_backend(m->deps.servers, i)->conf->members)
			apply_backend(m, servers_backend(m->deps.servers, i));
}

static void publish(const struct members *m)
{
	servers_begin_batch(m->deps.servers);
	apply(m);
	overrides_apply_all(m->deps.overrides);
	servers_end_batch(m->deps.servers);
}

/* During an upgrade the membership is frozen. If it fails, the next call catches up. */
void members_refresh(struct members *m)
{
	const struct process *p = m->deps.process;

	if (p->config->cluster.name && p->phase == PROCESS_SERVING && !p->read_only_reason &&
		update(m))
		publish(m);
}

void members_configure(struct members *m)
{
	if (m->deps.process->config->cluster.name)
		update(m);
	apply(m);
}

size_t members_add_seeds(const struct members *m, struct addr *addrs, size_t n, size_t max)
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
	members_refresh(arg);
}

/* The node has no name any more, so find its entries by id and let collect() skip them. */
static void on_forgotten(void *arg, uint64_t id)
{
	struct members *m = arg;

	for (size_t i = 0; i < m->roster.n; i++)
		if (cluster_node_id(m->deps.cluster, m->roster.all[i].node) == id)
			m->roster.all[i].addr.family = AF_UNSPEC;
	members_refresh(m);
}

static void on_record(void *arg, uint64_t origin, uint16_t key, struct span value)
{
	(void)origin;
	(void)value;
	if (key == CLUSTER_RECORD_VIPS)
		members_refresh(arg);
}

struct members *members_new(const struct members_deps *deps)
{
	static const struct cluster_hooks hooks = {
		.member = on_member, .forgotten = on_forgotten, .record = on_record};
	struct members *m = calloc(1, sizeof(*m));

	if (!m)
		return NULL;
	m->deps = *deps;
	m->trusted_until = mono_add_ms(mono_now(), UNCONFIRMED_MS);
	if (!cluster_enabled(deps->cluster))
		return m;
	m->roster = roster_load(deps->process->config->state_dir);
	cluster_subscribe(deps->cluster, &hooks, m);
	publish(m);
	return m;
}

void members_free(struct members *m)
{
	if (!m)
		return;
	free(m->roster.all);
	free(m->text);
	free(m);
}
