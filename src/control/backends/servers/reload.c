#include "control/backends/servers/reload.h"

#include "config/discovery.h"
#include "control/backends/servers/resolved.h"
#include "control/backends/servers/table_internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct servers_next {
	struct backend **backends; /* by index; surviving backends are reused */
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
		p->next->n_added++;
	}
	return true;
}

static bool prepare_backend(struct preparing *p, unsigned i)
{
	const struct config_backend *conf = &p->g->config->backends[i];
	struct backend *b = servers_find_backend(p->servers, conf->name);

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
	next->added = calloc(servers_configured(g->config) + 1, sizeof(struct server *));
	next->http_routes = server_table_reserve_routes(g->config);
	if (!next->backends || !next->added || !next->http_routes) {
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

/* After a change of health settings, a server keeps its state until checks change it. */
static void take_health(struct servers *s, struct server *srv, const struct config_health *h)
{
	bool was_checked = srv->checks_enabled, was_up = server_is_up(srv);
	int rise = h->rise > 0 ? (int)h->rise : 1, fall = h->fall > 0 ? (int)h->fall : 1;

	srv->checks_enabled = h->steps != 0;
	if (was_checked && !srv->checks_enabled) {
		if (s->hooks.removed)
			s->hooks.removed(s->hooks.arg, srv);
		if (!was_up) /* no check would ever bring it up */
			servers_force_health(s, srv, true, origin_of(srv->backend));
	}
	if (rise != srv->health.rise || fall != srv->health.fall) {
		was_up = server_is_up(srv);
		health_init(&srv->health, rise, fall);
		health_force(&srv->health, was_up);
	}
	if (!was_checked && srv->checks_enabled && s->hooks.added)
		s->hooks.added(s->hooks.arg, srv);
}

/* A changed configuration value replaces an override; an unchanged one does not. */
static void take_values(struct servers *s, struct server *srv, const struct config_server *conf)
{
	const struct config_server before = srv->initial;
	const char *by = origin_of(srv->backend);
	bool leaves_dns = before.host.lookup && !conf->host.lookup;

	if (leaves_dns) { /* overrides of single addresses end here */
		servers_stop_using_dns(s, srv, conf, by);
		servers_set_admin(s, srv, SERVER_READY, by);
	}
	server_set_initial(srv, conf);
	srv->runtime = srv->member = false;
	if (leaves_dns || srv->initial.weight != before.weight)
		servers_set_weight(s, srv, srv->initial.weight, by);
	if (leaves_dns || conf->max_connections != before.max_connections)
		servers_set_max_connections(s, srv, conf->max_connections, by);
	if (!conf->host.lookup && !addr_eq(&conf->addr, &before.addr))
		servers_set_addr(s, srv, &conf->addr, by);
	srv->backup = srv->initial.backup;
	srv->slow_start_ms = conf->slow_start_ms;
	srv->health_port = conf->health_port;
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

static void commit_backend(
	struct servers *s, struct backend *b, const struct generation *g, unsigned i)
{
	const struct config_backend *before = b->conf, *conf = &g->config->backends[i];

	b->index = i;
	b->slot = g->backend_slots[i];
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
		bool was_runtime = srv->runtime;

		srv->next_conf = NULL;
		if (of_file ? is_surplus(srv, of_file)
			    : !srv->runtime && !(srv->member && conf->members)) {
			servers_remove(s, srv, before->on_removed, origin_of(b));
			continue;
		}
		srv->tls_error = 0;
		take_health(s, srv, &conf->health);
		if (of_file)
			take_values(s, srv, of_file);
		if (of_file && was_runtime && !in_file(before, of_file->name)) /* as at a restart */
			servers_set_admin(s, srv, SERVER_READY, origin_of(b));
	}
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

void servers_commit(struct servers *s, struct generation *g, struct servers_next *next)
{
	struct backend **before = s->backends;
	size_t n_before = s->n_backends;

	s->generation = g;
	for (unsigned i = 0; i < next->n_backends; i++)
		commit_backend(s, next->backends[i], g, i);
	for (size_t i = 0; i < n_before; i++)
		if (!stays(next, before[i]))
			drop_backend(s, before[i]);
	s->backends = next->backends;
	s->n_backends = next->n_backends;
	next->backends = before;
	server_table_link_routes(s, next->http_routes);
	next->http_routes = NULL;
	for (size_t i = 0; i < next->n_added; i++)
		servers_attach(s, next->added[i], origin_of(next->added[i]->backend));
	servers_finish_adding(s);
	next_free(next);
}
