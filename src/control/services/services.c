#include "control/core/timer.h"
#include "control/problems/problems.h"
#include "control/servers/servers.h"
#include "control/services/internal.h"
#include "log/log.h"
#include "textbuf/textbuf.h"

#include <stdlib.h>

enum {
	/* The pause after an update grows with its size, so that transfers finish and the control
	 * thread stays responsive. */
	PAUSE_MS = 10,
	SENT_BYTES_PER_MS = 500,
	READ_BYTES_PER_MS = 20000,
	ACCESS_PROBLEMS_MAX = 20,
	EXPIRY_S = 60, /* how long routing trusts the announcement of a member that is not live */
};

struct span services_announcement(const struct services *s, const struct cluster_member *m)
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

enum services_lookup services_find_listener(const struct services *s,
	const struct cluster_member *m, const char *name, struct services_endpoint *ret)
{
	struct wire_reader r = announcement_open(services_announcement(s, m));
	enum services_lookup found = SERVICES_ABSENT;
	struct announced_listener l;
	struct addr a, gossip = m->addr;

	while (announcement_next_listener(&r, &l))
		for (struct wire_reader binds = wire_read(l.binds);
			strcmp(l.name, name) == 0 && next_bind(&binds, m, &a);) {
			bool is_best = addr_is_any(&a) || addr_ip_eq(&a, &gossip);

			gossip.port = a.port;
			if (is_best || found == SERVICES_ABSENT)
				*ret = (struct services_endpoint){is_best ? gossip : a,
					l.flags & ANNOUNCED_TLS, l.flags & ANNOUNCED_PROXY};
			found = SERVICES_FOUND;
			if (is_best)
				return found;
		}
	return r.failed ? SERVICES_UNKNOWN : found;
}

/* --- the workers' directory --- */

/* The directory is built from a list of these (doc/internals/protocol.md#services). */
struct source {
	struct cluster_member member;
	struct span addresses, announcement;
	long n_hosts;
};

void services_save(const struct services *s, struct textbuf *out)
{
	for (size_t i = 0; i < cluster_members(s->deps.cluster); i++) {
		const struct cluster_member *m = cluster_member_at(s->deps.cluster, i);
		struct span addrs =
			cluster_record(s->deps.cluster, m->id, CLUSTER_RECORD_ADDRESSES);
		uint8_t head[32 + CLUSTER_VALUE_MAX];
		struct wire_writer w = wire_write(head + 16, sizeof(head) - 16);

		if (!cluster_is_live(m) && log_wall_us() - m->since_wall_us >= EXPIRY_S * 1000000)
			continue;
		addr_to_ipv6(&m->addr, head);
		wire_put_u64(&w, m->id);
		wire_put_u8(&w, (uint8_t)m->state);
		wire_put_u16(&w, (uint16_t)addrs.n);
		wire_put_bytes(&w, addrs);
		wire_put_u32(&w, (uint32_t)services_announcement(s, m).n);
		textbuf_span(out, span_of(head, 16 + wire_written(&w)));
		textbuf_span(out, services_announcement(s, m));
	}
}

/* Skips members without a valid announcement. */
static bool next_source(const struct services *s, struct wire_reader *r, struct source *ret)
{
	for (ret->n_hosts = -1; ret->n_hosts < 0 && !r->failed && wire_left(r) >= 16;) {
		ret->member.addr = addr_from_ipv6(wire_bytes(r, 16).p, 0);
		ret->member.id = wire_u64(r);
		ret->member.self = ret->member.id == cluster_self(s->deps.cluster);
		ret->member.state = wire_u8(r);
		ret->addresses = wire_bytes(r, wire_u16(r));
		ret->announcement = wire_bytes(r, wire_u32(r));
		ret->n_hosts = announcement_count_hosts(ret->announcement);
	}
	return ret->n_hosts >= 0;
}

struct build {
	struct services *services;
	struct span sources;
	struct arena *arena;
	struct snapshot_directory *result;
	bool will_expire; /* it includes a member that is not live */
};

static void add_address(struct snapshot_directory *d, struct addr a, uint16_t port, unsigned tag)
{
	a.port = port;
	if (d->n_addrs < SNAPSHOT_DIRECTORY_ADDRS)
		d->addrs[d->n_addrs++] = (struct snapshot_tagged_addr){a, (uint8_t)tag};
}

/* Expands a wildcard bind to the member's addresses (control/bans/trusted.h). */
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
	const struct cluster_member *m = cluster_find(b->services->deps.cluster, from->member.id);
	struct wire_reader r = announcement_open(from->announcement);
	struct announced_listener l;
	struct addr a;

	while (announcement_next_listener(&r, &l)) {
		unsigned tag = services_terminates(&l) ? directory_add(b->result->hosts, &l) : 0;

		b->services->lacks_tags |= services_terminates(&l) && tag == 0;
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

static void build(void *arg)
{
	struct build *b = arg;
	struct source from;
	size_t n_hosts = 0;

	for (struct wire_reader r = wire_read(b->sources); next_source(b->services, &r, &from);) {
		b->will_expire |= !cluster_is_live(&from.member);
		n_hosts += (size_t)from.n_hosts;
	}
	b->result = arena_alloc(b->arena, sizeof(*b->result));
	b->result->users = 1;
	b->result->arena = b->arena;
	b->result->hosts = directory_new(b->arena, n_hosts);
	b->services->lacks_tags = false;
	for (struct wire_reader r = wire_read(b->sources); next_source(b->services, &r, &from);)
		add_member(b, &from);
	directory_finish(b->result->hosts, mono_now().us);
}

/* Returns the pause in milliseconds. Leaves the directory stale if it must be built again later. */
static uint64_t publish_directory(struct services *s, struct span sources)
{
	struct build b = {.services = s, .sources = sources, .arena = arena_try_new()};

	if (!b.arena || !arena_try(b.arena, build, &b)) {
		arena_free(b.arena);
		return 0;
	}
	s->is_stale = b.will_expire;
	servers_set_directory(s->deps.servers, b.result);
	return sources.n / READ_BYTES_PER_MS;
}

void services_restore(struct services *s, struct span saved)
{
	struct source from;

	for (struct wire_reader r = wire_read(saved); next_source(s, &r, &from);)
		if (!from.member.self)
			document_restore(s->document, from.member.id, from.announcement);
	publish_directory(s, saved);
}

/* --- updates --- */

/* Publishes this node's announcement if it has changed. Returns the pause in milliseconds. */
static uint64_t announce(struct services *s)
{
	uint8_t *bytes = malloc(DOCUMENT_BLOB_MAX);
	struct wire_writer w;
	struct span next;

	if (!bytes)
		return 0;
	w = wire_write(bytes, DOCUMENT_BLOB_MAX);
	services_describe(&s->deps, true, &w);
	s->omits_hosts = w.failed;
	if (w.failed) {
		w = wire_write(bytes, DOCUMENT_BLOB_MAX);
		services_describe(&s->deps, false, &w);
	}
	next = span_of(bytes, wire_written(&w));
	if (w.failed || span_eq(next, span_of(s->own, s->own_bytes)) ||
		(cluster_enabled(s->deps.cluster) && !document_publish(s->document, 0, next))) {
		free(bytes);
		return (s->omits_hosts ? DOCUMENT_BLOB_MAX : next.n) / READ_BYTES_PER_MS;
	}
	free(s->own);
	s->own = bytes;
	s->own_bytes = next.n;
	s->has_changed = true;
	return next.n / SENT_BYTES_PER_MS;
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct services *s = arg;
	uint64_t pause_ms = PAUSE_MS + announce(s);
	bool has_changed = s->has_changed;
	struct textbuf sources = {0};

	(void)fd;
	(void)what;
	s->has_changed = false;
	s->is_stale |= has_changed;
	if (s->is_stale && cluster_enabled(s->deps.cluster))
		services_save(s, &sources);
	if (sources.len > 0 && !sources.failed)
		pause_ms += publish_directory(s, span_of(sources.buf, sources.len));
	textbuf_release(&sources);
	s->not_before = mono_add_ms(mono_now(), pause_ms);
	evtimer_del(s->timer); /* the directory's own snapshot needs no update */
	if (s->is_stale && cluster_enabled(s->deps.cluster))
		timer_add_ms(s->timer, EXPIRY_S / 4 * 1000);
	if (has_changed && s->deps.changed)
		s->deps.changed(s->deps.arg);
}

void services_refresh(struct services *s)
{
	timer_add_us(s->timer, mono_diff_us(mono_now(), s->not_before));
}

static void note_change(struct services *s)
{
	s->has_changed = true;
	services_refresh(s);
}

static void on_page(void *arg, uint64_t origin, unsigned page, struct span value)
{
	struct services *s = arg;
	const struct cluster_member *m = cluster_find(s->deps.cluster, origin);
	struct wire_reader r = announcement_open(value);
	struct announced_listener l;
	struct announced_host h;
	size_t n = 0, served = 0;

	(void)page;
	while (announcement_next_listener(&r, &l))
		for (struct wire_reader hosts = wire_read(l.hosts);
			services_terminates(&l) && announcement_next_host(&hosts, &h); n++)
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

/* Reports a host if one backend's servers restrict it differently, and returns whether they do. */
static bool report_access(
	const struct snapshot *v, const struct directory_restricted *r, struct problems *list)
{
	static const char *const names[] = {"authentication", "an allow list",
		"partial authentication", "a partial allow list", "mutual TLS"};
	struct problem p = {
		PROBLEM_WARNING, "host_access_differs", r->pattern, .alert_after_s = 120};

	for (size_t i = 0; i < v->n_backends; i++) {
		uint64_t all = v->backends[i].tags & *r->serving & v->directory->hosts->comparable;

		for (size_t k = 0; all && k < sizeof(names) / sizeof(names[0]); k++)
			if (all & r->with[k] && all & ~r->with[k]) {
				problems_report(list, &p,
					"%s is set on %s but not on %s: configure both alike",
					names[k],
					v->directory->nodes[__builtin_ctzll(all & r->with[k])],
					v->directory->nodes[__builtin_ctzll(all & ~r->with[k])]);
				return true;
			}
	}
	return false;
}

void services_report_problems(
	const struct services *s, const struct snapshot *v, struct problems *list)
{
	struct directory_restricted *r = v->directory ? v->directory->hosts->restricted : NULL;

	for (unsigned n = 0; r && n < ACCESS_PROBLEMS_MAX; r = r->next)
		n += report_access(v, r, list);
	if (s->omits_hosts)
		problems_add(list, PROBLEM_WARNING, "hosts_unannounced", NULL,
			"the list of hosts exceeds 2 MiB, so balancers send every name to this "
			"node");
	if (s->lacks_tags)
		problems_add(list, PROBLEM_WARNING, "hosts_unrouted", "cluster",
			"more than %d TLS listeners announce hosts: the others get every name",
			DIRECTORY_TAGS - 1);
}

struct services *services_new(const struct services_deps *deps)
{
	static const struct cluster_hooks hooks = {
		.member = on_member, .forgotten = on_forgotten, .record = on_record};
	static const struct document_type type = {.body_key = CLUSTER_RECORD_SERVICES,
		.message = CLUSTER_MESSAGE_SERVICES,
		.changed = on_page};
	struct services *s = calloc(1, sizeof(*s));

	if (!s)
		return NULL;
	s->deps = *deps;
	s->timer = evtimer_new(deps->base, on_timer, s);
	s->document = s->timer ? cluster_document(deps->cluster, &type, s) : NULL;
	if (!s->document) {
		services_free(s);
		return NULL;
	}
	cluster_subscribe(deps->cluster, &hooks, s);
	services_refresh(s);
	return s;
}

void services_free(struct services *s)
{
	if (!s)
		return;
	event_free_if(s->timer);
	free(s->own);
	free(s);
}
