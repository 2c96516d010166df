#include "control/backends/health/shared_health.h"

#include "control/backends/health/checks.h"
#include "control/backends/health/shared_health_internal.h"
#include "control/cluster/cluster.h"
#include "control/core/process.h"
#include "control/core/timer.h"
#include "log/log.h"

#include <stdlib.h>

enum {
	/* The first servers go in records, which all versions read, and the rest in the body. */
	RECORD_ENTRIES = (CLUSTER_VALUE_MAX - HEALTH_HEADER_BYTES) / HEALTH_ENTRY_BYTES,
	BODY_PAGE = CLUSTER_RECORD_HEALTH_KEYS,
	BODY_FIRST_ID = CLUSTER_HEALTH_KEYS_WRITTEN * RECORD_ENTRIES,
	SHARED_MAX = 100000,
	REFRESH_S = 10,	  /* republishes check times when no state has changed */
	PUBLISH_MS = 200, /* minimum gap between a server's connect failure reports */
	MESSAGE_BYTES = 9,
};

_Static_assert(HEALTH_ENTRY_BYTES *SHARED_MAX < DOCUMENT_BLOB_MAX, "the body fits");

/* --- this node's results --- */

static enum health_view local_state(const struct server *s)
{
	if (!s->checks_enabled || !s->has_result || s->admin == SERVER_MAINT)
		return HEALTH_UNKNOWN;
	return server_is_up(s) ? HEALTH_UP : HEALTH_DOWN;
}

static uint32_t age_ms(const struct server *s)
{
	uint64_t ms = mono_diff_us(s->last_check_at, mono_now()) / 1000;

	return s->last_check_at.us && ms < UINT32_MAX ? (uint32_t)ms : UINT32_MAX;
}

static struct health_entry entry_of(const struct shared_health *h, const struct server *s)
{
	return (struct health_entry){
		.server = h->servers[s->id].key,
		.state = local_state(s),
		.status = (uint8_t)s->last_check.status,
		.code = (uint16_t)s->last_check.code,
		.checked_s = (uint32_t)(s->last_check_wall_us / 1000000),
		.age_ms = age_ms(s),
	};
}

static size_t buffer_bytes(const struct shared_health *h)
{
	return HEALTH_HEADER_BYTES + (size_t)h->max_servers * HEALTH_ENTRY_BYTES;
}

/* Publishes the servers with ids from `id` up to but excluding `end` as one page. */
static bool publish_page(struct shared_health *h, unsigned page, uint32_t id, uint32_t end)
{
	struct wire_writer w = wire_write(h->buffer, buffer_bytes(h));

	for (; id < end && id < servers_ids(h->deps.servers); id++) {
		const struct server *s = servers_by_id(h->deps.servers, id);
		struct health_entry e;

		if (!s || !s->checks_enabled || !h->servers[id].key)
			continue;
		e = entry_of(h, s);
		health_page_add(&w, &e);
		h->servers[id].published = e.state;
	}
	return document_publish(h->document, page, span_of(h->buffer, wire_written(&w)));
}

/* Publishes a server's record now, or the body with the next heartbeat. */
static void publish_server(struct shared_health *h, uint32_t id)
{
	uint32_t page = id / RECORD_ENTRIES;

	if (id < BODY_FIRST_ID)
		publish_page(h, page, page * RECORD_ENTRIES, (page + 1) * RECORD_ENTRIES);
	else if (id < SHARED_MAX)
		h->is_body_stale = true;
	else if (!h->logged_too_many)
		log_warning("health",
			"more than %d servers: health results for the rest are not shared with "
			"other nodes",
			SHARED_MAX);
	h->logged_too_many |= id >= SHARED_MAX;
}

static void on_heartbeat(void *arg)
{
	struct shared_health *h = arg;

	if (h->is_body_stale && cluster_enabled(h->deps.cluster))
		h->is_body_stale = !publish_page(h, BODY_PAGE, BODY_FIRST_ID, SHARED_MAX);
}

static void on_refresh(evutil_socket_t fd, short what, void *arg)
{
	struct shared_health *h = arg;
	uint32_t end = cluster_enabled(h->deps.cluster) ? servers_ids(h->deps.servers) : 0;

	(void)fd;
	(void)what;
	for (uint32_t id = 0; id < end; id += RECORD_ENTRIES)
		publish_server(h, id);
}

static void on_patience(evutil_socket_t fd, short what, void *arg)
{
	struct shared_health *h = arg;

	(void)fd;
	(void)what;
	h->patience_at.us = 0;
	shared_reach_settle_all(h);
}

/* --- the peers' results --- */

bool shared_health_is_fresh(const struct shared_health *h, const struct peer *p)
{
	return cluster_is_live(cluster_find(h->deps.cluster, p->id));
}

const char *shared_health_home(const struct shared_health *h, const struct server *s)
{
	return server_home(h->deps.process->config, s);
}

struct health_views shared_health_count(const struct shared_health *h, const struct server *s)
{
	struct health_views v = {.own = local_state(s)};

	for (size_t i = 0; i < h->n_peers; i++) {
		enum health_view state = h->peers[i].seen[s->id].entry.state;

		if (state == HEALTH_UNKNOWN || !shared_health_is_fresh(h, &h->peers[i]))
			continue;
		v.others_up += state == HEALTH_UP;
		v.others_down += state == HEALTH_DOWN;
	}
	return v;
}

/* Reports a newer successful check to a peer that saw a failure, ahead of the next refresh. */
static bool is_response_due(struct shared_health *h, const struct server *s)
{
	struct mono *doubted_at = &h->servers[s->id].doubted_at;

	if (!doubted_at->us || s->last_check_at.us <= doubted_at->us ||
		!check_statuses[s->last_check.status].ok)
		return false;
	doubted_at->us = 0;
	return true;
}

void shared_health_observed(struct shared_health *h, struct server *s)
{
	const struct shared_server *own = &h->servers[s->id];

	if (own->key && (is_response_due(h, s) || local_state(s) != own->published))
		publish_server(h, s->id);
	shared_reach_settle(h, s);
}

/* --- the peers' pages --- */

static struct peer *peer_of(struct shared_health *h, uint64_t id)
{
	struct peer *peers;

	for (size_t i = 0; i < h->n_peers; i++)
		if (h->peers[i].id == id)
			return &h->peers[i];
	peers = realloc(h->peers, (h->n_peers + 1) * sizeof(*peers));
	if (!peers)
		return NULL;
	h->peers = peers;
	peers[h->n_peers] =
		(struct peer){.id = id, .seen = calloc(h->max_servers + 1, sizeof(struct seen))};
	return peers[h->n_peers].seen ? &peers[h->n_peers++] : NULL;
}

static struct shared_server **bucket_of(const struct shared_health *h, uint64_t key)
{
	return &h->by_key[key % (h->max_servers + 1)];
}

static struct server *server_of_key(const struct shared_health *h, uint64_t key)
{
	for (const struct shared_server *own = *bucket_of(h, key); own; own = own->next)
		if (own->key == key)
			return servers_by_id(h->deps.servers, (uint32_t)(own - h->servers));
	return NULL;
}

/* Estimates the check time, ignoring network delay. A retransmitted result keeps its age. */
static struct mono checked_at(
	const struct seen *before, const struct health_entry *e, struct mono heard_at)
{
	uint64_t age_us = (uint64_t)e->age_ms * 1000;

	if (e->age_ms > HEALTH_AGE_MAX_MS || heard_at.us <= age_us)
		return (struct mono){0};
	heard_at.us -= age_us;
	if (before->entry.checked_s == e->checked_s && before->entry.age_ms == e->age_ms &&
		before->checked_at.us < heard_at.us)
		return before->checked_at;
	return heard_at;
}

static void apply_observation(
	struct shared_health *h, struct server *s, struct seen *seen, const struct seen *update)
{
	enum health_view before = seen->entry.state, after = update->entry.state;

	*seen = *update;
	if (health_needs_recheck(local_state(s), before, after)) {
		if (after == HEALTH_DOWN)
			h->servers[s->id].doubted_at = mono_now();
		checks_burst(s);
	}
	if (after != before || local_state(s) == HEALTH_DOWN)
		shared_reach_settle(h, s);
}

struct reading {
	struct shared_health *h;
	struct peer *peer;
	unsigned page;
	struct mono heard_at; /* zero for a page that was received earlier */
	uint32_t n_seen;      /* the known servers in the page */
};

static void apply_entry(void *arg, const struct health_entry *e)
{
	struct reading *r = arg;
	struct server *s = server_of_key(r->h, e->server);
	struct seen *seen = s ? &r->peer->seen[s->id] : NULL;

	if (!seen)
		return;
	r->n_seen += seen->reading != r->h->readings;
	r->peer->n_seen[r->page] += !seen->entry.server || seen->page != r->page;
	apply_observation(r->h, s, seen,
		&(struct seen){*e, r->page, r->h->readings, checked_at(seen, e, r->heard_at)});
}

/* Applies a page, and removes the results that it no longer contains. */
static void apply_page(struct reading *r, struct span value)
{
	static const struct seen nothing;
	struct shared_health *h = r->h;

	h->readings++;
	if (!health_page_read(value, CHECK_STATUSES, apply_entry, r) ||
		r->n_seen == r->peer->n_seen[r->page])
		return;
	r->peer->n_seen[r->page] = r->n_seen;
	for (uint32_t id = 0; id < servers_ids(h->deps.servers); id++) {
		struct seen *seen = &r->peer->seen[id];
		struct server *s = servers_by_id(h->deps.servers, id);

		if (!seen->entry.server || seen->page != r->page || seen->reading == h->readings)
			continue;
		if (s)
			apply_observation(h, s, seen, &nothing);
		*seen = nothing;
	}
}

static void on_page(void *arg, uint64_t origin, unsigned page, struct span value)
{
	struct peer *p = peer_of(arg, origin);

	if (p) /* if out of memory, the next refresh retries */
		apply_page(&(struct reading){arg, p, page, mono_now(), 0}, value);
}

/* --- failed connects --- */

void shared_health_connect_failed(struct shared_health *h, uint32_t id, int error)
{
	struct cluster *cl = h->deps.cluster;
	const struct server *s = servers_by_id(h->deps.servers, id);
	enum check_status status = check_status_of_errno(error);
	struct mono now = mono_now();
	uint8_t bytes[MESSAGE_BYTES];
	struct wire_writer w = wire_write(bytes, sizeof(bytes));

	if (!s || !s->checks_enabled || status == CHECK_SOCKET || cluster_members(cl) < 2)
		return;
	if (h->servers[id].failure_sent.us &&
		!mono_reached(now, mono_add_ms(h->servers[id].failure_sent, PUBLISH_MS)))
		return;
	h->servers[id].failure_sent = now;
	wire_put_u64(&w, h->servers[id].key);
	wire_put_u8(&w, (uint8_t)status);
	cluster_broadcast(cl, CLUSTER_MESSAGE_CONNECT_FAILED, span_of(bytes, wire_written(&w)));
}

static void on_message(void *arg, uint64_t from, uint8_t kind, struct span value)
{
	struct shared_health *h = arg;
	struct wire_reader r = wire_read(value);
	struct server *s;

	(void)from;
	if (kind != CLUSTER_MESSAGE_CONNECT_FAILED)
		return;
	s = server_of_key(h, wire_u64(&r));
	if (r.failed || !s || !server_is_up(s) || shared_health_home(h, s))
		return;
	servers_peer_failed(h->deps.servers, s);
	checks_burst(s);
}

/* --- changes of members and servers --- */

static void on_member(void *arg, const struct cluster_member *m)
{
	(void)m;
	shared_reach_settle_all(arg);
}

static void on_forgotten(void *arg, uint64_t id)
{
	struct shared_health *h = arg;

	for (size_t i = h->n_peers; i-- > 0;) {
		if (h->peers[i].id != id)
			continue;
		free(h->peers[i].seen);
		h->peers[i] = h->peers[--h->n_peers];
	}
	shared_reach_settle_all(h);
}

static void reapply_pages(struct shared_health *h, struct peer *p)
{
	for (unsigned page = 0; page <= BODY_PAGE; page++) {
		struct span value = document_page(h->document, p->id, page);

		if (value.n > 0)
			apply_page(&(struct reading){.h = h, .peer = p, .page = page}, value);
	}
}

static void remove_key(struct shared_health *h, struct shared_server *own)
{
	struct shared_server **at = bucket_of(h, own->key);

	while (*at && *at != own)
		at = &(*at)->next;
	if (*at)
		*at = own->next;
	own->key = 0;
}

static void add_server(struct shared_health *h, const struct server *s)
{
	struct shared_server *own = &h->servers[s->id];
	uint64_t key = health_key(s->backend->conf->name, s->name);

	remove_key(h, own);
	*own = (struct shared_server){
		.key = key, .next = *bucket_of(h, key), .added_at = mono_now()};
	*bucket_of(h, key) = own;
}

void shared_health_added(struct shared_health *h, struct server *s)
{
	add_server(h, s);
	for (size_t i = 0; i < h->n_peers; i++)
		h->peers[i].seen[s->id] = (struct seen){0};
	h->has_new_servers = true;
	publish_server(h, s->id);
}

/* Applies peer results that arrived before the servers were added. */
void shared_health_all_added(struct shared_health *h)
{
	if (!h->has_new_servers)
		return;
	h->has_new_servers = false;
	for (size_t i = 0; i < h->n_peers; i++)
		reapply_pages(h, &h->peers[i]);
}

void shared_health_removed(struct shared_health *h, struct server *s)
{
	remove_key(h, &h->servers[s->id]);
	publish_server(h, s->id);
}

/* --- reading --- */

bool shared_health_is_settled(const struct shared_health *h)
{
	for (uint32_t id = 0; id < servers_ids(h->deps.servers); id++) {
		const struct server *s = servers_by_id(h->deps.servers, id);

		if (s && s->checks_enabled && s->admin != SERVER_MAINT && !s->has_result &&
			!h->servers[id].adopted)
			return false;
	}
	return true;
}

size_t shared_health_observations(const struct shared_health *h, const struct server *s,
	struct health_observation ret[HEALTH_OBSERVATIONS_MAX])
{
	struct cluster *cl = h->deps.cluster;
	size_t members = cluster_members(cl), n = 0;

	ret[n++] = (struct health_observation){.node = h->deps.process->config->node,
		.state = local_state(s),
		.fresh = true,
		.status = s->last_check.status,
		.code = s->last_check.code,
		.checked_wall_us = s->last_check_wall_us};
	for (size_t i = 1; i < members && n < HEALTH_OBSERVATIONS_MAX; i++) {
		const struct cluster_member *m = cluster_member_at(cl, i);

		for (size_t k = 0; m && k < h->n_peers; k++) {
			const struct health_entry *e = &h->peers[k].seen[s->id].entry;

			if (h->peers[k].id != m->id || !e->server)
				continue;
			ret[n++] = (struct health_observation){.node = m->name,
				.state = e->state,
				.fresh = cluster_is_live(m),
				.status = e->status,
				.code = e->code,
				.checked_wall_us = (uint64_t)e->checked_s * 1000000};
		}
	}
	return n;
}

/* --- lifecycle --- */

static void add_all(struct shared_health *h)
{
	const struct servers *all = h->deps.servers;

	for (size_t i = 0; i < servers_backends(all); i++) {
		const struct backend *b = servers_backend(all, i);

		for (size_t k = 0; k < b->n_servers; k++)
			add_server(h, b->servers[k]);
	}
}

struct shared_health *shared_health_new(const struct shared_health_deps *deps)
{
	static const struct cluster_hooks hooks = {.member = on_member,
		.forgotten = on_forgotten,
		.message = on_message,
		.beat = on_heartbeat};
	static const struct document_type type = {.first_key = CLUSTER_RECORD_HEALTH,
		.n_records = BODY_PAGE,
		.body_key = CLUSTER_RECORD_HEALTH_BODY,
		.message = CLUSTER_MESSAGE_HEALTH,
		.changed = on_page};
	struct shared_health *h = calloc(1, sizeof(*h));

	if (!h)
		return NULL;
	h->deps = *deps;
	h->max_servers = deps->load->max_servers;
	h->servers = calloc(h->max_servers + 1, sizeof(*h->servers));
	h->by_key = calloc(h->max_servers + 1, sizeof(struct shared_server *));
	h->refresh = event_new(deps->base, -1, EV_PERSIST, on_refresh, h);
	h->patience = evtimer_new(deps->base, on_patience, h);
	h->buffer = malloc(buffer_bytes(h));
	h->document = cluster_document(deps->cluster, &type, h);
	if (!h->servers || !h->by_key || !h->buffer || !h->document || !h->refresh ||
		!h->patience ||
		(cluster_enabled(deps->cluster) &&
			timer_add_ms(h->refresh, REFRESH_S * 1000) < 0)) {
		shared_health_free(h);
		return NULL;
	}
	add_all(h);
	cluster_subscribe(deps->cluster, &h->subscriber, &hooks, h);
	return h;
}

void shared_health_free(struct shared_health *h)
{
	if (!h)
		return;
	for (size_t i = 0; i < h->n_peers; i++)
		free(h->peers[i].seen);
	event_free_if(h->refresh);
	event_free_if(h->patience);
	free(h->buffer);
	free(h->peers);
	free(h->by_key);
	free(h->servers);
	free(h);
}
