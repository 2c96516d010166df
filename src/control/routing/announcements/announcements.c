#include "control/backends/servers/servers.h"
#include "control/core/problems/problems.h"
#include "control/core/process.h"
#include "control/core/timer.h"
#include "control/routing/announcements/internal.h"
#include "log/log.h"
#include "qsbr/qsbr.h"
#include "textbuf/textbuf.h"

#include <stdlib.h>

enum {
	/* The pause after an update grows with its size, so that transfers finish and the control
	 * thread stays responsive. */
	PAUSE_MS = 10,
	SENT_BYTES_PER_MS = 500,
	READ_BYTES_PER_MS = 20000,
	EXPIRY_S = 60, /* how long routing trusts the announcement of a member that is not live */
};

struct span announcements_of(const struct announcements *s, const struct cluster_member *m)
{
	return m->self ? span_of(s->own, s->own_bytes) : document_page(s->document, m->id, 0);
}

/* Reads the next bind address that this node can reach. Another member's loopback counts only if
 * it gossips on loopback, and so runs on this machine. */
static bool next_bind(struct wire_reader *r, const struct cluster_member *m, struct addr *ret)
{
	while (wire_left(r) >= ANNOUNCED_BIND_BYTES) {
		*ret = addr_from_ipv6(wire_bytes(r, 16).p, 0);
		ret->port = wire_u16(r);
		if (m->self || !addr_is_loopback(ret) || addr_is_loopback(&m->addr))
			return true;
	}
	return false;
}

enum announcements_lookup announcements_find_listener(const struct announcements *s,
	const struct cluster_member *m, const char *name, struct announcements_endpoint *ret)
{
	struct wire_reader r = announcement_open(announcements_of(s, m));
	enum announcements_lookup found = ANNOUNCEMENTS_ABSENT;
	struct announced_listener l;
	/* Few NAT routers let a node reach itself by its advertised address. */
	struct addr a, gossip = m->self ? s->deps.process->config->cluster.bind : m->addr;

	while (announcement_next_listener(&r, &l))
		for (struct wire_reader binds = wire_read(l.binds);
			strcmp(l.name, name) == 0 && next_bind(&binds, m, &a);) {
			bool is_best = addr_is_any(&a) || addr_ip_eq(&a, &gossip);

			gossip.port = a.port;
			if (is_best || found == ANNOUNCEMENTS_ABSENT)
				*ret = (struct announcements_endpoint){is_best ? gossip : a,
					l.flags & ANNOUNCED_TLS, l.flags & ANNOUNCED_PROXY};
			found = ANNOUNCEMENTS_FOUND;
			if (is_best)
				return found;
		}
	return r.failed ? ANNOUNCEMENTS_UNKNOWN : found;
}

/* --- the workers' directory --- */

/* The directory is built from a list of these (doc/internals/protocol.md#services). */
struct source {
	struct cluster_member member;
	struct span addresses, announcement;
	struct source *next;
};

static bool has_expired(const struct cluster_member *m)
{
	return !cluster_is_live(m) && log_wall_us() - m->since_wall_us >= EXPIRY_S * 1000000;
}

void announcements_save(const struct announcements *s, struct textbuf *out)
{
	for (size_t i = 0; i < cluster_members(s->deps.cluster); i++) {
		const struct cluster_member *m = cluster_member_at(s->deps.cluster, i);
		struct span addrs =
			cluster_record(s->deps.cluster, m->id, CLUSTER_RECORD_ADDRESSES);
		uint8_t head[32 + CLUSTER_VALUE_MAX];
		struct wire_writer w = wire_write(head + 16, sizeof(head) - 16);

		if (has_expired(m))
			continue;
		addr_to_ipv6(&m->addr, head);
		wire_put_u64(&w, m->id);
		wire_put_u8(&w, (uint8_t)m->state);
		wire_put_u16(&w, (uint16_t)addrs.n);
		wire_put_bytes(&w, addrs);
		wire_put_u32(&w, (uint32_t)announcements_of(s, m).n);
		textbuf_span(out, span_of(head, 16 + wire_written(&w)));
		textbuf_span(out, announcements_of(s, m));
	}
}

static bool next_saved(const struct announcements *s, struct wire_reader *r, struct source *ret)
{
	if (r->failed || wire_left(r) < 16)
		return false;
	ret->member.addr = addr_from_ipv6(wire_bytes(r, 16).p, 0);
	ret->member.id = wire_u64(r);
	ret->member.self = ret->member.id == cluster_self(s->deps.cluster);
	ret->member.state = wire_u8(r);
	ret->addresses = wire_bytes(r, wire_u16(r));
	ret->announcement = wire_bytes(r, wire_u32(r));
	return !r->failed;
}

struct build {
	struct announcements *announcements;
	const struct span *saved; /* by announcements_save(); NULL: use the current members */
	struct source *sources;
	size_t n_hosts;			   /* of the distinct announcements */
	size_t n_bytes;			   /* of all announcements */
	struct span hosts[DIRECTORY_TAGS]; /* by tag */
	struct arena *arena;
	struct snapshot_directory *result;
	bool will_expire; /* it includes a member that is not live */
};

/* Appends a source, unless its announcement is invalid. */
static void add_source(struct build *b, const struct source *from)
{
	struct source **last = &b->sources;
	bool is_known = false;
	long n_hosts;

	for (; *last; last = &(*last)->next)
		is_known = is_known || span_eq((*last)->announcement, from->announcement);
	n_hosts = is_known ? 0 : announcement_count_hosts(from->announcement);
	b->n_bytes += from->announcement.n;
	if (n_hosts < 0)
		return;
	b->n_hosts += (size_t)n_hosts;
	b->will_expire |= !cluster_is_live(&from->member);
	*last = arena_alloc(b->arena, sizeof(*from));
	**last = *from;
}

static void add_saved_sources(struct build *b)
{
	struct source from = {0};

	for (struct wire_reader r = wire_read(*b->saved); next_saved(b->announcements, &r, &from);)
		add_source(b, &from);
}

static void add_current_sources(struct build *b)
{
	struct cluster *cl = b->announcements->deps.cluster;

	for (size_t i = 0; i < cluster_members(cl); i++) {
		const struct cluster_member *m = cluster_member_at(cl, i);
		struct source from = {.member = *m,
			.addresses = cluster_record(cl, m->id, CLUSTER_RECORD_ADDRESSES),
			.announcement = announcements_of(b->announcements, m)};

		from.member.addr.scope = from.member.addr.port = 0; /* as in a saved source */
		if (!has_expired(m))
			add_source(b, &from);
	}
}

/* Returns the listener's tag, or 0. Nodes often announce equal hosts, which are indexed only once. */
static unsigned add_hosts(struct build *b, const struct announced_listener *l)
{
	unsigned tag;

	for (tag = 1; l->hosts.n > 0 && tag < DIRECTORY_TAGS; tag++)
		if (span_eq(b->hosts[tag], l->hosts))
			return directory_add_equal(b->result->hosts, l, tag);
	tag = directory_add(b->result->hosts, l);
	b->hosts[tag] = l->hosts;
	return tag;
}

static void add_address(struct snapshot_directory *d, struct addr a, uint16_t port, unsigned tag)
{
	a.port = port;
	if (d->n_addrs < SNAPSHOT_DIRECTORY_ADDRS)
		d->addrs[d->n_addrs++] = (struct snapshot_tagged_addr){a, (uint8_t)tag};
}

/* Expands a wildcard bind to the member's addresses (control/security/bans/trusted.h). */
static void add_wildcard(struct build *b, const struct source *from, uint16_t port, unsigned tag)
{
	struct wire_reader r = wire_read(from->addresses);

	add_address(b->result, from->member.addr, port, tag);
	if (from->member.self)
		add_address(b->result, (struct addr){.family = AF_INET, .ip = {127, 0, 0, 1}}, port,
			tag);
	for (bool is_known = wire_u8(&r) == 1; is_known && wire_left(&r) >= 16;)
		add_address(b->result, addr_from_ipv6(wire_bytes(&r, 16).p, 0), port, tag);
}

static void add_member(struct build *b, const struct source *from)
{
	const struct cluster_member *m =
		cluster_find(b->announcements->deps.cluster, from->member.id);
	struct wire_reader r = announcement_open(from->announcement);
	struct announced_listener l;
	struct addr a;

	while (announcement_next_listener(&r, &l)) {
		unsigned tag = 0;

		if (announcements_terminates(&l)) {
			l.hosts = protected_filter(
				b->announcements->protected, b->arena, m ? m->name : "?", &l);
			tag = add_hosts(b, &l);
		}
		b->announcements->lacks_tags |= announcements_terminates(&l) && tag == 0;
		b->result->nodes[tag] = m ? arena_strdup(b->arena, m->name) : "?";
		if (tag && from->member.self)
			b->result->own[tag] = arena_strdup(b->arena, l.name);
		for (struct wire_reader binds = wire_read(l.binds);
			tag && next_bind(&binds, &from->member, &a);)
			if (addr_is_any(&a))
				add_wildcard(b, from, a.port, tag);
			else
				add_address(b->result, a, a.port, tag);
	}
}

static const struct forwarding *build_forwarding(const struct build *b, const struct source *from)
{
	struct forwarding_member all[FORWARDING_NODES_MAX];
	size_t n = 0;

	for (; from && n < FORWARDING_NODES_MAX; from = from->next)
		all[n++] = announcements_forwarding_member(
			b->announcements, &from->member, from->addresses, from->announcement);
	return announcements_build_forwarding(b->announcements, b->arena, all, n);
}

static void build(void *arg)
{
	struct build *b = arg;

	if (b->saved)
		add_saved_sources(b);
	else
		add_current_sources(b);
	b->result = arena_alloc(b->arena, sizeof(*b->result));
	b->result->users = 1;
	b->result->arena = b->arena;
	b->result->hosts = directory_new(b->arena, b->n_hosts);
	b->announcements->lacks_tags = false;
	for (const struct source *each = b->sources; each; each = each->next)
		add_member(b, each);
	directory_finish(b->result->hosts, mono_now().us);
	b->result->forwarding = build_forwarding(b, b->sources);
	b->result->claims = protected_copy(b->announcements->protected, b->arena);
}

/* Returns the pause in milliseconds. Leaves the directory stale if it must be built again later. */
static uint64_t publish_directory(struct announcements *s, const struct span *saved)
{
	struct build b = {.announcements = s, .saved = saved, .arena = arena_try_new()};

	if (!b.arena || !arena_try(b.arena, build, &b)) {
		arena_free(b.arena);
		return 0;
	}
	s->is_stale = b.will_expire;
	s->generation = s->deps.process->generation->number;
	servers_set_directory(s->deps.servers, b.result);
	return b.n_bytes / READ_BYTES_PER_MS;
}

void announcements_restore(struct announcements *s, struct span saved)
{
	struct source from;

	for (struct wire_reader r = wire_read(saved); next_saved(s, &r, &from);)
		if (!from.member.self && announcement_count_hosts(from.announcement) >= 0)
			document_restore(s->document, from.member.id, from.announcement);
	protected_update(s->protected);
	publish_directory(s, &saved);
}

/* --- updates --- */

/* Publishes this node's announcement if it has changed. Returns the pause in milliseconds. */
static uint64_t announce(struct announcements *s)
{
	uint8_t *bytes = malloc(DOCUMENT_BLOB_MAX);
	struct wire_writer w;
	struct span next;

	if (!bytes)
		return 0;
	for (s->detail = ANNOUNCEMENTS_ROUTES;; s->detail--) {
		w = wire_write(bytes, DOCUMENT_BLOB_MAX);
		announcements_describe(s, s->detail, &w);
		if (!w.failed || s->detail == ANNOUNCEMENTS_LISTENERS)
			break;
	}
	next = span_of(bytes, wire_written(&w));
	if (w.failed || span_eq(next, span_of(s->own, s->own_bytes)) ||
		(cluster_enabled(s->deps.cluster) && !document_publish(s->document, 0, next))) {
		free(bytes);
		return (s->detail < ANNOUNCEMENTS_ROUTES ? DOCUMENT_BLOB_MAX : next.n) /
		       READ_BYTES_PER_MS;
	}
	free(s->own);
	s->own = bytes;
	s->own_bytes = next.n;
	s->has_changed = true;
	return next.n / SENT_BYTES_PER_MS;
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct announcements *s = arg;
	const struct forwarding *f;
	bool has_new_claims, has_changed;
	uint64_t pause_ms;

	(void)fd;
	(void)what;
	/* The announcement reads ejections from the snapshot, and the end of this function cancels the
	 * update that a later flush asks for. */
	servers_flush(s->deps.servers);
	has_new_claims = protected_update(s->protected); /* the announcement depends on them */
	pause_ms = PAUSE_MS + announce(s);
	has_changed = s->has_changed;
	s->has_changed = false;
	has_new_claims |= protected_update(s->protected);
	s->is_stale |= has_changed || has_new_claims ||
		       s->generation != s->deps.process->generation->number;
	if (s->is_stale && cluster_enabled(s->deps.cluster) && cluster_members(s->deps.cluster) > 0)
		pause_ms += publish_directory(s, NULL);
	f = forwarding_of(qsbr_read(s->deps.snapshots));
	protected_save(s->protected, f && f->is_contested);
	differences_update(&s->differences, s, qsbr_read(s->deps.snapshots), has_changed);
	s->not_before = mono_add_ms(mono_now(), pause_ms);
	evtimer_del(s->timer); /* the directory's own snapshot needs no update */
	/* The public binds depend on the machine's addresses and routes, which change without notice. */
	if ((s->is_stale && cluster_enabled(s->deps.cluster)) ||
		s->deps.process->config->cluster.n_public_addresses > 0)
		timer_add_ms(s->timer, EXPIRY_S / 4 * 1000);
	if (has_changed && s->deps.changed)
		s->deps.changed(s->deps.arg);
}

void announcements_refresh(struct announcements *s)
{
	timer_add_us(s->timer, mono_diff_us(mono_now(), s->not_before));
}

static void note_change(struct announcements *s)
{
	s->has_changed = true;
	announcements_refresh(s);
}

bool announcements_forget(struct announcements *s, const char *node)
{
	note_change(s);
	return protected_forget(s->protected, node);
}

static void on_page(void *arg, uint64_t origin, unsigned page, struct span value)
{
	struct announcements *s = arg;
	const struct cluster_member *m = cluster_find(s->deps.cluster, origin);
	struct wire_reader r = announcement_open(value);
	struct announced_listener l;
	struct announced_host h;
	size_t n = 0, served = 0;

	(void)page;
	while (announcement_next_listener(&r, &l))
		for (struct wire_reader hosts = wire_read(l.hosts);
			announcements_terminates(&l) && announcement_next_host(&hosts, &h); n++)
			served += announced_can_serve(&h) && h.flags & ANNOUNCED_ALL_USABLE;
	if (m && n > 0)
		log_info("cluster", "%s now serves %zu of its %zu hosts", m->name, served, n);
	note_change(s);
}

static void on_member(void *s, const struct cluster_member *m)
{
	(void)m;
	note_change(s);
}

static void on_record(void *s, uint64_t origin, uint16_t key, struct span value)
{
	(void)origin;
	(void)value;
	if (key == CLUSTER_RECORD_ADDRESSES)
		note_change(s);
}

static void on_forgotten(void *s, uint64_t id)
{
	(void)id;
	note_change(s);
}

PROBLEM_KIND(hosts_unannounced, PROBLEM_WARNING,
	"A [limit](limits.md#health-checks-and-cluster) keeps this node's hosts or routes out of "
	"its announcement.",
	"Use fewer of them, or wildcards.");
PROBLEM_KIND(hosts_unrouted, PROBLEM_WARNING,
	"Too many listeners announce hosts, so some get every name.", "Use fewer HTTPS listeners.");

void announcements_report_problems(
	const struct announcements *s, const struct snapshot *v, struct problems *list)
{
	differences_report(&s->differences, list);
	protected_report(s->protected, v, list);
	if (s->detail == ANNOUNCEMENTS_HOSTS && cluster_enabled(s->deps.cluster))
		problems_add(list, &problem_hosts_unannounced, NULL,
			"the list of routes is too long to announce, so other nodes know only the "
			"hosts of this node, and not its paths and access rules");
	if (s->detail == ANNOUNCEMENTS_LISTENERS)
		problems_add(list, &problem_hosts_unannounced, NULL,
			"the list of hosts exceeds 2 MiB, so balancers send every name to this "
			"node");
	announcements_report_forwarding(s, v, list);
	announcements_report_spread(s, v, list);
	if (s->lacks_tags)
		problems_add(list, &problem_hosts_unrouted, "cluster",
			"more than %d TLS listeners announce hosts: the others get every name",
			DIRECTORY_TAGS - 1);
}

struct announcements *announcements_new(const struct announcements_deps *deps)
{
	static const struct cluster_hooks hooks = {
		.member = on_member, .forgotten = on_forgotten, .record = on_record};
	static const struct document_type type = {.body_key = CLUSTER_RECORD_SERVICES,
		.message = CLUSTER_MESSAGE_SERVICES,
		.copies_bodies = true,
		.changed = on_page};
	const struct span none = span_str("");
	struct announcements *s = calloc(1, sizeof(*s));

	if (!s)
		return NULL;
	s->deps = *deps;
	s->detail = ANNOUNCEMENTS_ROUTES;
	s->timer = evtimer_new(deps->base, on_timer, s);
	s->document = s->timer ? cluster_document(deps->cluster, &type, s) : NULL;
	s->protected = s->document ? protected_new(s) : NULL;
	if (!s->protected) {
		announcements_free(s);
		return NULL;
	}
	if (protected_by_members(
		    s->protected)) /* saved claims must hold from the first request on */
		publish_directory(s, &none);
	cluster_subscribe(deps->cluster, &s->subscriber, &hooks, s);
	announcements_refresh(s);
	return s;
}

void announcements_free(struct announcements *s)
{
	if (!s)
		return;
	event_free_if(s->timer);
	protected_free(s->protected);
	free(s->own);
	free(s);
}

bool announcements_each_proxy_bind(const struct announcements *s, const struct cluster_member *m,
	void (*visit)(void *arg, const struct addr *bind), void *arg)
{
	struct wire_reader r = announcement_open(announcements_of(s, m));
	struct announced_listener l;

	while (announcement_next_listener(&r, &l))
		for (struct wire_reader binds = wire_read(l.binds);
			l.flags & ANNOUNCED_PROXY && wire_left(&binds) >= ANNOUNCED_BIND_BYTES;) {
			struct addr a = addr_from_ipv6(wire_bytes(&binds, 16).p, 0);

			a.port = wire_u16(&binds);
			visit(arg, &a);
		}
	return !r.failed;
}
