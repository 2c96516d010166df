/* Chooses the pairs of routes that can compete for a request. */
#include "explain/access/internal.h"

#include <ctype.h>
#include <stdio.h>

enum { NOTED_PAIRS_MAX = 500 };

struct listed {
	const struct listed *next;
	const struct config_route *route;
};

/* A host's routes are listed in s->routes by their path in lower case, and by their group of servers.
 * Those with an access rule are listed by their servers a second time. */
enum { BY_PATH, BY_SERVERS, PROTECTED_BY_SERVERS, IS_LISTED };

static const struct listed *find(
	const struct audit *s, const struct config_host *h, size_t by, struct span key)
{
	size_t found = config_index_find(&s->routes, (uintptr_t)h + by, key);

	return found == CONFIG_INDEX_NONE ? NULL : (const struct listed *)found;
}

static void add(struct audit *s, const struct config_host *h, size_t by, struct span key,
	const struct config_route *route)
{
	struct listed *entry = arena_alloc(s->scratch, sizeof(*entry));
	struct listed *first = (struct listed *)config_index_add(
		&s->routes, (uintptr_t)h + by, key, (uintptr_t)entry);

	entry->route = route;
	if (first == entry)
		return;
	entry->next = first->next;
	first->next = entry;
}

static struct span path_key(struct audit *s, const struct config_route *r)
{
	char *key = arena_strdup(s->scratch, r->path);

	for (char *p = key; *p; p++)
		*p = (char)tolower((unsigned char)*p);
	return span_str(key);
}

static struct span servers_key(const struct audit *s, const struct config_route *r, size_t i)
{
	return span_of(&s->servers[config_route_backend(r, i)].group, sizeof(s->servers->group));
}

static void list_host(struct audit *s, const struct config_listener *l, const struct config_host *h)
{
	if (find(s, h, IS_LISTED, span_str("")))
		return;
	add(s, h, IS_LISTED, span_str(""), NULL);
	for (size_t i = 0; i < h->n_routes - h->n_discovered; i++) {
		const struct config_route *r = &l->routes[h->routes[i]];

		add(s, h, BY_PATH, path_key(s, r), r);
		for (size_t k = 0; k < config_route_n_backends(r); k++) {
			add(s, h, BY_SERVERS, servers_key(s, r, k), r);
			if (audit_is_restricted((struct route_ref){l, r}))
				add(s, h, PROTECTED_BY_SERVERS, servers_key(s, r, k), r);
		}
	}
}

/* `both_ways` is for routes that do not get to `w` by themselves. */
static void try_list(struct audit *s, struct route_ref w, const char *host,
	const struct listed *list, bool both_ways)
{
	for (; list && (both_ways || audit_is_restricted(w)) && audit_spend(s, WORK_LOOK);
		list = list->next) {
		struct route_ref other = {w.listener, list->route};

		audit_try_pair(s, w, other, host);
		if (both_ways)
			audit_try_pair(s, other, w, host);
	}
}

/* Two routes compete only if the path of one starts that of the other, or through a rewrite. A scan would
 * take quadratic time. */
static void try_own_host(
	struct audit *s, struct route_ref w, const char *host, const struct config_host *h)
{
	struct span path = path_key(s, w.route);
	size_t by_servers = audit_is_restricted(w) ? BY_SERVERS : PROTECTED_BY_SERVERS;

	list_host(s, w.listener, h);
	for (size_t n = 0; n <= path.n; n++)
		try_list(s, w, host, find(s, h, BY_PATH, span_of(path.p, n)), n < path.n);
	for (size_t i = 0; audit_reach_of(w) && i < config_route_n_backends(w.route); i++)
		try_list(s, w, host, find(s, h, by_servers, servers_key(s, w.route, i)), true);
}

/* Pairs a route with the configured routes of host `at`, each as the restricted one. */
static void try_host(struct audit *s, struct route_ref w, const char *host,
	const struct config_listener *l, int at)
{
	const struct config_host *h = &l->hosts[at];

	if (l == w.listener && at == audit_first_host(l, host)) {
		if (h->n_routes > 1)
			try_own_host(s, w, host, h);
		return;
	}
	for (size_t i = 0; i < h->n_routes - h->n_discovered && audit_spend(s, WORK_LOOK); i++) {
		struct route_ref other = {l, &l->routes[h->routes[i]]};

		audit_try_pair(s, w, other, host);
		if (audit_is_restricted(other) && audit_has_host(s, other.route, host))
			audit_try_pair(s, other, w, host);
	}
}

/* "example.org" and "www.example.org" are one site, even in separate entries. */
static void try_www(struct audit *s, struct route_ref w, const char *host)
{
	char buf[HOSTNAME_SIZE + 4];
	int at;

	snprintf(buf, sizeof(buf), "www.%s", host);
	at = audit_first_host(w.listener, text_starts(host, "www.") ? host + 4 : buf);
	if (at >= 0 && host[0] != '*')
		try_host(s, w, host, w.listener, at);
}

static void find_bypasses(struct audit *s, struct route_ref w)
{
	const struct config *c = s->config;

	for (size_t i = 0; i == 0 || i < w.route->n_names; i++) {
		const char *host = w.route->n_names > 0 ? w.route->names[i] : NULL;

		for (const struct config_listener *l = c->listeners;
			l < c->listeners + c->n_listeners; l++)
			for (int at = l->mode == MODE_HTTP ? audit_first_host(l, host) : -1;
				at >= 0; at = l->hosts[at].next)
				try_host(s, w, host, l, at);
		if (host && audit_is_restricted(w))
			try_www(s, w, host);
	}
}

void audit_find_bypasses(struct audit *s)
{
	bool has_restricted = false;

	for (struct route_ref w = {0}; audit_next(s->config, &w);)
		has_restricted |= audit_is_restricted(w);
	for (struct route_ref w = {0};
		has_restricted && audit_next(s->config, &w) && audit_spend(s, WORK_LOOK);)
		find_bypasses(s, w);
	for (struct route_ref w = {0}; has_restricted && audit_next(s->config, &w);)
		audit_check_folders(s, w);
}

void audit_note_rewrites(struct audit *s)
{
	size_t n_pairs = 0;

	for (struct route_ref w = {0}; n_pairs < NOTED_PAIRS_MAX && audit_next(s->config, &w);) {
		const char *host = w.route->n_names > 0 ? w.route->names[0] : NULL;
		const struct config_host *h =
			&w.listener->hosts[audit_first_host(w.listener, host)];

		for (size_t i = 0; audit_reach_of(w) && i < h->n_routes - h->n_discovered; i++) {
			struct route_ref other = {w.listener, &w.listener->routes[h->routes[i]]};

			if ((access_is_block(other.route) || access_has_own_rule(other.route)) &&
				n_pairs++ < NOTED_PAIRS_MAX)
				audit_note_rewrite(s, other, w, host);
		}
	}
}
