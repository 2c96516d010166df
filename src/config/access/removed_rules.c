/* Both configurations route the same sample requests: one for each host and path that either of them
 * names, and for each condition that may decide between routes. */
#include "config/access/removed_rules.h"

#include "config/access/inheritance.h"
#include "config/access/listing.h"
#include "config/access/prepare.h"
#include "config/access/table.h"
#include "config/reader/index.h"

/* Hosts times the paths of wildcard routes can be millions, which would delay the apply for seconds. */
enum { INHERITED_PATHS_MAX = 50000 };

struct listed {
	const struct config *config;
	const struct config_listener *listener;
	struct route_table *table;   /* the `extra` of an entry is its route's address */
	const struct listed *before; /* the same listener in the old configuration, or NULL */
};

struct side {
	struct listed *all;
	size_t n;
};

struct sample_path {
	struct sample_path *next;
	const char *path;
	bool all_endings;
};

/* A name or a wildcard of either configuration. */
struct host {
	struct host *next;
	const char *pattern;
	struct sample_path *paths;
	bool is_gone;
};

struct comparison {
	struct arena *arena;
	struct arena *results;
	const struct loss *losses, **last_loss;

	struct side old, next;
	struct listed *listing; /* whose table is being filled */
	struct host *hosts, **last_host;
	struct config_index index; /* of the hosts, their paths and the reports */
	size_t n_inherited;
};

enum { SCOPE_HOSTS, SCOPE_REPORTS }; /* the scope of a path is the address of its host */

/* --- listing the routes --- */

static struct host *find_host(const struct comparison *c, const char *pattern)
{
	size_t found =
		config_index_find(&c->index, SCOPE_HOSTS, span_str(pattern + (pattern[0] == '*')));

	return found == CONFIG_INDEX_NONE ? NULL : (struct host *)found;
}

static void add_sample(struct comparison *c, const struct announced_route *e)
{
	struct host *h = find_host(c, e->pattern);
	struct sample_path *p;

	if (!h) {
		h = *c->last_host = arena_alloc(c->arena, sizeof(*h));
		c->last_host = &h->next;
		h->pattern = e->pattern;
		config_index_add(&c->index, SCOPE_HOSTS,
			span_str(e->pattern + (e->pattern[0] == '*')), (uintptr_t)h);
	}
	if (!e->path[0])
		return;
	p = arena_alloc(c->arena, sizeof(*p));
	*p = (struct sample_path){h->paths, e->path, e->flags & ANNOUNCED_ALL_ENDINGS};
	if (config_index_add(&c->index, (uintptr_t)h, span_str(p->path), (uintptr_t)p) ==
			(uintptr_t)p ||
		p->all_endings)
		h->paths = p;
}

static void add_entry(void *arg, struct announced_route *e, const struct config_route *from)
{
	struct comparison *c = arg;
	struct announced_route entry = *e;

	entry.extra = span_of(&from, sizeof(from));
	entry.path = e->path ? e->path : "";
	for (size_t i = 0; from && i < from->n_alpn; i++)
		for (const char *p = from->alpn[i]; *p; p++)
			entry.condition = (entry.condition * 131 + (uint8_t)*p) | 1ULL << 63;
	route_table_add(c->listing->table, &entry);
	add_sample(c, &entry);
}

static void add_default_backend(struct comparison *c, const struct config_listener *l)
{
	struct config_route *route = arena_alloc(c->arena, sizeof(*route));

	route->backend = l->default_backend;
	add_entry(c,
		&(struct announced_route){.pattern = "",
			.path = "",
			.flags = ANNOUNCED_BACKEND,
			.priority = INT32_MIN,
			.rules = span_str("")},
		route);
}

static struct side list_side(struct comparison *c, const struct config *config)
{
	struct listed *all = arena_array(c->arena, config->n_listeners, sizeof(*all));

	for (size_t i = 0; i < config->n_listeners; i++) {
		const struct config_listener *l = &config->listeners[i];

		c->listing = &all[i];
		*c->listing = (struct listed){
			.config = config, .listener = l, .table = route_table_empty(c->arena)};
		route_listing_run(&(struct route_listing){
			l, l->tls ? l->tls->certs : NULL, NULL, add_entry, c});
		if (l->default_backend >= 0)
			add_default_backend(c, l);
	}
	return (struct side){all, config->n_listeners};
}

/* Clients know a listener by its address. Its name comes second, and its port third. */
static unsigned likeness(const struct config_listener *a, const struct config_listener *b)
{
	unsigned score = text_eq(a->name, b->name) ? 2 : 0;

	for (size_t i = 0; i < a->n_binds; i++)
		for (size_t k = 0; k < b->n_binds; k++)
			score |= (addr_eq(&a->binds[i].addr, &b->binds[k].addr) ? 4 : 0) |
				 (a->binds[i].addr.port == b->binds[k].addr.port);
	return score;
}

static void pair_listeners(struct comparison *c)
{
	for (struct listed *n = c->next.all; n < c->next.all + c->next.n; n++) {
		unsigned best = 0;

		for (const struct listed *o = c->old.all; o < c->old.all + c->old.n; o++) {
			unsigned score = likeness(o->listener, n->listener);

			if (score > best) {
				best = score;
				n->before = o;
			}
		}
	}
}

static const struct config_route *route_of(const struct announced_route *e)
{
	const struct config_route *route;

	memcpy(&route, e->extra.p, sizeof(route));
	return route;
}

/* Returns the next wildcard or catch-all that covers `name`, from *cursor on. */
static const struct host *next_cover(const struct comparison *c, const char *name, size_t *cursor)
{
	for (size_t n = strlen(name); ++*cursor <= n;) {
		const struct host *h =
			!name[*cursor] || (name[*cursor] == '.' && *cursor > (name[0] == '*'))
				? find_host(c, name + *cursor)
				: NULL;

		if (h)
			return h;
	}
	return NULL;
}

static const char *sentence(struct comparison *c, const struct listed *l, const char *host,
	const char *path, const char *what)
{
	return arena_printf(c->arena, "%s%s%s%s %s", host[0] ? "" : "listener ",
		host[0] ? host : l->listener->name, path[0] && !host[0] ? " at " : "", path, what);
}

static void report_once(struct comparison *c, const char *text)
{
	struct loss *loss;

	if (config_index_add(&c->index, SCOPE_REPORTS, span_str(text), (uintptr_t)text) !=
		(uintptr_t)text)
		return;
	*c->last_loss = loss = arena_alloc(c->results, sizeof(*loss));
	c->last_loss = &loss->next;
	loss->text = arena_strdup(c->results, text);
}

/* --- hosts that go --- */

/* Notes in `served` which hosts the new configuration has. The scope is 0 for a route that serves content. For
 * a redirect and a catch-all it is the old listener, because these replace only a route of that listener. */
static void index_served(const struct comparison *c, struct config_index *served)
{
	for (const struct listed *n = c->next.all; n < c->next.all + c->next.n; n++)
		for (const struct announced_route *e = NULL; (e = route_table_next(n->table, e));) {
			const struct config_route *r = route_of(e);

			if (r && e->pattern[0] && !config_route_is_redirect(r))
				config_index_add(served, 0, span_str(e->pattern), 0);
			else if (r && n->before)
				config_index_add(
					served, (uintptr_t)n->before, span_str(e->pattern), 0);
		}
}

static bool is_served(
	const struct config_index *served, const struct listed *old, const char *pattern)
{
	return config_index_find(served, 0, span_str(pattern)) != CONFIG_INDEX_NONE ||
	       config_index_find(served, (uintptr_t)old, span_str(pattern)) != CONFIG_INDEX_NONE;
}

static void find_gone_hosts(struct comparison *c)
{
	struct config_index served = {.arena = c->arena};

	index_served(c, &served);
	for (const struct listed *o = c->old.all; o < c->old.all + c->old.n; o++)
		for (const struct announced_route *e = NULL; (e = route_table_next(o->table, e));) {
			bool stays = !route_of(e) || e->flags & ANNOUNCED_DISCOVERED ||
				     is_served(&served, o, e->pattern) ||
				     (!e->pattern[0] && !(e->flags & ANNOUNCED_BACKEND));
			const struct host *cover;

			for (size_t at = 0; !stays && (cover = next_cover(c, e->pattern, &at));)
				stays = cover->pattern[0] && is_served(&served, o, cover->pattern);
			if (stays)
				continue;
			find_host(c, e->pattern)->is_gone = e->pattern[0];
			report_once(
				c, sentence(c, o, e->pattern, "",
					   e->pattern[0] ? LOSS_OF_HOST : LOSS_OF_DEFAULT_ROUTE));
		}
}

/* --- rules --- */

struct sample {
	const struct host *host;
	const char *path, *shown_path;
	uint64_t condition; /* the only one that holds, or 0 */
};

/* Where a sample request ends. */
struct outcome {
	const struct listed *at;
	const struct announced_route *entry;
	const struct config_route *route;
	struct access_set rules;
	struct access_rule
		with_inherited[2 * INHERITANCE_MATCHES_MAX]; /* `rules` may refer to it */
};

static enum route_test holds(void *arg, const struct announced_route *route)
{
	return route->condition == ((const struct sample *)arg)->condition ? ROUTE_TEST_HOLDS
									   : ROUTE_TEST_FAILS;
}

static struct route_query query_of(const struct sample *s)
{
	return (struct route_query){.host = span_str(s->host->pattern), .path = span_str(s->path)};
}

static struct inheritance_match match_of(const struct announced_route *e)
{
	return (struct inheritance_match){route_of(e), HOSTNAME_SIZE - strlen(e->pattern)};
}

static void add_inherited(struct outcome *o, const struct route_query *query)
{
	struct inheritance h = {o->at->listener, o->route, 1, {match_of(o->entry)}};
	struct access_list *list = &o->rules.of_route;
	const struct access_rule *rule;
	struct route_candidates below;

	if (!o->route->may_inherit || list->n > INHERITANCE_MATCHES_MAX)
		return;
	route_table_find_below(o->at->table, query, o->entry, &below);
	for (size_t i = 0; i < below.n && h.n < INHERITANCE_MATCHES_MAX; i++)
		h.all[h.n++] = match_of(below.all[i]);
	for (size_t i = 0; i < list->n; i++)
		o->with_inherited[i] = list->rules[i];
	list->rules = o->with_inherited;
	for (struct inheritance_cursor at = {0};
		list->n < 2 * INHERITANCE_MATCHES_MAX && (rule = inheritance_next(&h, &at));)
		o->with_inherited[list->n++] = *rule;
}

/* Returns false if the request gets no route, or only a redirect. */
static bool follow(const struct listed *l, struct sample s, struct outcome *ret)
{
	struct route_query query = query_of(&s);
	struct route_candidates found;

	query.test = holds;
	query.arg = &s;
	route_table_find(l->table, &query, &found);
	if (!found.is_routed)
		return false;
	ret->at = l;
	ret->entry = found.all[0];
	ret->route = route_of(found.all[0]);
	ret->rules = access_of_host(
		l->listener, ret->route, access_client_policy(l->listener, query.host));
	ret->rules.of_listener = l->listener->access->all;
	add_inherited(ret, &query);
	return !config_route_is_redirect(ret->route);
}

static bool have_one_backend(const struct outcome *a, const struct outcome *b)
{
	const struct config_backend *x, *y;

	if (!config_route_has_backends(a->route) || !config_route_has_backends(b->route) ||
		a->route->backend < 0 || b->route->backend < 0)
		return false;
	x = &a->at->config->backends[a->route->backend];
	y = &b->at->config->backends[b->route->backend];
	for (size_t i = 0; y->n_servers > 0 && i < x->n_servers; i++)
		if (addr_eq(&x->servers[i].addr, &y->servers[0].addr) &&
			y->servers[0].addr.family != AF_UNSPEC)
			return true;
	return text_eq(x->name, y->name);
}

/* A rule with other settings is no loss, or each new user would raise a question. */
static bool is_lost(const struct sample *s, const struct outcome *old, const struct outcome *next,
	const struct access_rule *rule)
{
	struct access_comparison c = {next->rules, old->rules, ACCESS_SAME_NUMBER, 0};

	/* A maintenance page protects nothing, and neither does the response to unknown hosts. */
	if (rule->kind == ANNOUNCED_RULE_REFUSAL)
		return old->route->respond.status < 500 && !access_admits_few(next->rules) &&
		       (old->entry->path[0] || old->entry->condition ||
			       (old->entry->pattern[0] &&
				       text_eq(old->entry->pattern, s->host->pattern)));
	if (rule->kind == ANNOUNCED_RULE_ALLOW &&
		access_restricts(old->rules, ACCESS_ADDRESS_LIST) != ACCESS_YES)
		return false;
	if (rule->kind == ANNOUNCED_RULE_ALLOW &&
		access_restricts(next->rules, ACCESS_ADDRESS_LIST) != ACCESS_YES)
		return true;
	return access_keeps(&c, rule) != ACCESS_YES;
}

static void compare_rules(struct comparison *c, const struct sample *s, const struct outcome *old,
	const struct outcome *next)
{
	const char *host = s->host->pattern;
	struct access_rule rule;

	/* A new host does not inherit the rules of a default route to other servers. */
	if ((s->host->is_gone || (host[0] && !old->entry->pattern[0] && !old->entry->path[0])) &&
		!have_one_backend(old, next))
		return;
	for (size_t at = 0; access_next(&old->rules, &at, &rule);) {
		const char *what;

		if (!is_lost(s, old, next, &rule))
			continue;
		what = arena_printf(c->arena, "loses %s", access_rule_name(rule.kind));
		if (config_index_find(&c->index, SCOPE_REPORTS,
			    span_str(sentence(c, next->at, host, "", what))) == CONFIG_INDEX_NONE)
			report_once(c, sentence(c, next->at, host, s->shown_path, what));
	}
}

static void compare_request(struct comparison *c, const struct listed *n, struct sample s)
{
	struct outcome old, next;

	if (!follow(n, s, &next) || config_route_refuses(next.route))
		return;
	if (n->before && follow(n->before, s, &old))
		return compare_rules(c, &s, &old, &next);
	/* The request is new on this listener, which may bypass the rules of another. */
	for (const struct listed *o = c->old.all; o < c->old.all + c->old.n; o++)
		if (follow(o, s, &old) && ((old.entry->pattern[0] && next.entry->pattern[0]) ||
						  have_one_backend(&old, &next)))
			compare_rules(c, &s, &old, &next);
}

static void compare_path(struct comparison *c, struct sample s)
{
	struct route_query query = query_of(&s);
	struct route_candidates found;

	for (const struct listed *n = c->next.all; n < c->next.all + c->next.n; n++) {
		const struct listed *both[] = {n, n->before};

		compare_request(c, n, s);
		for (size_t i = 0; i < 2 && both[i]; i++) {
			route_table_find(both[i]->table, &query, &found);
			for (size_t k = found.is_routed; k < found.n; k++)
				compare_request(c, n,
					(struct sample){s.host, s.path, s.shown_path,
						found.all[k]->condition});
		}
	}
}

/* Tries a path, one below it, and one with another ending. No route is likely to name the last two. */
static void compare_around(struct comparison *c, const struct host *h, const struct sample_path *p)
{
	compare_path(c, (struct sample){h, p->path[0] ? p->path : "/", p->path, 0});
	compare_path(c, (struct sample){h,
				arena_printf(c->arena, "%s%s~", p->path,
					text_ends(p->path, "/") ? "" : "/"),
				p->path, 0});
	if (p->all_endings)
		compare_path(
			c, (struct sample){h, arena_printf(c->arena, "%s~", p->path), p->path, 0});
}

static void compare_hosts(struct comparison *c)
{
	for (const struct host *h = c->hosts, *cover; h; h = h->next) {
		compare_around(c, h, &(struct sample_path){.path = ""});
		for (const struct sample_path *p = h->paths; p; p = p->next)
			compare_around(c, h, p);
		for (size_t at = 0; (cover = next_cover(c, h->pattern, &at));)
			for (const struct sample_path *p = cover->paths;
				p && c->n_inherited++ < INHERITED_PATHS_MAX; p = p->next)
				compare_around(c, h, p);
	}
}

const struct loss *removed_rules_find(const struct config *old, const struct config *next,
	struct arena *arena, struct arena *scratch)
{
	struct comparison c = {.arena = scratch, .results = arena, .index.arena = scratch};

	c.last_host = &c.hosts;
	c.last_loss = &c.losses;
	c.old = list_side(&c, old);
	c.next = list_side(&c, next);
	pair_listeners(&c);
	find_gone_hosts(&c);
	compare_hosts(&c);
	return c.losses;
}
