#include "control/backends/servers/reload.h"

#include "config/discovered/discovery.h"
#include "control/backends/servers/order.h"
#include "control/backends/servers/override_item.h"
#include "control/backends/servers/resolved.h"
#include "control/backends/servers/table_internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct servers_next {
	struct backend **backends; /* by index; surviving backends are reused */
	bool *renumbers;	   /* by index */
	size_t n_backends;
	struct server **added; /* made, not attached */
	size_t n_added;
	struct backend_route *http_routes;
};

static const char *origin_of(const struct backend *b)
{
	return strstr(b->conf->name, CONFIG_DISCOVERED_PREFIX) == b->conf->name
		       ? "by container discovery"
		       : "by the configuration file";
}

static const struct config_server *in_file(const struct config_backend *b, const char *name)
{
	for (size_t i = 0; i < b->n_servers; i++)
		if (strcmp(b->servers[i].name, name) == 0)
			return &b->servers[i];
	return NULL;
}

/* --- prepare --- */

struct preparing {
	struct servers *servers;
	const struct generation *g;
	struct servers_next *next;
	char *why;
	size_t why_size;
};

static bool make_servers(struct preparing *p, struct backend *b, const struct config_backend *conf)
{
	if (!server_table_reserve(b, conf->n_servers))
		return false;
	for (size_t i = 0; i < conf->n_servers; i++) {
		enum servers_error error;

		if (servers_find(b, conf->servers[i].name))
			continue;
		error = server_table_make(
			p->servers, b, &conf->servers[i], &p->next->added[p->next->n_added]);
		if (error == SERVERS_TOO_MANY)
			snprintf(p->why, p->why_size,
				"cannot add server %s/%s: too many servers, including removed ones "
				"with open connections; restart to free them",
				conf->name, conf->servers[i].name);
		if (error != SERVERS_OK)
			return false;
		p->next->added[p->next->n_added++]->rank.position = i;
	}
	return true;
}

static bool prepare_backend(struct preparing *p, unsigned i)
{
	const struct config_backend *conf = &p->g->config->backends[i];
	struct backend *b = p->servers->by_slot[p->g->backend_slots[i]];

	if (!b)
		b = server_table_backend(p->g, i);
	if (!b)
		return false;
	p->next->backends[p->next->n_backends++] = b;
	return make_servers(p, b, conf);
}

size_t servers_configured(const struct config *c)
{
	size_t n = 0;

	for (size_t i = 0; i < c->n_backends; i++)
		n += c->backends[i].n_servers;
	return n;
}

static void next_free(struct servers_next *next)
{
	free(next->backends);
	free(next->renumbers);
	free(next->added);
	free(next->http_routes);
	free(next);
}

struct servers_next *servers_prepare(
	struct servers *s, const struct generation *g, char *why, size_t why_size)
{
	struct servers_next *next = calloc(1, sizeof(*next));
	struct preparing p = {s, g, next, why, why_size};

	snprintf(why, why_size, "out of memory");
	if (!next)
		return NULL;
	next->backends = calloc(g->config->n_backends + 1, sizeof(struct backend *));
	next->renumbers = calloc(g->config->n_backends + 1, sizeof(bool));
	next->added = calloc(servers_configured(g->config) + 1, sizeof(struct server *));
	next->http_routes = server_table_reserve_routes(g->config);
	if (!next->backends || !next->renumbers || !next->added || !next->http_routes) {
		next_free(next);
		return NULL;
	}
	for (unsigned i = 0; i < g->config->n_backends; i++)
		if (!prepare_backend(&p, i)) {
			servers_roll_back(s, next);
			return NULL;
		}
	return next;
}

static bool is_present(const struct servers *s, const struct backend *b)
{
	return b->index < s->n_backends && s->backends[b->index] == b;
}

void servers_roll_back(struct servers *s, struct servers_next *next)
{
	if (!next)
		return;
	for (size_t i = 0; i < next->n_added; i++)
		server_table_discard(s, next->added[i]);
	for (size_t i = 0; i < next->n_backends; i++)
		if (!is_present(s, next->backends[i]))
			server_table_backend_free(next->backends[i]);
	next_free(next);
}

/* --- commit --- */

/* Health carries over: after a change of settings, a server keeps its state until checks change it. */
static void rebuild_health(struct servers *s, struct server *srv)
{
	const struct health before = srv->health;
	bool was_checked = srv->checks_enabled;

	server_configure_health(srv, &srv->backend->conf->health);
	if (before.rise == srv->health.rise && before.fall == srv->health.fall)
		srv->health = before;
	else
		health_force(&srv->health, health_is_up(&before));
	if (was_checked == srv->checks_enabled)
		return;
	if (was_checked && s->hooks.removed)
		s->hooks.removed(s->hooks.arg, srv);
	if (was_checked && !server_is_up(srv)) /* no check would ever bring it up */
		servers_force_health(s, srv, true, origin_of(srv->backend));
	if (server_is_up(srv)) /* as after a start, the first check decides */
		server_configure_health(srv, &srv->backend->conf->health);
	srv->has_result = false;
	if (!srv->unresolved)
		srv->last_check = (struct check_result){.status = CHECK_INI};
	if (!was_checked && s->hooks.added)
		s->hooks.added(s->hooks.arg, srv);
}

/* The old address's failures say nothing about the new one. */
static void change_address(struct servers *s, struct server *srv, const struct addr *addr)
{
	if (addr_eq(addr, &srv->addr))
		return;
	servers_set_addr(s, srv, addr, origin_of(srv->backend));
	if (!server_is_up(srv))
		servers_reset_health(s, srv);
}

/* Configures a server anew. An override carries over, unless the file changes that value or
 * `drops_overrides` is set. */
static void rebuild_server(struct servers *s, struct server *srv, const struct config_server *conf,
	bool drops_overrides)
{
	const char *by = origin_of(srv->backend);
	struct server before;

	if (server_uses_dns(srv) && !conf->host.lookup) {
		servers_stop_using_dns(s, srv, conf, by);
		drops_overrides = true; /* they may be those of a single address */
	}
	if (srv->member)
		servers_set_absent(s, srv, false);
	before = *srv;
	server_configure(srv, conf);
	/* These three change through their setters, which write the log lines. */
	srv->weight = before.weight;
	srv->max_connections = before.max_connections;
	srv->addr = before.addr;
	if (drops_overrides || srv->initial.weight != before.initial.weight)
		servers_set_weight(s, srv, srv->initial.weight, by);
	if (drops_overrides || conf->max_connections != before.initial.max_connections)
		servers_set_max_connections(s, srv, conf->max_connections, by);
	if (!conf->host.lookup && (drops_overrides || !addr_eq(&conf->addr, &before.initial.addr) ||
					  !text_eq(conf->host.name, before.initial.host.name)))
		change_address(s, srv, &conf->addr);
	if (drops_overrides)
		servers_set_admin(s, srv, SERVER_READY, by);
}

static bool is_same_definition(const struct config_server *a, const struct config_server *b)
{
	char x[SERVER_VALUE_MAX], y[SERVER_VALUE_MAX];

	return strcmp(server_definition_format(a, x), server_definition_format(b, y)) == 0;
}

/* Applies the server's entry in the new file. `before` is the backend in the previous file. */
static void apply_entry(struct servers *s, struct server *srv, const struct config_server *conf,
	const struct config_backend *before)
{
	const struct config_backend *now = srv->backend->conf;
	const struct config_server *was = srv->runtime ? in_file(before, conf->name) : conf;
	const struct server_rank rank = {
		RANK_FILE, (uint64_t)(conf - now->servers), srv->rank.address};
	bool is_renamed = strcmp(before->name, now->name) != 0; /* overrides are stored by name */

	server_set_rank(srv, rank);
	/* `del server` and `add server` have replaced this entry, and that override still holds. */
	if (srv->runtime && !is_renamed && was && is_same_definition(was, conf) &&
		!is_same_definition(&srv->initial, conf))
		return;
	srv->leaving &= !is_renamed;
	rebuild_server(s, srv, conf, is_renamed);
	if (!was) /* an added server starts in maintenance, and a configured one ready */
		servers_set_admin(s, srv, SERVER_READY, origin_of(srv->backend));
}

/* When a fixed address replaces a host name, only the first of its servers stays. */
static bool is_surplus(const struct server *srv, const struct config_server *conf)
{
	return server_uses_dns(srv) && !conf->host.lookup &&
	       servers_find(srv->backend, conf->name) != srv;
}

static void mark_configured(struct backend *b, const struct config_server *conf)
{
	for (struct server_range r = servers_named(b, conf->name); r.begin < r.end; r.begin++)
		if (strcmp(b->by_name[r.begin]->initial.name, conf->name) == 0)
			b->by_name[r.begin]->next_conf = conf;
}

static bool lists_same_servers(const struct config_backend *a, const struct config_backend *b)
{
	for (size_t i = 0; i < a->n_servers && i < b->n_servers; i++)
		if (strcmp(a->servers[i].name, b->servers[i].name) != 0)
			return false;
	return a->n_servers == b->n_servers;
}

/* Returns whether the servers need new numbers. */
static bool commit_backend(
	struct servers *s, struct backend *b, const struct generation *g, unsigned i)
{
	const struct config_backend *before = b->conf, *conf = &g->config->backends[i];
	bool is_renamed = strcmp(before->name, conf->name) != 0;

	backend_note_order(b);
	b->index = i;
	b->conf = conf;
	s->by_slot[b->slot] = b;
	/* The application has moved, so an open WebSocket must not keep writing to this copy. */
	while (conf->elsewhere && b->n_servers > 0)
		servers_remove(s, b->servers[b->n_servers - 1], ON_GONE_CLOSE, origin_of(b));
	for (size_t k = 0; k < conf->n_servers; k++)
		mark_configured(b, &conf->servers[k]);
	for (size_t k = b->n_servers; k-- > 0;) {
		struct server *srv = b->servers[k];
		const struct config_server *of_file = srv->next_conf;
		bool is_extra = (srv->runtime && srv->rank.group != RANK_FILE) ||
				(srv->member && conf->members);

		srv->next_conf = NULL;
		if (of_file ? is_surplus(srv, of_file) : !is_extra || is_renamed) {
			servers_remove(s, srv, before->on_removed, origin_of(b));
			continue;
		}
		srv->tls_error = 0;
		if (conf->restart_wait_ms == 0)
			server_end_wait(srv);
		rebuild_health(s, srv);
		if (of_file)
			apply_entry(s, srv, of_file, before);
		if (is_renamed)
			servers_restart_checks(s, srv);
	}
	return !lists_same_servers(before, conf);
}

/* Needs the indexes that commit_backend() sets. */
static bool stays(const struct servers_next *next, const struct backend *b)
{
	return b->index < next->n_backends && next->backends[b->index] == b;
}

static void drop_backend(struct servers *s, struct backend *b)
{
	while (b->n_servers > 0)
		servers_remove(s, b->servers[b->n_servers - 1], b->conf->on_removed, origin_of(b));
	s->by_slot[b->slot] = NULL;
	server_table_backend_free(b);
}

static void attach(struct servers *s, struct server *srv)
{
	/* The server was made while its backend still had the previous settings. */
	server_configure_health(srv, &srv->backend->conf->health);
	if (s->snapshot_number == 0) /* a start does not log each server */
		server_table_attach(s, srv);
	else
		servers_attach(s, srv, origin_of(srv->backend));
}

void servers_commit(struct servers *s, struct generation *g, struct servers_next *next)
{
	struct backend **before = s->backends;
	size_t n_before = s->n_backends;

	s->generation = g;
	generation_rename_slots(g);
	for (unsigned i = 0; i < next->n_backends; i++)
		next->renumbers[i] = commit_backend(s, next->backends[i], g, i);
	for (size_t i = 0; i < n_before; i++)
		if (!stays(next, before[i]))
			drop_backend(s, before[i]);
	s->backends = next->backends;
	s->n_backends = next->n_backends;
	next->backends = before;
	server_table_link_routes(s, next->http_routes);
	next->http_routes = NULL;
	for (size_t i = 0; i < next->n_added; i++)
		attach(s, next->added[i]);
	for (size_t i = 0; i < s->n_backends; i++)
		if (next->renumbers[i])
			backend_renumber(s->backends[i]);
	servers_finish_adding(s);
	next_free(next);
}

/* A start is a reload of an empty table. */
struct servers *servers_new(struct generation *generation, struct qsbr *snapshots,
	struct load *load, struct event_log *events)
{
	struct servers *s = server_table_new(generation, snapshots, load, events);
	char why[256];
	struct servers_next *next = s ? servers_prepare(s, generation, why, sizeof(why)) : NULL;

	if (next) {
		servers_begin_batch(s);
		servers_commit(s, generation, next);
		servers_end_batch(s);
	}
	if (s && s->snapshot_number > 0)
		return s;
	servers_free(s);
	return NULL;
}
