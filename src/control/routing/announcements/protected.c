#include "control/routing/announcements/protected.h"

#include "base/fnv.h"
#include "config/discovered/discovery.h"
#include "control/cluster/identity.h"
#include "control/core/problems/problems.h"
#include "control/core/process.h"
#include "control/core/timer.h"
#include "control/routing/announcements/absent_routes.h"
#include "control/routing/announcements/internal.h"
#include "control/routing/announcements/protected_file.h"
#include "runtime/access/protected_routes.h"
#include "runtime/snapshot.h"

#include <stdlib.h>

enum {
	SAVED_MS =
		10 * 60 * 1000, /* how long a saved member counts if the cluster does not know it */
	PROBLEMS_MAX = 20,
};

struct protected_hosts {
	struct announcements *announcements;
	struct protected_members members;
	struct event *expiry; /* of the saved members */
	struct arena *arena;
	const struct protected_routes *claims;
	uint64_t digest, saved_digest; /* of the other members' claims and addresses */
	bool is_stale;
};

/* --- tables --- */

static bool names_container(const struct announced_host *h)
{
	return text_starts(h->target, CONFIG_DISCOVERED_PREFIX);
}

/* Describes the access rules that a host's flags tell of. Their settings are unknown. */
static struct span rules_of_flags(const struct announced_host *h, uint8_t *buf, size_t size)
{
	static const uint8_t kinds[][2] = {{ANNOUNCED_AUTH, ANNOUNCED_RULE_AUTH},
		{ANNOUNCED_ALLOW, ANNOUNCED_RULE_ALLOW},
		{ANNOUNCED_CLIENT_CERT, ANNOUNCED_RULE_CLIENT_CERT}};
	struct wire_writer w = wire_write(buf, size);

	for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++)
		if (h->flags & kinds[i][0]) {
			wire_put_u8(&w, kinds[i][1]);
			wire_put_u64(&w, 0);
		}
	return span_of(buf, wire_written(&w));
}

/* Derives the table from the hosts if the listener's routes were too many for its announcement. */
static struct protected_source source_of(
	struct arena *a, const char *node, const struct announced_listener *l)
{
	const struct route_table *announced =
		route_table_new(a, announcement_part(l, ANNOUNCED_PART_ROUTES));
	struct route_table *t = announced ? NULL : route_table_empty(a);
	uint8_t buf[3 * ANNOUNCED_RULE_BYTES];
	struct announced_host h;

	for (struct wire_reader r = wire_read(l->hosts); t && announcement_next_host(&r, &h);)
		route_table_add(
			t, &(struct announced_route){.pattern = h.pattern,
				   .path = "",
				   .flags = ANNOUNCED_BACKEND |
					    (names_container(&h) ? ANNOUNCED_DISCOVERED : 0),
				   .rules = rules_of_flags(&h, buf, sizeof(buf))});
	return (struct protected_source){.node = arena_strdup(a, node),
		.listener = arena_strdup(a, l->name),
		.table = t ? t : announced,
		.has_tls = l->flags & ANNOUNCED_TLS,
		.has_kinds_only = !announced};
}

static uint64_t mix(uint64_t hash, struct span bytes)
{
	return fnv64(hash, bytes) + bytes.n;
}

/* The digest does not depend on the health of servers. */
static uint64_t digest_of(const struct protected_source *source)
{
	uint64_t hash = mix(mix(0, span_str(source->node)), span_str(source->listener));

	for (const struct announced_route *e = NULL; (e = route_table_next(source->table, e));) {
		uint8_t numbers[14];
		struct wire_writer w = wire_write(numbers, sizeof(numbers));

		wire_put_u16(&w, e->flags & (uint16_t) ~(ANNOUNCED_USABLE | ANNOUNCED_WAITS |
							 ANNOUNCED_YIELDS));
		wire_put_u32(&w, (uint32_t)e->priority);
		wire_put_u64(&w, e->condition);
		hash = mix(mix(hash, span_str(e->pattern)), span_str(e->path));
		hash = mix(mix(hash, e->rules), span_of(numbers, sizeof(numbers)));
	}
	return hash;
}

struct build {
	const struct protected_hosts *hosts;
	struct arena *arena;
	struct protected_routes *claims;
	uint64_t digest;
};

static void build(void *arg)
{
	struct build *b = arg;
	const struct protected_members *all = &b->hosts->members;
	struct announced_listener l;

	b->claims = protected_routes_new(b->arena);
	for (const struct protected_member *m = all->at; m < all->at + all->n; m++)
		for (struct wire_reader r = announcement_open(span_of(m->bytes, m->n_bytes));
			announcement_next_listener(&r, &l);) {
			struct protected_source source = source_of(b->arena, m->name, &l);

			protected_routes_add(b->claims, &source);
			b->digest += m->is_self ? 0
						: mix(digest_of(&source),
							  span_of(m->addresses, m->n_addresses));
		}
}

const struct protected_routes *protected_by_members(const struct protected_hosts *p)
{
	return p->claims;
}

static const struct config *config_of(const struct protected_hosts *p)
{
	return p->announcements->deps.process->config;
}

const struct protected_routes *protected_copy(const struct protected_hosts *p, struct arena *a)
{
	struct build b = {.hosts = p, .arena = a};

	if (config_of(p)->discovery.socket)
		build(&b);
	return b.claims;
}

/* --- updates --- */

static bool needs_claims(const struct config *c)
{
	return c->discovery.socket || config_has_listener(c, MODE_PASSTHROUGH);
}

/* A member that has restarted keeps its last announcement until the next one arrives. */
static void read_members(struct protected_hosts *p)
{
	struct cluster *cl = p->announcements->deps.cluster;
	struct protected_members *all = &p->members;

	for (size_t i = all->n; i-- > 0;) {
		if (cluster_find(cl, all->at[i].id)) {
			all->at[i].is_known = true;
		} else if (all->at[i].is_known || !evtimer_pending(p->expiry, NULL) ||
			   cluster_is_removed(cl, all->at[i].id)) {
			protected_members_remove(all, i);
			p->is_stale = true;
		}
	}
	for (size_t i = 0; i < cluster_members(cl); i++) {
		const struct cluster_member *m = cluster_member_at(cl, i);
		struct protected_member next = {.id = m->id, .is_known = true, .is_self = m->self};

		snprintf(next.name, sizeof(next.name), "%s", m->name);
		p->is_stale |=
			protected_members_set(all, &next, announcements_of(p->announcements, m));
		p->is_stale |= protected_members_set_addresses(
			all, m->id, &m->addr, cluster_record(cl, m->id, CLUSTER_RECORD_ADDRESSES));
	}
}

const struct protected_members *protected_last(const struct protected_hosts *p)
{
	return &p->members;
}

bool protected_forget(struct protected_hosts *p, const char *node)
{
	for (size_t i = 0; i < p->members.n; i++)
		if (strcmp(p->members.at[i].name, node) == 0) {
			protected_members_remove(&p->members, i);
			p->is_stale = true;
			return true;
		}
	return false;
}

static bool rebuild(struct protected_hosts *p)
{
	struct build b = {.hosts = p, .arena = arena_try_new()};

	if (!b.arena || !arena_try(b.arena, build, &b)) {
		arena_free(b.arena);
		return false;
	}
	arena_free(p->arena);
	p->arena = b.arena;
	p->claims = b.claims;
	p->digest = b.digest;
	p->is_stale = false;
	return true;
}

bool protected_update(struct protected_hosts *p)
{
	if (!cluster_enabled(p->announcements->deps.cluster))
		return false;
	read_members(p);
	/* Claims that exist only for their digest must be current too. */
	return (p->claims || needs_claims(config_of(p))) && p->is_stale && rebuild(p);
}

static bool is_balancer(const struct protected_member *m)
{
	struct wire_reader r = announcement_open(span_of(m->bytes, m->n_bytes));
	struct announced_listener l;

	while (announcement_next_listener(&r, &l))
		if (announcement_part(&l, ANNOUNCED_PART_PASSTHROUGH).n > 0)
			return true;
	return false;
}

/* Only a running balancer shows which nodes stand behind it. Without it, no route seems to be contested. */
static bool misses_balancer(const struct protected_hosts *p)
{
	const struct protected_members *all = &p->members;

	for (const struct protected_member *m = all->at; m < all->at + all->n; m++) {
		const struct cluster_member *now =
			cluster_find(p->announcements->deps.cluster, m->id);

		if (!m->is_self &&
			!(cluster_is_live(now) && announcements_of(p->announcements, now).n > 0) &&
			is_balancer(m))
			return true;
	}
	return false;
}

void protected_save(struct protected_hosts *p, bool is_contested)
{
	static const struct protected_members none;
	bool is_needed = is_contested || config_of(p)->discovery.socket ||
			 (p->saved_digest != 0 && misses_balancer(p));
	uint64_t digest;

	if (is_contested && !p->claims)
		rebuild(p);
	digest = is_needed ? p->digest : 0;
	if (digest != p->saved_digest &&
		protected_file_write(p->announcements->deps.store, is_needed ? &p->members : &none))
		p->saved_digest = digest;
}

static void on_expiry(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	announcements_refresh(((struct protected_hosts *)arg)->announcements);
}

struct protected_hosts *protected_new(struct announcements *s)
{
	struct protected_hosts *p = calloc(1, sizeof(*p));

	if (p)
		p->expiry = evtimer_new(s->deps.base, on_expiry, p);
	if (!p || !p->expiry) {
		free(p);
		return NULL;
	}
	p->announcements = s;
	if (cluster_enabled(s->deps.cluster))
		protected_file_read(config_of(p)->state_dir, &p->members);
	if (p->members.n > 0) {
		timer_add_ms(p->expiry, SAVED_MS);
		p->is_stale = !rebuild(p);
		p->saved_digest = p->digest;
	}
	return p;
}

void protected_free(struct protected_hosts *p)
{
	if (!p)
		return;
	while (p->members.n > 0)
		protected_members_remove(&p->members, p->members.n - 1);
	event_free(p->expiry);
	arena_free(p->arena);
	free(p);
}

/* --- other nodes' discovered routes --- */

static enum route_test fails(void *arg, const struct announced_route *entry)
{
	(void)arg;
	(void)entry;
	return ROUTE_TEST_FAILS;
}

static bool is_taken(const struct protected_hosts *p, const struct protected_source *from,
	const struct announced_host *h)
{
	struct protected_request request = {.query = {span_str(h->pattern), span_str("/"), fails},
		.node = from->node,
		.listener = from->listener,
		.has_tls = from->has_tls,
		.is_lenient = true};
	struct route_candidates found;
	struct protecting_route claim;

	route_table_find(from->table, &request.query, &found);
	if (found.n == 0 || !(found.all[0]->flags & ANNOUNCED_DISCOVERED))
		return false;
	request.rules = route_candidate_rules(&found, 0);
	return protected_routes_find(p->claims, &request, &claim);
}

struct span protected_filter(const struct protected_hosts *p, struct arena *a, const char *node,
	const struct announced_listener *l)
{
	struct protected_source from = {0};
	struct wire_reader r = wire_read(l->hosts);
	struct announced_host h;
	struct wire_writer w;

	while (p->claims && !from.table && announcement_next_host(&r, &h))
		if (names_container(&h) && protected_routes_cover(p->claims, span_str(h.pattern)))
			from = source_of(a, node, l);
	if (!from.table)
		return l->hosts;
	w = wire_write(arena_alloc(a, l->hosts.n), l->hosts.n);
	for (r = wire_read(l->hosts); announcement_next_host(&r, &h);)
		if (!is_taken(p, &from, &h))
			announcement_put_host(&w, &h);
	return span_of(w.start, wire_written(&w));
}

/* --- problems --- */

/* A priority, or a route for the same host and path, shows that the file should win. */
static bool is_intended(const struct protecting_route *claim, const struct config_route *r)
{
	const struct announced_route *e = claim->entry;

	return !claim->source->node && !(e->flags & ANNOUNCED_HOST_RULES) &&
	       (e->priority > 0 || (text_eq(e->pattern, r->names[0]) && text_eq(e->path, r->path)));
}

PROBLEM_KIND(route_protected, PROBLEM_WARNING,
	"A container's route is not served, because the file, another node or a stopped container "
	"[protects its "
	"host](docker.md#protected-hosts). A notice if a stopped container keeps requests from a "
	"wildcard route or one without a host.",
	"Give it the same protection, or another host. Start or remove a stopped container.",
	.alert_after_s = 120);

static void report(struct problems *list, const char *host, const struct protecting_route *claim)
{
	const struct announced_route *e = claim->entry;

	problems_add(list, &problem_route_protected, host,
		"a container's route is not served, because %s protects %s%s with %s on listener "
		"%s: "
		"give the container the same protection, or another host",
		claim->source->node ? claim->source->node : "the configuration file",
		e->pattern[0] ? e->pattern : "*", e->path, access_rule_name(claim->kind),
		claim->source->listener);
}

static bool is_among(const char *host, const char *const *all, size_t n)
{
	while (n-- > 0)
		if (strcmp(all[n], host) == 0)
			return true;
	return false;
}

struct barred_report {
	struct problems *list;
	const char **hosts; /* those that have been reported */
	size_t n;
	enum problem_severity severity; /* the one to report in this pass */
};

/* A wildcard or an error page container need not be meant for the host, so that is only a suspicion. */
static void report_barred(void *arg, const struct absent_route *b)
{
	struct barred_report *r = arg;
	struct problem p = problem_route_protected;
	const char *host = b->host[0] ? b->host : "*";

	if (!b->is_named || b->is_conditional)
		p.severity = PROBLEM_NOTICE;
	if (p.severity != r->severity || r->n == PROBLEMS_MAX || is_among(host, r->hosts, r->n))
		return;
	r->hosts[r->n++] = host;
	problems_add(r->list, &p, host,
		"%s%s is closed%s, because %s %s protects it but does not serve it, and the "
		"host's other route lacks that access rule: start or remove that container; a "
		"minute after its removal, the other route takes over without the rule; "
		"`show discovery` has the cause",
		host, b->path, b->is_conditional ? " for some requests" : "",
		b->node ? "a container on" : "container", b->node ? b->node : b->container);
}

void protected_report(
	const struct protected_hosts *p, const struct snapshot *v, struct problems *list)
{
	const struct config *c = v->config;
	const char *reported[PROBLEMS_MAX];
	struct barred_report barred;
	struct protecting_route claim;
	size_t n = 0;

	for (const struct config_listener *l = c->listeners; l < c->listeners + c->n_listeners; l++)
		for (size_t i = l->n_routes - l->n_discovered;
			l->mode == MODE_HTTP && i < l->n_routes && n < PROBLEMS_MAX; i++) {
			const struct config_route *r = &l->routes[i];

			if (r->n_names == 0 || config_route_lacks_container(r) ||
				!access_protects_route(l, r, v, p->claims, &claim) ||
				is_intended(&claim, r) || is_among(r->names[0], reported, n))
				continue;
			reported[n++] = r->names[0];
			report(list, r->names[0], &claim);
		}
	barred = (struct barred_report){list, reported, n, PROBLEM_WARNING};
	absent_routes_each(v, report_barred, &barred);
	barred.severity = PROBLEM_NOTICE;
	if (!list->for_alerts)
		absent_routes_each(v, report_barred, &barred);
}
