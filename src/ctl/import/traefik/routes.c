/* Writes the routes of an HTTP listener. A route gets a priority only where aegislb's own precedence
 * would choose differently from Traefik. */
#include "ctl/import/traefik/internal.h"

enum { ENTRIES_MAX = 8192 };

/* One host and path of a router. */
struct entry {
	struct router *router;
	size_t index; /* of the place */
	const struct traefik_place *place;
	int priority;
	bool is_written;
};

struct table {
	struct entry *entries; /* in Traefik's order */
	size_t n;
};

static const char *path_of(const struct traefik_place *p)
{
	return p->path[0] ? p->path : "/";
}

static bool path_covers(const struct traefik_place *a, const struct traefik_place *b)
{
	if (a->exact)
		return b->exact && strcmp(a->path, b->path) == 0;
	return strncmp(path_of(a), path_of(b), strlen(path_of(a))) == 0;
}

static bool overlap(const struct traefik_place *a, const struct traefik_place *b)
{
	return (precedence_host_covers(a->host, b->host) ||
		       precedence_host_covers(b->host, a->host)) &&
	       (path_covers(a, b) || path_covers(b, a));
}

bool routes_have_guard(struct traefik *t, const struct conf *step, bool counts_limits)
{
	static const char *const guards[] = {"allow", "auth", "forward_auth", "respond"};
	static const char *const limits[] = {"rate_limit", "in_flight", "max_body"};
	const struct conf *names = conf_find(step, "middleware");

	for (size_t i = 0; counts_limits && i < COUNT(limits); i++)
		if (conf_find(step, limits[i]))
			return true;
	for (size_t i = 0; i < COUNT(guards); i++)
		if (conf_find(step, guards[i]))
			return true;
	for (const struct conf *name = names ? names->first : NULL; name; name = name->next)
		for (const struct conf *m = conf_find(t->im->conf, "middleware")->first; m;
			m = m->next)
			if (text_eq(conf_find(m, "name")->text, name->text) &&
				routes_have_guard(t, m, counts_limits))
				return true;
	return false;
}

static bool compete(const struct traefik *t, const struct router *a, const struct router *b)
{
	bool meet = false;
	enum kind kind;

	for (const struct entrypoint *e = t->entrypoints; e < t->entrypoints + t->n_entrypoints;
		e++)
		meet |= router_uses(a, e, &kind) && router_uses(b, e, &kind);
	for (size_t i = 0; meet && a->is.is_tcp == b->is.is_tcp && i < a->is.rule.n; i++)
		for (size_t k = 0; k < b->is.rule.n; k++)
			if (overlap(&a->is.rule.places[i], &b->is.rule.places[k]))
				return true;
	return false;
}

/* Tests whether `r` can take a request from a later router that might refuse it. */
static bool precedes_guard(struct traefik *t, const struct router *r)
{
	for (const struct router *later = r + 1; later < t->routers + t->n_routers; later++)
		if (compete(t, r, later) &&
			(!later->action || routes_have_guard(t, later->action, true)))
			return true;
	return false;
}

void routes_close_inexact(struct traefik *t)
{
	for (struct router *r = t->routers; r < t->routers + t->n_routers; r++) {
		if (r->has_query &&
			(!r->action || r->negates_query || routes_have_guard(t, r->action, true) ||
				precedes_guard(t, r)))
			r->why = "its Query decides who is admitted, and Traefik also splits a "
				 "query at \";\"";
		else if (r->has_sni_wildcard && r->action && precedes_guard(t, r))
			r->why = "its wildcard would take names with several labels from a router "
				 "with an access rule";
		else
			continue;
		import_report(t->im, IMPORT_DIFFERS, r->at, "router %s: %s; the router is closed",
			r->name, r->why);
		r->action = NULL;
		r->is.rule.match = NULL; /* otherwise a request could pass the closed route */
	}
}

static struct precedence precedence_of(const struct entry *e)
{
	return (struct precedence){e->place->path, e->place->exact ? REACH_EXACT : REACH_PREFIX,
		e->router->is.rule.match != NULL};
}

/* Tests whether `a`, which overlaps `b` and is written before it, wins at equal priority. */
static bool wins(const struct entry *a, const struct entry *b)
{
	if (strcmp(a->place->host, b->place->host) != 0)
		return precedence_host_covers(b->place->host, a->place->host);
	return precedence_compare(precedence_of(a), precedence_of(b)) <= 0;
}

static bool is_hidden(
	const struct table *table, const struct router *r, const struct traefik_place *p)
{
	for (const struct entry *e = table->entries; e < table->entries + table->n; e++) {
		const char *match = e->router->is.rule.match;

		if ((!match || text_eq(match, r->is.rule.match)) &&
			precedence_host_covers(e->place->host, p->host) && path_covers(e->place, p))
			return true;
	}
	return false;
}

static void collect(
	struct traefik *t, const struct entrypoint *e, enum kind kind, struct table *table)
{
	enum kind own;

	for (struct router *r = t->routers; r < t->routers + t->n_routers; r++) {
		size_t before = table->n;

		if (!router_uses(r, e, &own) || own != kind)
			continue;
		if (table->n + r->is.rule.n > ENTRIES_MAX) {
			import_report(t->im, IMPORT_ERROR, r->at,
				"more than %d hosts and paths on one entry point", ENTRIES_MAX);
			return;
		}
		r->is_served = true;
		for (size_t i = 0; i < r->is.rule.n; i++)
			if (!is_hidden(table, r, &r->is.rule.places[i]))
				table->entries[table->n++] =
					(struct entry){r, i, &r->is.rule.places[i], 0, false};
		if (table->n == before && r->is.rule.n > 0 && !e->redirects)
			import_report(t->im, IMPORT_UNNECESSARY, r->at,
				"router %s: never chosen on %s, because others take precedence",
				r->name, e->name);
	}
}

/* Discovered routes have priority 0. */
static void assign_priorities(struct table *table, bool has_labels)
{
	for (struct entry *a = table->entries + table->n; a-- > table->entries;) {
		a->priority = has_labels && a->router->outranks_labels;
		for (const struct entry *b = a + 1; b < table->entries + table->n; b++)
			if (b->priority >= a->priority && b->router != a->router &&
				overlap(a->place, b->place))
				a->priority = b->priority + !wins(a, b);
	}
}

/* Adds the hosts of the router's later entries that have the same path and priority. */
static void add_hosts(const struct table *table, const struct entry *first, struct conf *route)
{
	for (struct entry *e = table->entries + (first - table->entries);
		e < table->entries + table->n && e->router == first->router; e++)
		if (e->place->host[0] && e->priority == first->priority &&
			e->place->exact == first->place->exact &&
			strcmp(e->place->path, first->place->path) == 0) {
			conf_append(route, "host", e->place->host);
			e->is_written = true;
		}
}

static void write_route(struct traefik *t, const struct table *table, const struct entry *e,
	bool is_open, struct conf *listener)
{
	struct conf *route = conf_group(conf_list(listener, "routes"), NULL);
	const struct router *r = e->router;

	section_add_keys(route, traefik_rule_keys(t->arena, &r->is.rule, e->index));
	if (e->place->host[0])
		add_hosts(table, e, route);
	if (e->priority > 0)
		conf_int(route, "priority", e->priority);
	resolvers_write_route(t, r, listener, route);
	if (is_open) {
		conf_comment(route, "%s", r->name);
		section_merge(route, r->action);
		return;
	}
	conf_comment(route, "CLOSED: %s: %s", r->name,
		r->why ? r->why : "its TLS options or its ipStrategy cannot be applied");
	conf_int(conf_group(route, "respond"), "status", 503);
}

void routes_write_http(
	struct traefik *t, const struct entrypoint *e, enum kind kind, struct conf *listener)
{
	struct table table = {arena_array(t->arena, ENTRIES_MAX, sizeof(*table.entries)), 0};
	bool is_open = false;

	conf_keep(conf_list(listener, "routes"));
	collect(t, e, kind, &table);
	assign_priorities(&table, t->docker != NULL);
	for (const struct entry *x = table.entries; x < table.entries + table.n; x++) {
		if (x == table.entries || x->router != x[-1].router)
			is_open = x->router->action && tls_admit(t, e, x->router, listener) &&
				  (!(x->router->addresses & NEEDS_FORWARDED) ||
					  conf_find(listener, "client_address"));
		if (is_open && !x->is_written)
			order_check(t, x->router, listener);
		if (!x->is_written)
			write_route(t, &table, x, is_open, listener);
	}
}
