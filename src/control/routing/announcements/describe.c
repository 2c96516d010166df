/* Derives this node's announcement from its routes, certificates and servers. */
#include "config/access/listing.h"
#include "config/middleware/settings.h"
#include "config/routing/nodes.h"
#include "config/sites/fallback.h"
#include "control/backends/servers/servers.h"
#include "control/core/process.h"
#include "control/routing/announcements/internal.h"
#include "qsbr/qsbr.h"
#include "runtime/access/members.h"
#include "runtime/access/protected_routes.h"
#include "runtime/access/stand_in.h"
#include "runtime/forwarding/choice.h"
#include "runtime/forwarding/cover.h"
#include "runtime/forwarding/nodes.h"

#include <stdlib.h>

/* The state of the routes that a host's requests can take. */
struct assessment {
	const struct servers *servers;
	const struct config_listener *listener;
	const char *node, *pattern;
	const char *fault; /* of a server of a usable route; may be NULL */
	unsigned usable, unusable;
	bool has_waiting;			    /* an unusable route waits for a restart */
	bool has_elsewhere;			    /* a route's `nodes` leaves this node out */
	unsigned restrictions, in_some, not_in_all; /* of the main route, and of all routes */
	char target[160],
		reason[CHECK_CAUSE_MAX]; /* of the first unusable route, or else the last */
};

static void count(struct assessment *a, const char *target, const char *reason)
{
	if (a->unusable == 0) {
		snprintf(a->target, sizeof(a->target), "%s", target);
		snprintf(a->reason, sizeof(a->reason), "%s", reason ? reason : "");
	}
	++*(reason ? &a->unusable : &a->usable);
}

static void count_waiting(struct assessment *a, const char *target)
{
	a->has_waiting = true;
	count(a, target, "restarting");
}

/* Returns the backend of an absent container's route while its requests wait, or NULL. Such a route is
 * announced like that of a running container, so that it keeps its requests on all nodes. */
static const struct backend *awaited_by(const struct servers *servers, const struct config_route *r)
{
	const struct backend *b =
		r->awaited_backend > 0 ? servers_backend(servers, r->awaited_backend - 1) : NULL;

	return b && b->restart.state == RESTART_WAITING ? b : NULL;
}

static const char *why_unusable(const struct server *s, char buf[CHECK_CAUSE_MAX])
{
	if (s->admin != SERVER_READY)
		return s->admin == SERVER_DRAIN ? "drained" : "in maintenance";
	if (server_is_up(s))
		return "weight 0";
	return s->last_check.status == CHECK_INI || check_statuses[s->last_check.status].ok
		       ? "marked down"
		       : check_cause(&s->last_check, buf);
}

static void assess_backend(struct assessment *a, const struct config_route *r, int index)
{
	const struct backend *b = servers_backend(a->servers, (size_t)index);
	const struct server *s = b->n_servers > 0 ? b->servers[0] : NULL;
	char target[sizeof(a->target)], addr[ADDR_TEXT_MAX], cause[CHECK_CAUSE_MAX];

	if (b->conf->elsewhere || config_route_leaves_out(r, a->node)) {
		a->has_elsewhere = true;
		if (!a->target[0])
			snprintf(a->target, sizeof(a->target), "%s", b->conf->name);
		return;
	}
	if (b->restart.state == RESTART_WAITING)
		return count_waiting(a, b->conf->name);
	if (!s)
		return count(a, b->conf->name, "no servers");
	for (size_t i = 1; i < b->n_servers && !server_is_usable(s); i++)
		s = b->servers[i];
	snprintf(target, sizeof(target), "%s/%s %s%s", b->conf->name, s->name,
		addr_format(&s->addr, addr), b->n_servers > 1 ? " and others" : "");
	for (size_t i = 0; i < b->n_servers; i++)
		if (b->servers[i]->outlier.is_hung)
			a->fault = "a server is hung";
		else if (b->servers[i]->outlier.state != OUTLIER_IN_SERVICE && !a->fault)
			a->fault = "a server is ejected";
	if (forwarding_steps_aside(servers_snapshot(a->servers), a->listener, r, a->pattern))
		return count(a, target, "ejected");
	count(a, target, server_is_usable(s) ? NULL : why_unusable(s, cause));
}

static void note_restrictions(struct assessment *a, const struct config_route *r, bool is_main)
{
	struct access_set rules = access_of_host(a->listener, r, NULL);
	unsigned flags =
		(access_restricts(rules, ACCESS_LOGIN) == ACCESS_YES ? ANNOUNCED_AUTH : 0) |
		(access_has(rules, ANNOUNCED_RULE_ALLOW) ? ANNOUNCED_ALLOW : 0);

	a->restrictions |= is_main ? flags : 0;
	a->in_some |= flags;
	a->not_in_all |= ~flags;
}

/* Returns whether the route takes every remaining request. A local response for one path, such as
 * /health, says nothing about the host. Neither does an error page for the remaining paths. */
static bool assess_route(struct assessment *a, const struct config_route *r)
{
	bool takes_all = !r->match && !r->exact && !r->path[0];
	bool redirects = config_route_is_redirect(r) || config_route_redirects_by_regex(r);
	bool responds = redirects || !config_route_refuses(r);
	const struct backend *awaited = awaited_by(a->servers, r);

	if (awaited || (!r->closed && (config_route_has_backends(r) || (takes_all && responds))))
		note_restrictions(a, r, takes_all);
	if (awaited)
		count_waiting(a, awaited->conf->name);
	else if (r->closed)
		count(a, "a discovered route", r->closed);
	for (size_t i = 0; !r->closed && i < config_route_n_backends(r); i++)
		if (!r->split || r->split->shares[i].weight > 0)
			assess_backend(a, r, config_route_backend(r, i));
	if (!takes_all || r->closed || config_route_has_backends(r))
		return takes_all;
	if (responds)
		count(a, redirects ? "a redirect" : "a local response", NULL);
	else if (a->usable == 0 && !a->has_elsewhere)
		count(a, "a local response", "responds with an error");
	return true;
}

/* A pattern for many names counts as covered if a certificate has one of them. The placeholder that
 * ACME serves before its first order does not count. */
static bool has_certificate(const struct certs *certs, const char *pattern)
{
	const char *suffix = pattern + (pattern[0] == '*');
	size_t n = strlen(suffix);

	for (enum cert_kind kind = 0; certs_cover(certs, span_str(pattern)) && kind < CERT_KINDS;
		kind++) {
		const struct cert *c = certs_for(certs, span_str(pattern), kind);

		if (c && c->origin != CERT_PLACEHOLDER)
			return true;
	}
	for (size_t i = 0; (suffix != pattern || n == 0) && i < certs_count(certs); i++) {
		const struct cert *c = certs_at(certs, i);

		for (size_t k = 0; c->origin != CERT_PLACEHOLDER && k < c->n_names; k++)
			if (strlen(c->names[k]) > n &&
				strcmp(strchr(c->names[k], '\0') - n, suffix) == 0)
				return true;
	}
	return false;
}

struct description {
	const struct servers *servers;
	const struct config_listener *listener;
	const struct certs *certs;
	struct access_users users;
	struct wire_writer hosts, routes, parts;
	const struct announcements_deps *deps;
	bool has_parts;
	const struct protected_routes *claims;
	const struct public_ips *public_ips;
};

/* Tests whether the route is discovered, and must not take its host and path. */
static bool is_claimed(
	const struct description *d, const struct config_route *r, struct protecting_route *ret)
{
	const struct config_listener *l = d->listener;

	return r >= l->routes + l->n_routes - l->n_discovered &&
	       access_protects_route(l, r, qsbr_read(d->deps->snapshots), d->claims, ret);
}

/* Writes a pattern of this route, unless another route is first on that host. Requests that the
 * host's routes leave over go to less specific hosts, so their routes count too. */
static void put_host(struct description *d, const char *pattern, size_t route)
{
	const struct config_listener *l = d->listener;
	struct assessment a = {.servers = d->servers,
		.listener = l,
		.node = d->deps->process->config->node,
		.pattern = pattern};
	const struct mtls_policy *mtls =
		d->certs ? mtls_policy_for(certs_policies(d->certs), span_str(pattern)) : NULL;
	int at = hostmatch_find(l->match, span_str(pattern));

	if (l->hosts[at].routes[0] != route)
		return;
	for (bool done = false; !done && at != HOSTMATCH_NONE; at = l->hosts[at].next) {
		for (size_t i = 0; i < l->hosts[at].n_routes; i++) {
			const struct config_route *r = &l->routes[l->hosts[at].routes[i]];

			done |= !config_route_is_fallback(r) &&
				(!config_route_lacks_container(r) || awaited_by(d->servers, r)) &&
				!is_claimed(d, r, &(struct protecting_route){0}) &&
				assess_route(&a, r);
		}
		if (a.usable + a.unusable == 0 && !a.has_elsewhere)
			return;
	}
	if (a.has_elsewhere && !a.fault)
		a.fault = ANNOUNCEMENTS_ELSEWHERE;
	if (a.has_waiting && a.usable == 0)
		snprintf(a.reason, sizeof(a.reason), ANNOUNCEMENTS_RESTARTING);
	a.restrictions |= (a.in_some & ~a.not_in_all) | (a.in_some & a.not_in_all) << 2 |
			  (mtls && mtls->mode == CLIENT_AUTH_REQUIRED ? ANNOUNCED_CLIENT_CERT : 0);
	announcement_put_host(&d->hosts,
		&(struct announced_host){pattern,
			(!d->certs || has_certificate(d->certs, pattern) ? ANNOUNCED_CERTIFICATE
									 : 0) |
				(a.usable > 0 || a.has_waiting ? ANNOUNCED_SOME_USABLE : 0) |
				(a.unusable == 0 && !a.has_elsewhere ? ANNOUNCED_ALL_USABLE : 0) |
				a.restrictions,
			a.target, a.unusable == 0 && a.fault ? a.fault : a.reason});
}

static bool is_usable(const struct servers *servers, const struct config_route *r)
{
	for (size_t i = 0; !r->closed && i < config_route_n_backends(r); i++)
		if (!r->split || r->split->shares[i].weight > 0) {
			const struct backend *b =
				servers_backend(servers, (size_t)config_route_backend(r, i));

			for (size_t k = 0; b->restart.state != RESTART_WAITING && k < b->n_servers;
				k++)
				if (server_is_usable(b->servers[k]))
					return true;
		}
	return !r->closed && !config_route_has_backends(r) &&
	       (!config_route_refuses(r) || config_route_redirects_by_regex(r));
}

/* A prefix that the listener adds to all paths does not count. */
static bool rewrites_path(const struct config_listener *l, const struct config_route *r)
{
	const struct config_middleware *chain[CONFIG_CHAIN_MAX];
	size_t of_listener = config_middleware_chain(l, NULL, chain);

	for (size_t i = config_middleware_chain(l, r, chain); i-- > 0;) {
		struct config_rewrite rewrite = chain[i]->rewrite;

		if (i < of_listener)
			rewrite.add_prefix = NULL;
		if (config_rewrites_path(&rewrite))
			return config_route_has_backends(r) || config_route_lacks_container(r);
	}
	return false;
}

static bool has_no_retries(const struct servers *servers, const struct config_route *r)
{
	for (size_t i = 0; i < config_route_n_backends(r); i++)
		if (servers_backend(servers, (size_t)config_route_backend(r, i))->conf->retries ==
			0)
			return true;
	return false;
}

/* Returns NULL after a failed publish, when the snapshot is older than the routes. */
static const struct snapshot *current_snapshot(const struct description *d)
{
	const struct snapshot *v = servers_snapshot(d->servers);

	return v->config == d->deps->process->config ? v : NULL;
}

/* A route that yields to a member stays listed. Otherwise two nodes that add the same public path to
 * a protected container would keep yielding to each other. */
static void put_route(void *arg, struct announced_route *entry, const struct config_route *from)
{
	struct description *d = arg;
	struct protecting_route claim;
	bool yields = from && is_claimed(d, from, &claim);
	const struct snapshot *v = current_snapshot(d);
	uint8_t nodes[UINT8_MAX];

	if (from && config_route_is_fallback(from))
		return;
	if (from && !yields && is_usable(d->servers, from) &&
		!forwarding_steps_aside(
			servers_snapshot(d->servers), d->listener, from, entry->pattern))
		entry->flags |= ANNOUNCED_USABLE;
	entry->flags |= from && rewrites_path(d->listener, from) ? ANNOUNCED_REWRITES : 0;
	entry->flags |= from && has_no_retries(d->servers, from) ? ANNOUNCED_NO_RETRIES : 0;
	entry->flags |= from && v && forwarding_route_may_wait(v, v->generation, from)
				? ANNOUNCED_WAITS
				: 0;
	entry->flags |= yields ? ANNOUNCED_YIELDS : 0;
	entry->extra = forwarding_encode_nodes(from, nodes);
	if (v && config_route_spreads(from))
		entry->extra = forwarding_encode_copy(
			forwarding_own_copy(v, v->generation, from), entry->extra, nodes);
	if (!yields || claim.source->node)
		announcement_put_route(&d->routes, entry);
	entry->extra = span_of(NULL, 0);
}

static void put_awaited_route(
	void *arg, struct announced_route *entry, const struct config_route *from)
{
	struct description *d = arg;

	if (!awaited_by(d->servers, from))
		return;
	entry->flags |= ANNOUNCED_BACKEND;
	entry->rules = stand_in_without_refusal(entry->rules);
	put_route(d, entry, from);
}

static void put_routes(struct description *d)
{
	route_listing_run(&(struct route_listing){d->listener, d->certs, &d->users, put_route, d});
	route_listing_run_away(
		&(struct route_listing){d->listener, d->certs, &d->users, put_awaited_route, d});
	announcement_put_part(&d->parts, ANNOUNCED_PART_ROUTES,
		span_of(d->routes.start, wire_written(&d->routes)));
}

/* Stopped containers can pile up, and must leave room for the rest of the announcement. */
static void put_away_route(
	void *arg, struct announced_route *entry, const struct config_route *from)
{
	enum { AWAY_BYTES_MAX = 128 << 10 };
	struct description *d = arg;

	if (wire_written(&d->routes) < AWAY_BYTES_MAX && !awaited_by(d->servers, from) &&
		!is_claimed(d, from, &(struct protecting_route){0}))
		announcement_put_route(&d->routes, entry);
}

static void put_away_routes(struct description *d)
{
	if (d->routes.failed)
		return;
	d->routes = wire_write(d->routes.start, ANNOUNCED_PARTS_MAX);
	route_listing_run_away(
		&(struct route_listing){d->listener, d->certs, &d->users, put_away_route, d});
	if (wire_written(&d->routes) > 0)
		announcement_put_part(&d->parts, ANNOUNCED_PART_AWAY,
			span_of(d->routes.start, wire_written(&d->routes)));
}

void announcements_put_bind(struct wire_writer *w, const struct addr *a, uint16_t port)
{
	uint8_t ip[16];

	addr_to_ipv6(a, ip);
	wire_put_bytes(w, span_of(ip, sizeof(ip)));
	wire_put_u16(w, port);
}

/* NAT gives a listener on the cluster address the advertised address too. */
static void put_binds(struct description *d)
{
	const struct config_cluster *c = &d->deps->process->config->cluster;

	for (size_t i = 0; i < d->listener->n_binds; i++) {
		const struct addr *a = &d->listener->binds[i].addr;

		if (a->family == AF_UNIX)
			continue;
		if (addr_ip_eq(a, &c->bind) && !addr_ip_eq(a, &c->advertise))
			announcements_put_bind(&d->hosts, &c->advertise, a->port);
		announcements_put_bind(&d->hosts, a, a->port);
	}
}

/* Uses the buffer of d->hosts for the binds as well. */
static void put_listener(
	struct description *d, enum announcements_detail detail, struct wire_writer *w)
{
	bool with_hosts = detail >= ANNOUNCEMENTS_HOSTS;
	const struct config_listener *l = d->listener;
	struct announced_listener out = {.name = l->name,
		.flags = ANNOUNCED_MARKS_CHECKS | (l->tls ? ANNOUNCED_TLS : 0) |
			 (l->n_accept_proxy > 0 || l->accept_cluster ? ANNOUNCED_PROXY : 0) |
			 (with_hosts ? ANNOUNCED_HOSTS | ANNOUNCED_RESTRICTIONS : 0) |
			 (d->certs && certs_use_acme(d->certs) ? ANNOUNCED_ACME : 0)};

	put_binds(d);
	out.binds = span_of(d->hosts.start, wire_written(&d->hosts));
	for (size_t i = 0; with_hosts && i < l->n_routes; i++) {
		if (l->routes[i].n_names == 0)
			put_host(d, "", i);
		for (size_t k = 0; k < l->routes[i].n_names; k++)
			put_host(d, l->routes[i].names[k], i);
	}
	out.hosts = span_of(span_end(out.binds), wire_written(&d->hosts) - out.binds.n);
	if (detail == ANNOUNCEMENTS_ROUTES) {
		put_routes(d);
		put_away_routes(d);
	}
	if (d->has_parts)
		announcements_put_forwarding(
			d->deps, l, wire_write(d->routes.start, ANNOUNCED_PARTS_MAX), &d->parts);
	if (d->has_parts)
		announcements_put_public_binds(d->public_ips, l->outer ? l->outer : l,
			wire_write(d->routes.start, ANNOUNCED_PARTS_MAX), &d->parts);
	out.parts = span_of(d->parts.start, wire_written(&d->parts));
	w->failed |= d->hosts.failed || d->routes.failed || d->parts.failed;
	announcement_put_listener(w, &out);
}

void announcements_describe(
	const struct announcements *s, enum announcements_detail detail, struct wire_writer *w)
{
	const struct announcements_deps *deps = &s->deps;
	const struct config *c = deps->process->config;
	const struct public_ips public_ips = announcements_find_public_ips(&c->cluster);
	uint8_t *scratch = malloc(DOCUMENT_BLOB_MAX + 2 * ANNOUNCED_PARTS_MAX);

	w->failed |= !scratch;
	wire_put_u8(w, ANNOUNCEMENT_VERSION);
	for (size_t i = 0; !w->failed && i < c->n_listeners; i++)
		put_listener(&(struct description){.servers = deps->servers,
				     .deps = deps,
				     .claims = protected_by_members(s->protected),
				     .public_ips = &public_ips,
				     .has_parts = detail == ANNOUNCEMENTS_ROUTES,
				     .listener = &c->listeners[i],
				     .certs = deps->certs_of(deps->arg, i),
				     .users = access_current_users(qsbr_read(deps->snapshots)),
				     .routes = wire_write(scratch, ANNOUNCED_PARTS_MAX),
				     .parts = wire_write(
					     scratch + ANNOUNCED_PARTS_MAX, ANNOUNCED_PARTS_MAX),
				     .hosts = wire_write(
					     scratch + 2 * ANNOUNCED_PARTS_MAX, DOCUMENT_BLOB_MAX)},
			c->listeners[i].mode == MODE_HTTP ? detail : ANNOUNCEMENTS_LISTENERS, w);
	free(scratch);
}
