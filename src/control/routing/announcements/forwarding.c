/* Announces what other members need in order to forward requests, and builds the workers' table from
 * their announcements (doc/internals/protocol.md#forwarded-requests). */
#include "config/digest.h"
#include "config/discovered/discovery.h"
#include "config/middleware/type.h"
#include "config/routing/condition_wire.h"
#include "control/backends/servers/servers.h"
#include "control/core/problems/problems.h"
#include "control/core/process.h"
#include "control/routing/announcements/internal.h"
#include "control/routing/announcements/protected_file.h"
#include "runtime/forwarding/reach.h"

#include <sodium.h>
#include <stdlib.h>

enum { CONDITIONS_BYTES_MAX = 65536 }; /* per listener */

_Static_assert((int)FORWARDING_KEY_BYTES == (int)CLUSTER_SECRET_BYTES &&
		       (int)FORWARDING_KEY_BYTES == (int)CONFIG_TLS_KEY_BYTES,
	"one size of key");

static void derive(uint8_t *ret, size_t n, const uint8_t *from, const char *label)
{
	crypto_generichash(
		ret, n, (const uint8_t *)label, strlen(label), from, FORWARDING_KEY_BYTES);
}

/* Prefers cluster.tls_keys to the cluster key, which nodes that only balance also know. */
static void load_keys(const struct announcements_deps *deps, struct forwarding_keys *ret)
{
	const struct config_tls_keys *tls = &deps->process->config->cluster.tls_keys;
	uint8_t secrets[FORWARDING_KEYS_MAX][FORWARDING_KEY_BYTES],
		id[crypto_generichash_BYTES_MIN];

	ret->n = tls->path
			 ? 0
			 : cluster_derive(deps->cluster, "forward.", secrets, FORWARDING_KEYS_MAX);
	for (; tls->path && ret->n < tls->n && ret->n < FORWARDING_KEYS_MAX; ret->n++)
		memcpy(secrets[ret->n], tls->keys[ret->n].sharing, FORWARDING_KEY_BYTES);
	for (size_t i = 0; i < ret->n; i++) {
		struct wire_reader r = wire_read(span_of(id, sizeof(id)));

		derive(ret->all[i].secret, FORWARDING_KEY_BYTES, secrets[i], "forward key");
		derive(id, sizeof(id), secrets[i], "forward key id");
		ret->all[i].id = wire_u64(&r);
	}
	sodium_memzero(secrets, sizeof(secrets));
}

static bool forwards(const struct config *c)
{
	return c->cluster.name && c->cluster.forward && config_has_listener(c, MODE_HTTP);
}

/* --- announcing --- */

static void put_ip(struct wire_writer *w, const struct addr *a)
{
	uint8_t ip[16];

	addr_to_ipv6(a, ip);
	wire_put_bytes(w, span_of(ip, sizeof(ip)));
}

static void put_vips(
	struct wire_writer *w, const struct config *c, bool with_vips, bool with_anycast)
{
	size_t n_vips = with_vips ? c->cluster.n_vips : 0;
	size_t n_anycast = with_anycast ? c->anycast.n_addresses : 0;

	wire_put_u8(w, (uint8_t)(n_vips + n_anycast));
	for (size_t i = 0; i < n_vips; i++)
		put_ip(w, &c->cluster.vips[i].addr);
	for (size_t i = 0; i < n_anycast; i++)
		put_ip(w, &c->anycast.addresses[i]);
}

/* Writes the conditions that other nodes can evaluate, as many as fit. */
static void put_conditions(
	const struct config_listener *l, struct wire_writer scratch, struct wire_writer *parts)
{
	enum { HEAD_BYTES = 10 };
	uint8_t *start = scratch.start;
	size_t n = 0;

	for (size_t i = 0; i < l->n_routes && n + HEAD_BYTES < CONDITIONS_BYTES_MAX; i++) {
		const struct config_route *r = &l->routes[i];
		struct wire_writer head = wire_write(start + n, HEAD_BYTES);
		struct wire_writer tree =
			wire_write(start + n + HEAD_BYTES, CONDITIONS_BYTES_MAX - n - HEAD_BYTES);

		if (!r->match || r->has_private_match || r->private_path)
			continue;
		condition_encode(&tree, r->match);
		wire_put_u64(&head, r->match_digest);
		wire_put_u16(&head, (uint16_t)wire_written(&tree));
		n += tree.failed ? 0 : HEAD_BYTES + wire_written(&tree);
	}
	if (n > 0)
		announcement_put_part(parts, ANNOUNCED_PART_CONDITIONS, span_of(start, n));
}

/* Returns a digest of the address lists of a listener and its routes, or 0 if there are none. */
static uint64_t digest_of_lists(const struct config_listener *l)
{
	uint64_t sum = config_digest_networks(l->allow, l->n_allow) * 31 +
		       config_digest_networks(l->deny, l->n_deny);
	bool has_lists = l->n_allow + l->n_deny > 0;

	for (const struct config_route *r = l->routes;
		r < l->routes + l->n_routes - l->n_discovered; r++) {
		uint64_t names = 1;

		if (r->n_allow + r->n_deny == 0)
			continue;
		has_lists = true;
		for (size_t i = 0; i < r->n_names; i++)
			names += config_hash("sni", r->names[i]) << 1;
		sum += names * (config_digest_networks(r->allow, r->n_allow) * 31 +
				       config_digest_networks(r->deny, r->n_deny));
	}
	return has_lists ? sum | 1 : 0;
}

static void put_outer(struct wire_writer *w, const struct config_listener *outer)
{
	wire_put_u64(w, digest_of_lists(outer));
	wire_put_u16(w, (uint16_t)outer->n_binds);
	for (size_t i = 0; i < outer->n_binds; i++) {
		put_ip(w, &outer->binds[i].addr);
		wire_put_u16(w, outer->binds[i].addr.port);
	}
}

static void put_forwarding(const struct announcements_deps *deps, const struct config_listener *l,
	struct wire_writer *w)
{
	struct forwarding_keys keys;

	load_keys(deps, &keys);
	wire_put_u16(w, deps->process->config->cluster.advertise.port);
	wire_put_u8(w, (uint8_t)keys.n);
	for (size_t i = 0; i < keys.n; i++)
		wire_put_u64(w, keys.all[i].id);
	put_vips(w, deps->process->config, true, true);
	wire_put_u8(w, 1); /* reserved */
	put_vips(w, deps->process->config, deps->are_vips_barred(deps->arg),
		deps->is_anycast_barred(deps->arg));
	if (l->outer)
		put_outer(w, l->outer);
	sodium_memzero(&keys, sizeof(keys));
}

static unsigned spreads(enum balance_algo algo)
{
	return algo == BALANCE_SOURCE || algo == BALANCE_FIRST ? 0 : PASSTHROUGH_SPREADS;
}

static uint8_t route_flags(const struct config *c, const struct config_route *r)
{
	unsigned flags = r->n_allow + r->n_deny > 0 ? PASSTHROUGH_RESTRICTED : 0;

	if (!r->closed && r->backend >= 0)
		flags |= spreads(
			r->balance.is_set ? r->balance.algo : c->backends[r->backend].balance);
	return (uint8_t)flags;
}

static void put_pool(struct wire_writer *w, const struct backend *b)
{
	static const struct addr unspecified = {.family = AF_INET};

	wire_put_u16(w, (uint16_t)b->index);
	wire_put_u8(w, (b->conf->proxy_protocol != PROXY_OFF ? PASSTHROUGH_SENDS_PROXY : 0) |
			       spreads(b->conf->balance));
	wire_put_u16(w, (uint16_t)b->n_servers);
	for (size_t i = 0; i < b->n_servers; i++) {
		const struct server *s = b->servers[i];
		uint8_t down = server_is_up(s) ? 0 : PASSTHROUGH_DOWN;

		put_ip(w, s->addr.family == AF_UNIX ? &unspecified : &s->addr);
		wire_put_u16(w, s->addr.family == AF_UNIX ? 0 : s->addr.port);
		if (s->admin == SERVER_READY && s->weight > 0)
			wire_put_u8(w, PASSTHROUGH_READY | down);
		else
			wire_put_u8(w, s->admin == SERVER_MAINT ? 0 : PASSTHROUGH_DRAINED | down);
	}
}

static void put_pools(const struct announcements_deps *deps, const struct config_listener *l,
	struct wire_writer *w)
{
	size_t n = servers_backends(deps->servers), n_used = 0;
	bool *room = calloc(n + 1, sizeof(*room)), *is_used;

	w->failed |= !room;
	if (!room)
		return;
	is_used = room + 1; /* index -1: no backend */
	is_used[l->default_backend] = is_used[l->non_tls_backend] = true;
	for (size_t i = 0; i < l->n_routes; i++)
		is_used[l->routes[i].backend] = true;
	for (size_t i = 0; i < n; i++)
		n_used += is_used[i];
	wire_put_u16(w, (uint16_t)n_used);
	for (size_t i = 0; i < n; i++)
		if (is_used[i])
			put_pool(w, servers_backend(deps->servers, i));
	free(room);
}

static bool is_opaque(const struct config_listener *l)
{
	for (const struct config_alpn_routes *a = l->by_alpn; a; a = a->next)
		if (text_eq(a->protocol, "h2") || text_eq(a->protocol, "h3") ||
			strncmp(a->protocol, "http/", 5) == 0)
			return true;
	return l->tls || l->preserve_port;
}

static void put_passthrough(const struct announcements_deps *deps, const struct config_listener *l,
	struct wire_writer *w)
{
	wire_put_u8(w, is_opaque(l) ? PASSTHROUGH_OPAQUE : 0);
	put_vips(w, deps->process->config, true, true);
	wire_put_u16(w, (uint16_t)l->default_backend);
	wire_put_u16(w, (uint16_t)(l->mode == MODE_TCP ? l->default_backend : l->non_tls_backend));
	put_pools(deps, l, w);
	for (size_t i = 0; i < l->n_routes; i++) {
		const struct config_route *r = &l->routes[i];

		for (size_t k = 0; r->n_alpn == 0 && (k < r->n_names || k == 0); k++) {
			announcement_put_string(w, r->n_names > 0 ? r->names[k] : "");
			wire_put_u16(w, (uint16_t)i);
			wire_put_u16(w, (uint16_t)(r->closed ? -1 : r->backend));
			wire_put_u8(w, route_flags(deps->process->config, r));
		}
	}
}

void announcements_put_forwarding(const struct announcements_deps *deps,
	const struct config_listener *l, struct wire_writer scratch, struct wire_writer *parts)
{
	const struct config *c = deps->process->config;
	bool is_http = l->mode == MODE_HTTP;

	if (!c->cluster.name || (is_http && !c->cluster.forward))
		return;
	if (is_http)
		put_forwarding(deps, l, &scratch);
	else
		put_passthrough(deps, l, &scratch);
	parts->failed |= scratch.failed;
	announcement_put_part(parts,
		is_http ? ANNOUNCED_PART_FORWARDING : ANNOUNCED_PART_PASSTHROUGH,
		span_of(scratch.start, wire_written(&scratch)));
	if (is_http)
		put_conditions(l, scratch, parts);
}

/* --- the table --- */

static bool is_listed(const struct forwarding_member *all, size_t n, uint64_t id)
{
	for (size_t i = 0; i < n; i++)
		if (all[i].id == id)
			return true;
	return false;
}

/* A member's hosts stay known for as long as it is a member, so that they get 503 and not 404. */
const struct forwarding *announcements_build_forwarding(
	const struct announcements *s, struct arena *a, struct forwarding_member *all, size_t n)
{
	const struct protected_members *last = protected_last(s->protected);
	struct cluster *cl = s->deps.cluster;
	const struct forwarding *f;
	struct forwarding_keys keys;

	if (!forwards(s->deps.process->config))
		return NULL;
	for (size_t i = 0; i < cluster_members(cl) && n < FORWARDING_NODES_MAX; i++) {
		const struct cluster_member *m = cluster_member_at(cl, i);

		if (!is_listed(all, n, m->id))
			all[n++] = announcements_forwarding_member(s, m,
				cluster_record(cl, m->id, CLUSTER_RECORD_ADDRESSES),
				announcements_of(s, m));
	}
	/* Members that have been down since before this node's start. Their addresses show which of a
	 * balancer's servers they are. */
	for (size_t i = 0; i < last->n && n < FORWARDING_NODES_MAX; i++)
		if (!is_listed(all, n, last->at[i].id))
			all[n++] = (struct forwarding_member){.id = last->at[i].id,
				.name = last->at[i].name,
				.addr = protected_member_addr(&last->at[i]),
				.is_dead = true,
				.addresses = protected_member_record(&last->at[i]),
				.announcement = span_of(last->at[i].bytes, last->at[i].n_bytes)};
	load_keys(&s->deps, &keys);
	f = forwarding_new(a, all, n, &keys, s->deps.process->generation);
	sodium_memzero(&keys, sizeof(keys));
	return f;
}

struct forwarding_member announcements_forwarding_member(const struct announcements *s,
	const struct cluster_member *m, struct span addresses, struct span announcement)
{
	const struct cluster_member *known = cluster_find(s->deps.cluster, m->id);
	const struct protected_members *last = protected_last(s->protected);
	bool is_outdated = announcement.n == 0;

	/* A restart withdraws the announcement. Less specific routes must not stand in meanwhile. */
	for (size_t i = 0; is_outdated && i < last->n; i++)
		if (last->at[i].id == m->id) {
			announcement = span_of(last->at[i].bytes, last->at[i].n_bytes);
			addresses =
				addresses.n > 0 ? addresses : protected_member_record(&last->at[i]);
		}
	/* A node that has run `leave` does not return, so its routes must not hold any request. */
	if (known && !known->self && !cluster_is_live(known) && known->flags & CLUSTER_FLAG_REMOVED)
		announcement = span_str("");
	return (struct forwarding_member){.id = m->id,
		.name = known ? known->name : "?",
		.addr = m->addr,
		.is_self = m->self,
		.is_live = cluster_is_live(m),
		.is_dead = m->state == CLUSTER_DEAD,
		.is_outdated = is_outdated,
		.addresses = addresses,
		.announcement = announcement};
}

/* --- problems --- */

static bool is_partner(const struct forwarding *f, const struct forwarding_node *node)
{
	const struct forwarding_listener *all = f->listeners, *end = all + f->n_listeners;

	for (const struct forwarding_listener *own = all; own < end; own++)
		for (const struct forwarding_listener *l = all; own->node->is_self && l < end; l++)
			if (l->node == node && forwarding_are_siblings(f, own, l))
				return true;
	return false;
}

/* Tests for a sticky backend with a server that only this node can reach. */
static bool has_local_sessions(const struct backend *b)
{
	for (size_t i = 0; b->conf->sticky.cookie && i < b->n_servers; i++)
		if (b->servers[i]->addr.family == AF_UNIX ||
			addr_is_loopback(&b->servers[i]->addr) ||
			text_starts(b->conf->name, CONFIG_DISCOVERED_PREFIX))
			return true;
	return false;
}

/* Returns such a backend of a host's routes, or NULL. */
static const struct backend *find_local_sessions(
	const struct servers *servers, const struct config_listener *l, const char *pattern)
{
	int at = hostmatch_find(l->match, span_str(pattern + (pattern[0] == '*')));

	for (size_t i = 0; at != HOSTMATCH_NONE && i < l->hosts[at].n_routes; i++) {
		const struct config_route *r = &l->routes[l->hosts[at].routes[i]];

		for (size_t k = 0; !r->closed && k < config_route_n_backends(r); k++) {
			const struct backend *b =
				servers_backend(servers, (size_t)config_route_backend(r, k));

			if (has_local_sessions(b))
				return b;
		}
	}
	return NULL;
}

/* Returns such a backend for a host that the member's listener has too. The clients of a VIP all reach
 * one node, so they need no forwarding. */
static const struct backend *find_shared_host(
	const struct announcements_deps *deps, const struct announced_listener *theirs)
{
	const struct config *c = deps->process->config;
	const struct backend *b = NULL;
	struct announced_host h;

	for (size_t i = 0; i < c->n_listeners; i++) {
		const struct config_listener *l = &c->listeners[i];

		if (l->mode != MODE_HTTP || !l->tls != !(theirs->flags & ANNOUNCED_TLS) ||
			(c->cluster.n_vips > 0 && l->n_accept_proxy == 0 && !l->accept_cluster))
			continue;
		for (struct wire_reader r = wire_read(theirs->hosts);
			!b && announcement_next_host(&r, &h);)
			b = find_local_sessions(deps->servers, l, h.pattern);
	}
	return b;
}

PROBLEM_KIND(sticky_not_forwarded, PROBLEM_NOTICE,
	"A member shares a host with a [sticky backend](backends.md#sticky-sessions) of this node, "
	"but one of the two nodes does not forward requests.",
	"Turn on `cluster.forward` on both.");
PROBLEM_KIND(forward_keys_differ, PROBLEM_WARNING,
	"A member has other `cluster.tls_keys`, so no request is "
	"[forwarded](cluster-routing.md#forwarding-between-nodes) between the two nodes.",
	"Give both the same keys.", .alert_after_s = 120);
PROBLEM_KIND(route_not_forwarded, PROBLEM_WARNING,
	"A member's route for a part of this node's host has "
	"[`forward = false`](cluster-routing.md#keeping-a-site-on-its-node), so its requests get "
	"503 here.",
	"Give the route a host of its own, or remove the key, which opens it to all clients of "
	"this node.");

static void report_sticky(
	const struct announcements *s, const struct cluster_member *m, struct problems *list)
{
	bool is_on = s->deps.process->config->cluster.forward;
	struct wire_reader r = announcement_open(announcements_of(s, m));
	const struct backend *b = NULL;
	struct announced_listener l;

	while (!b && announcement_next_listener(&r, &l))
		if (!is_on || announcement_part(&l, ANNOUNCED_PART_FORWARDING).n == 0)
			b = find_shared_host(&s->deps, &l);
	if (b)
		problems_add(list, &problem_sticky_not_forwarded, m->name,
			"also serves a host of the sticky backend %s, and a client that changes "
			"nodes "
			"loses its server: %s",
			b->conf->name,
			is_on ? "turn on cluster.forward on that node"
			      : "turn on cluster.forward on this node");
}

void announcements_report_forwarding(
	const struct announcements *s, const struct snapshot *v, struct problems *list)
{
	const struct forwarding *f = forwarding_of(v);

	for (size_t i = 0; cluster_enabled(s->deps.cluster) && i < cluster_members(s->deps.cluster);
		i++) {
		const struct cluster_member *m = cluster_member_at(s->deps.cluster, i);

		if (!list->for_alerts && !m->self && cluster_is_live(m))
			report_sticky(s, m, list);
	}
	for (size_t i = 0; f && i < f->n_overlays; i++) {
		const struct forwarding_overlay *o = &f->overlays[i];

		if (o->withheld)
			problems_add(list, &problem_route_not_forwarded,
				o->withheld->pattern[0] ? o->withheld->pattern : "*",
				"a more specific route on %s has forward = false, so its requests "
				"get 503 on this node: give that route a host of its own, or "
				"remove the key, which opens it to all clients of this node",
				o->withheld_by->name);
	}
	for (size_t i = 0; f && i < f->n_nodes; i++) {
		const struct forwarding_node *n = &f->nodes[i];

		if (n->forwards && n->is_live && !n->is_self && !n->key && is_partner(f, n))
			problems_add(list, &problem_forward_keys_differ, n->name,
				"has other keys than this node, so no request is forwarded between "
				"them: give both the same cluster.tls_keys");
	}
}
