#include "control/backends/servers/table_internal.h"

#include "base/fnv.h"
#include "base/search.h"
#include "base/sparse.h"
#include "control/backends/servers/resolved.h"
#include "control/core/timer.h"
#include "log/log.h"

#include <stdlib.h>
#include <string.h>

/* --- ids --- */

uint64_t server_name_hash(const char *backend, const char *name)
{
	return fnv64(fnv64_byte(fnv64(FNV64_START, span_str(backend)), '/'), span_str(name));
}

static uint32_t reuse_id(struct servers *s, size_t i)
{
	uint32_t id = s->resting[i].id;

	memmove(&s->resting[i], &s->resting[i + 1], (--s->n_resting - i) * sizeof(s->resting[0]));
	return id;
}

/* Connections and snapshots that still name the id of the same server do no harm. */
static bool take_id(struct servers *s, uint64_t name, uint32_t *ret)
{
	for (size_t i = 0; i < s->n_resting; i++)
		if (s->resting[i].name == name) {
			*ret = reuse_id(s, i);
			return true;
		}
	if (s->ids_begun < s->load->max_servers) {
		*ret = s->ids_begun++;
		return true;
	}
	for (size_t i = 0; i < s->n_resting; i++)
		if (s->resting[i].passed && atomic_load(&s->load->active[s->resting[i].id]) == 0) {
			*ret = reuse_id(s, i);
			return true;
		}
	return false;
}

static void retire_id(struct servers *s, const struct server *srv, bool passed)
{
	s->resting[s->n_resting++] = (struct retired_id){.id = srv->id,
		.name = server_name_hash(srv->backend->conf->name, srv->name),
		.passed = passed};
}

/* qsbr_reclaim() returns 0 only once every worker has the newest snapshot, which uses no retired
 * ID. */
void server_table_tick(struct servers *s)
{
	if (qsbr_reclaim(s->snapshots) > 0 || s->publish_again)
		return;
	for (size_t i = 0; i < s->n_resting; i++)
		s->resting[i].passed = true;
}

/* --- the index by name --- */

/* DNS renames a server only after the "@", so its position in the index never changes. */
static int compare_names(const char *a, const char *b)
{
	for (; *a == *b && *a && *a != '@'; a++)
		b++;
	return (*a == '@' ? 0 : *a) - (*b == '@' ? 0 : *b);
}

struct server_range servers_named(const struct backend *b, const char *name)
{
	size_t first = SEARCH_FIRST(i, b->n_servers, compare_names(b->by_name[i]->name, name) >= 0);
	struct server_range r = {first, first};

	while (r.end < b->n_servers && compare_names(b->by_name[r.end]->name, name) == 0)
		r.end++;
	return r;
}

/* Removes a server that is before the position `end`. */
static void remove_from(struct server **array, size_t n, const struct server *srv, size_t end)
{
	size_t i = end - 1;

	while (array[i] != srv)
		i--;
	memmove(&array[i], &array[i + 1], (n - 1 - i) * sizeof(struct server *));
}

/* --- servers --- */

static int at_least_one(unsigned n)
{
	return n > 0 ? (int)n : 1;
}

void server_configure_health(struct server *srv, const struct config_health *h)
{
	srv->checks_enabled = h->steps != 0;
	health_init(&srv->health, at_least_one(h->rise), at_least_one(h->fall));
}

void server_configure(struct server *srv, const struct config_server *conf)
{
	server_set_initial(srv, conf);
	srv->addr = conf->addr;
	srv->weight = srv->initial.weight;
	srv->max_connections = conf->max_connections;
	srv->backup = srv->initial.backup;
	srv->slow_start_ms = conf->slow_start_ms;
	srv->health_port = conf->health_port;
	srv->runtime = srv->member = false;
}

bool server_table_reserve(struct backend *b, size_t more)
{
	size_t size = (b->n_servers + more + 1) * sizeof(struct server *);
	struct server **servers = realloc(b->servers, size), **by_name = realloc(b->by_name, size);

	if (servers)
		b->servers = servers;
	if (by_name)
		b->by_name = by_name;
	return servers && by_name;
}

enum servers_error server_table_make(
	struct servers *s, struct backend *b, const struct config_server *conf, struct server **ret)
{
	struct server *srv = calloc(1, sizeof(*srv));
	enum servers_error error;

	if (!srv)
		return SERVERS_NO_MEMORY;
	srv->name = strdup(conf->name);
	if (!srv->name || !take_id(s, server_name_hash(b->conf->name, conf->name), &srv->id)) {
		error = srv->name ? SERVERS_TOO_MANY : SERVERS_NO_MEMORY;
		free(srv->name);
		free(srv);
		return error;
	}
	free(s->names[srv->id]);
	s->names[srv->id] = srv->name;
	srv->backend = b;
	srv->last_change = mono_now();
	srv->last_change_wall_us = log_wall_us();
	server_configure(srv, conf);
	server_configure_health(srv, &b->conf->health);
	*ret = srv;
	return SERVERS_OK;
}

void server_table_attach(struct servers *s, struct server *srv)
{
	struct backend *b = srv->backend;
	size_t at = servers_named(b, srv->name).end;

	memmove(&b->by_name[at + 1], &b->by_name[at],
		(b->n_servers - at) * sizeof(struct server *));
	b->by_name[at] = srv;
	srv->number = b->next_number++;
	b->servers[b->n_servers++] = srv;
	b->is_stale = b->is_unsorted = true;
	s->by_id[srv->id] = srv;
	server_await(s, srv);
	if (s->hooks.created)
		s->hooks.created(s->hooks.arg, srv);
}

/* Frees a server that was never published to the workers. */
void server_table_discard(struct servers *s, struct server *srv)
{
	retire_id(s, srv, true);
	free(srv);
}

enum servers_error server_table_add(
	struct servers *s, struct backend *b, const struct config_server *conf, struct server **ret)
{
	enum servers_error error;

	if (b->conf->elsewhere)
		return SERVERS_ELSEWHERE;
	if (!server_table_reserve(b, 1))
		return SERVERS_NO_MEMORY;
	if (servers_find(b, conf->name))
		return SERVERS_EXISTS;
	error = server_table_make(s, b, conf, ret);
	if (error == SERVERS_OK)
		server_table_attach(s, *ret);
	return error;
}

void server_table_remove(struct servers *s, struct server *srv)
{
	struct backend *b = srv->backend;
	size_t end = servers_named(b, srv->name).end;

	if (s->hooks.deleted)
		s->hooks.deleted(s->hooks.arg, srv);
	remove_from(b->servers, b->n_servers, srv, b->n_servers);
	remove_from(b->by_name, b->n_servers, srv, end);
	b->n_servers--;
	b->is_stale = true;
	s->by_id[srv->id] = NULL;
	retire_id(s, srv, false);
	free(srv);
}

/* --- the routes of each backend --- */

struct backend_route *server_table_reserve_routes(const struct config *c)
{
	size_t n = 0;

	for (size_t i = 0; i < c->n_listeners; i++)
		for (size_t k = 0; k < c->listeners[i].n_routes; k++)
			n += config_route_n_backends(&c->listeners[i].routes[k]);
	return calloc(n + 1, sizeof(struct backend_route));
}

/* Prepends the listener's routes to their backends' lists. Returns the rest of `room`. */
static struct backend_route *link_listener(
	struct servers *s, const struct config_listener *l, struct backend_route *room)
{
	for (size_t i = l->n_routes; i-- > 0;)
		for (size_t k = 0; k < config_route_n_backends(&l->routes[i]); k++) {
			int index = config_route_backend(&l->routes[i], k);

			if (index < 0)
				continue;
			*room = (struct backend_route){l, i, s->backends[index]->http_routes};
			s->backends[index]->http_routes = room++;
		}
	return room;
}

static void link_tcp_listener(struct servers *s, const struct config_listener *l)
{
	if (l->default_backend >= 0)
		s->backends[l->default_backend]->has_tcp_listener = true;
	for (size_t i = 0; i < l->n_routes; i++)
		if (l->routes[i].backend >= 0)
			s->backends[l->routes[i].backend]->has_tcp_listener = true;
}

void server_table_link_routes(struct servers *s, struct backend_route *room)
{
	const struct config *c = s->generation->config;

	free(s->http_routes);
	s->http_routes = room;
	for (size_t i = 0; i < s->n_backends; i++) {
		s->backends[i]->http_routes = NULL;
		s->backends[i]->has_tcp_listener = false;
	}
	for (size_t i = c->n_listeners; i-- > 0;)
		if (c->listeners[i].mode == MODE_HTTP)
			room = link_listener(s, &c->listeners[i], room);
		else if (c->listeners[i].mode == MODE_TCP)
			link_tcp_listener(s, &c->listeners[i]);
}

/* --- the table --- */

void server_table_backend_free(struct backend *b)
{
	if (!b)
		return;
	for (size_t i = 0; i < b->n_servers; i++)
		free(b->servers[i]);
	free(b->servers);
	free(b->by_name);
	free(b);
}

struct backend *server_table_backend(const struct generation *g, unsigned index)
{
	struct backend *b = calloc(1, sizeof(*b));

	if (!b)
		return NULL;
	b->index = index;
	b->slot = g->backend_slots[index];
	b->conf = &g->config->backends[index];
	b->next_number = 1;
	b->last_change = mono_now();
	return b;
}

struct servers *server_table_new(struct generation *generation, struct qsbr *snapshots,
	struct load *load, struct event_log *events)
{
	struct servers *s = calloc(1, sizeof(*s));

	if (!s)
		return NULL;
	s->generation = generation;
	s->snapshots = snapshots;
	s->load = load;
	s->events = events;
	s->by_slot = sparse_new(generation->all->backends.max + 1, sizeof(struct backend *));
	s->by_id = sparse_new(load->max_servers + 1, sizeof(struct server *));
	s->names = sparse_new(load->max_servers + 1, sizeof(char *));
	s->resting = sparse_new(load->max_servers + 1, sizeof(*s->resting));
	s->closes = sparse_new(load->max_servers + 1, sizeof(*s->closes));
	if (!s->by_slot || !s->by_id || !s->names || !s->resting || !s->closes) {
		servers_free(s);
		return NULL;
	}
	return s;
}

void servers_free(struct servers *s)
{
	if (!s)
		return;
	for (size_t i = 0; s->backends && i < s->n_backends; i++)
		server_table_backend_free(s->backends[i]);
	event_free_if(s->publish_timer);
	snapshot_bans_drop(s->bans);
	maintenance_set_drop(s->maintenance);
	snapshot_tls_drop(s->tls);
	sticky_drop(s->sticky);
	proxy_trust_drop(s->proxy_trust);
	snapshot_auth_drop(s->auth);
	snapshot_directory_drop(s->directory);
	for (uint32_t id = 0; s->names && id < s->ids_begun; id++)
		free(s->names[id]);
	free(s->closes);
	free(s->resting);
	free(s->names);
	free(s->by_id);
	free(s->by_slot);
	free(s->http_routes);
	free(s->backends);
	free(s);
}

void servers_set_hooks(struct servers *s, const struct servers_hooks *hooks)
{
	s->hooks = *hooks;
}

/* --- looking up --- */

size_t servers_backends(const struct servers *s)
{
	return s->n_backends;
}

struct backend *servers_backend(const struct servers *s, size_t index)
{
	return s->backends[index];
}

struct backend *servers_find_backend(const struct servers *s, const char *name)
{
	int slot = slots_find(&s->generation->all->backends, name);

	return slot >= 0 ? s->by_slot[slot] : NULL;
}

struct server *servers_find(const struct backend *b, const char *name)
{
	for (struct server_range r = servers_named(b, name); r.begin < r.end; r.begin++)
		if (server_has_name(b->by_name[r.begin], name))
			return b->by_name[r.begin];
	return NULL;
}

struct server *servers_by_id(const struct servers *s, uint32_t id)
{
	return id < s->load->max_servers ? s->by_id[id] : NULL;
}

uint32_t servers_ids(const struct servers *s)
{
	return s->ids_begun;
}

const char *servers_name(const struct servers *s, uint32_t id)
{
	return id < s->load->max_servers ? s->names[id] : NULL;
}
