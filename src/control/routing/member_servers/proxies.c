#include "control/routing/member_servers/proxies_internal.h"

#include "base/wire.h"
#include "config/check.h"
#include "config/discovered/discovery.h"
#include "control/backends/servers/servers.h"
#include "control/core/problems/problems.h"
#include "control/core/process.h"
#include "control/routing/announcements/announcements.h"
#include "elect/elect.h"
#include "textbuf/textbuf.h"

#include <sodium.h>

enum {
	LEASE_MS = 3000,
	IN_FLIGHT_MS = 5000,  /* for headers on their way when a key or version 1 is dropped */
	ALERT_AFTER_S = 3600, /* longer than a change on all nodes takes */
};

static bool is_of(const struct roster_entry *e, enum roster_kind kind, const char *node)
{
	return e->kind == kind && (!node || strcmp(e->node, node) == 0);
}

/* A NULL node stands for any. */
static bool has_entry(const struct roster *r, enum roster_kind kind, const char *node)
{
	for (size_t i = 0; i < r->n; i++)
		if (is_of(&r->all[i], kind, node))
			return true;
	return false;
}

static bool is_trusted_by_address(const struct roster *r, const char *node)
{
	return has_entry(r, ROSTER_BALANCER, node) && !has_entry(r, ROSTER_SIGNER, node);
}

void proxies_init(
	struct proxies *p, const struct member_servers_deps *deps, const struct roster *roster)
{
	p->deps = deps;
	p->roster = roster;
	proxies_update_keys(p);
}

/* --- former members --- */

void proxies_note_running(struct proxies *p, uint64_t id)
{
	struct proxies_lease *lease = p->leases;

	for (size_t i = 1; i < GOSSIP_MEMBERS_MAX && lease->id != id; i++)
		if (p->leases[i].id == id || p->leases[i].until.us < lease->until.us)
			lease = &p->leases[i];
	*lease = (struct proxies_lease){id, mono_add_ms(mono_now(), LEASE_MS)};
}

/* After a restart, this node may know a former member without its record, and so without
 * CLUSTER_FLAG_REMOVED. The voter item is stored, so it is known at once. */
static bool has_given_up_vote(const struct cluster *cl, uint64_t id)
{
	uint8_t key[8];
	struct wire_writer w = wire_write(key, sizeof(key));
	struct wire_reader r;

	wire_put_u64(&w, id);
	r = wire_read(cluster_item(cl, CLUSTER_ITEM_VOTER, span_of(key, sizeof(key))));
	return wire_u8(&r) == 1 && wire_u8(&r) == ELECT_GONE;
}

bool proxies_is_former(const struct proxies *p, const struct cluster_member *node)
{
	if (node->self || cluster_is_live(node) ||
		!(node->flags & CLUSTER_FLAG_REMOVED ||
			has_given_up_vote(p->deps->cluster, node->id)))
		return false;
	for (size_t i = 0; i < GOSSIP_MEMBERS_MAX; i++)
		if (p->leases[i].id == node->id)
			return mono_reached(mono_now(), p->leases[i].until);
	return true;
}

/* --- the roster --- */

struct collection {
	struct roster *next;
	const struct cluster_member *node;
};

static bool is_on_this_machine(const struct cluster_member *node)
{
	return node->self || addr_is_loopback(&node->addr);
}

static void collect_bind(void *arg, const struct addr *bind)
{
	const struct collection *c = arg;
	struct addr gossip = c->node->addr;

	gossip.port = bind->port;
	if (addr_is_any(bind))
		roster_add(c->next, ROSTER_PORT, c->node->name, "-", &gossip);
	else if (!addr_is_loopback(bind) || is_on_this_machine(c->node))
		roster_add(c->next, ROSTER_RECEIVER, c->node->name, "-", bind);
}

/* The record is that of control/security/bans/trusted.h. */
static void collect_addresses(
	const struct proxies *p, struct roster *next, const struct cluster_member *node)
{
	static const struct addr loopback[] = {
		{.family = AF_INET, .ip = {127, 0, 0, 1}}, {.family = AF_INET6, .ip = {[15] = 1}}};
	struct wire_reader r =
		wire_read(cluster_record(p->deps->cluster, node->id, CLUSTER_RECORD_ADDRESSES));
	bool is_known = wire_u8(&r) == 1;

	if (!is_known && has_entry(p->roster, ROSTER_ADDRESS, node->name)) {
		roster_copy(next, p->roster, ROSTER_ADDRESS, node->name, "-");
		return;
	}
	roster_add(next, ROSTER_ADDRESS, node->name, "-", &node->addr);
	for (size_t i = 0; i < 2 && is_on_this_machine(node); i++)
		roster_add(next, ROSTER_ADDRESS, node->name, "-", &loopback[i]);
	while (is_known && wire_left(&r) >= 16) {
		struct addr a = addr_from_ipv6(wire_bytes(&r, 16).p, 0);

		if (!addr_ip_eq(&a, &node->addr))
			roster_add(next, ROSTER_ADDRESS, node->name, "-", &a);
	}
}

void proxies_collect(
	const struct proxies *p, struct roster *next, const struct cluster_member *node)
{
	if (node->has_digest ? node->flags & CLUSTER_FLAG_SIGNS_PROXY
			     : !is_trusted_by_address(p->roster, node->name))
		roster_add(next, ROSTER_SIGNER, node->name, "-", &node->addr);
	collect_addresses(p, next, node);
	if (announcements_each_proxy_bind(
		    p->deps->announcements, node, collect_bind, &(struct collection){next, node}))
		return;
	roster_copy(next, p->roster, ROSTER_PORT, node->name, "-");
	roster_copy(next, p->roster, ROSTER_RECEIVER, node->name, "-");
}

/* --- the workers' table --- */

bool proxies_update_keys(struct proxies *p)
{
	uint8_t secrets[PROXIES_KEYS_MAX][CLUSTER_SECRET_BYTES];
	uint32_t ids[PROXIES_KEYS_MAX] = {0};
	size_t n = cluster_key_ids(p->deps->cluster, ids, PROXIES_KEYS_MAX);

	if (n == p->n_keys && memcmp(ids, p->key_ids, sizeof(ids)) == 0) {
		if (p->n_retired == 0 || !mono_reached(mono_now(), p->retired_until))
			return p->is_stale;
		p->n_retired = 0;
		return true;
	}
	memmove(p->keys + n, p->keys, p->n_keys * sizeof(*p->keys));
	p->n_retired = p->n_keys;
	p->retired_until = mono_add_ms(mono_now(), IN_FLIGHT_MS);
	p->n_keys = cluster_derive(p->deps->cluster, "proxy...", secrets, PROXIES_KEYS_MAX);
	for (size_t i = 0; i < n; i++)
		memcpy(p->keys[i].bytes, secrets[i], sizeof(p->keys[i].bytes));
	memcpy(p->key_ids, ids, sizeof(ids));
	sodium_memzero(secrets, sizeof(secrets));
	return true;
}

/* Expands a wildcard bind to its node's addresses. A balancer may also get any VIP. */
static void add_port(struct proxy_trust *t, const struct roster *r, const struct roster_entry *port)
{
	bool is_balancer = has_entry(r, ROSTER_BALANCER, port->node);

	for (size_t i = 0; i < r->n; i++) {
		struct addr a = r->all[i].addr;

		a.port = port->addr.port;
		if (is_of(&r->all[i], ROSTER_ADDRESS, port->node) ||
			(is_balancer && r->all[i].kind == ROSTER_VIP))
			proxy_trust_add_receiver(t, &a);
	}
}

void proxies_apply(struct proxies *p)
{
	const struct roster *r = p->roster;
	enum proxy_source of_vips = PROXY_SOURCE_BALANCER;
	const struct config_cluster *conf;
	struct proxy_trust *t;

	if (p->n_keys == 0)
		return;
	conf = &p->deps->process->config->cluster;
	t = proxy_trust_new(p->keys, p->n_keys + p->n_retired);
	if (!addr_ip_eq(&conf->advertise, &conf->bind))
		proxy_trust_set_translated(t, &conf->advertise);
	for (size_t i = 0; i < r->n; i++) {
		const struct roster_entry *e = &r->all[i];

		if (e->kind == ROSTER_ADDRESS) {
			proxy_trust_add_source(t, &e->addr, PROXY_SOURCE_MEMBER);
		} else if (e->kind == ROSTER_RECEIVER) {
			proxy_trust_add_receiver(t, &e->addr);
		} else if (e->kind == ROSTER_PORT) {
			add_port(t, r, e);
		} else if (e->kind == ROSTER_BALANCER && is_trusted_by_address(r, e->node)) {
			proxy_trust_add_source(t, &e->addr, PROXY_SOURCE_TRUSTED);
			of_vips = PROXY_SOURCE_TRUSTED;
		} else if (e->kind == ROSTER_BALANCER) {
			proxy_trust_add_source(t, &e->addr, PROXY_SOURCE_BALANCER);
		}
	}
	for (size_t i = 0; i < r->n; i++)
		if (r->all[i].kind == ROSTER_VIP)
			proxy_trust_add_source(t, &r->all[i].addr, of_vips);
	t = proxy_trust_finish(t);
	p->is_stale = !t;
	if (t)
		servers_set_proxy_trust(p->deps->servers, t);
}

/* --- this node as a sender --- */

static bool preserves_port(const struct config *c, const struct backend *b)
{
	for (size_t i = 0; i < c->n_listeners; i++)
		if (c->listeners[i].preserve_port &&
			config_uses_backend(&c->listeners[i], (int)b->index))
			return true;
	return false;
}

/* Version 1 has no room for a signature. A container's labels must not make the cluster trust this
 * node's address, so discovered backends do not count. */
static bool sends_v1_to_member(const struct proxies *p, const struct backend *b)
{
	const struct proxy_trust *t = servers_proxy_trust(p->deps->servers);
	const struct config_health *h = &b->conf->health;
	bool in_traffic = b->conf->proxy_protocol == PROXY_V1;
	bool in_checks = h->proxy_protocol == HEALTH_PROXY_BACKEND
				 ? in_traffic
				 : h->proxy_protocol == HEALTH_PROXY_V1;
	bool any_port;

	if (!(in_traffic || in_checks) || text_starts(b->conf->name, CONFIG_DISCOVERED_PREFIX))
		return false;
	any_port = preserves_port(p->deps->process->config, b);
	for (size_t i = 0; i < b->n_servers; i++) {
		const struct server *s = b->servers[i];
		struct addr traffic = s->addr, check = s->addr;

		traffic.port = any_port ? 0 : traffic.port;
		check.port = s->health_port ? s->health_port : h->port ? h->port : check.port;
		if ((in_traffic && proxy_trust_is_receiver(t, &traffic)) ||
			(in_checks && proxy_trust_is_receiver(t, &check)))
			return true;
	}
	return false;
}

bool proxies_announce(struct proxies *p)
{
	struct cluster *cl = p->deps->cluster;
	bool signed_before = cluster_member_at(cl, 0)->flags & CLUSTER_FLAG_SIGNS_PROXY;
	bool signs = true;

	for (size_t i = 0; signs && i < servers_backends(p->deps->servers); i++)
		signs = !sends_v1_to_member(p, servers_backend(p->deps->servers, i));
	if (!signs)
		p->unsigned_until = mono_add_ms(mono_now(), IN_FLIGHT_MS);
	signs = signs && mono_reached(mono_now(), p->unsigned_until);
	cluster_set_flag(cl, CLUSTER_FLAG_SIGNS_PROXY, signs);
	return signs != signed_before;
}

/* --- problems --- */

static bool accepts_cluster(const struct config *c)
{
	for (size_t i = 0; i < c->n_listeners; i++)
		if (c->listeners[i].accept_cluster)
			return true;
	return false;
}

PROBLEM_KIND(proxy_unsigned, PROBLEM_WARNING,
	"A balancer [does not sign PROXY headers](cluster.md#discovering-backend-nodes), "
	"so this node trusts the listed addresses. It raises an alert after an hour.",
	"Use PROXY v2 on the balancer.", .alert_after_s = ALERT_AFTER_S);

static void report_unsigned(
	const struct roster *r, const struct roster_entry *balancer, struct problems *list)
{
	char ip[ADDR_TEXT_MAX];
	struct textbuf vips = {0};

	for (size_t i = 0; i < r->n; i++)
		if (r->all[i].kind == ROSTER_VIP)
			textbuf_fmt(&vips, ", %s", addr_format_ip(&r->all[i].addr, ip));
	problems_add(list, &problem_proxy_unsigned, balancer->node,
		"does not sign PROXY headers, so any program at %s%.*s can name a client address: "
		"change its proxy_protocol from \"v1\" to \"v2\"",
		addr_format_ip(&balancer->addr, ip), (int)vips.len, vips.len > 0 ? vips.buf : "");
	textbuf_release(&vips);
}

void proxies_report_problems(const struct proxies *p, struct problems *list)
{
	const struct roster *r = p->roster;

	if (!accepts_cluster(p->deps->process->config))
		return;
	for (size_t i = 0; i < r->n; i++)
		if (r->all[i].kind == ROSTER_BALANCER && is_trusted_by_address(r, r->all[i].node))
			report_unsigned(r, &r->all[i], list);
}
