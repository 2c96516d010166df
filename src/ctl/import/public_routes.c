#include "ctl/import/public_routes.h"

#include "ctl/import/selector.h"
#include "hostmatch/precedence.h"

#include <string.h>

enum { STEPS_MAX = 200000000 };

/* A login or an allow list. The importers write no `deny` for HTTP routes. */
struct rule {
	const struct conf *setting;
	const struct rule *next;
};

struct route {
	struct conf *conf;
	const struct conf *hosts; /* the first one; its text is "" if the route has none */
	const char *path;
	const struct rule *rules;
	bool is_block;
};

struct table {
	struct import *im;
	const struct conf *listener;
	size_t index;		  /* of the listener */
	const struct rule *rules; /* of the listener */
	struct route *routes;
	const struct selector **selectors;
	size_t n, steps;
};

static const struct import_place result = {"result", 0};

static const struct conf *first_of(const struct conf *group, const char *key)
{
	const struct conf *list = conf_find(group, key);

	return list ? list->first : NULL;
}

static const char *text_of(const struct conf *group, const char *key)
{
	const struct conf *c = conf_find(group, key);

	return c ? c->text : NULL;
}

/* --- rules --- */

/* Prepends the rules of a route, a listener or a named middleware. */
static const struct rule *add_rules(
	struct table *t, const struct conf *group, const struct rule *all)
{
	static const char *const keys[] = {"allow", "auth", "forward_auth"};

	for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
		const struct rule rule = {conf_find(group, keys[i]), all};

		if (!conf_is_empty(rule.setting))
			all = memcpy(arena_alloc(t->im->arena, sizeof(rule)), &rule, sizeof(rule));
	}
	for (const struct conf *name = first_of(group, "middleware"); name; name = name->next)
		for (const struct conf *m = first_of(t->im->conf, "middleware"); m; m = m->next)
			if (text_eq(text_of(m, "name"), name->text))
				all = add_rules(t, m, all);
	return all;
}

static bool is_login(const struct rule *rule)
{
	return !text_eq(rule->setting->key, "allow");
}

/* Tests for a login or an allow list, as `login` says, that keeps strangers out. */
static bool restricts(const struct rule *all, bool login)
{
	for (; all; all = all->next) {
		bool is_wide = false;

		for (const struct conf *c = all->setting->first; !is_login(all) && c; c = c->next)
			is_wide |=
				c->text && (text_ends(c->text, "/0") || text_ends(c->text, "/1"));
		if (is_login(all) == login && !is_wide)
			return true;
	}
	return false;
}

/* A realm does not change who can log in. */
static const struct conf *essence(const struct rule *rule)
{
	const struct conf *file = conf_find(rule->setting, "users"),
			  *entries = conf_find(rule->setting, "entries");

	return !file == !entries ? rule->setting : file ? file : entries;
}

static bool includes(const struct rule *all, const struct rule *rule)
{
	while (all && !conf_equal(essence(all), essence(rule)))
		all = all->next;
	return all != NULL;
}

/* Returns a rule of `from` that `heir` neither has nor replaces with one of the same kind, or NULL. */
static const struct rule *lacking_rule(
	const struct table *t, const struct route *heir, const struct route *from)
{
	const struct conf *match = conf_find(from->conf, "match");
	bool is_within = text_starts(heir->path, from->path) &&
			 (!match || conf_equal(match, conf_find(heir->conf, "match")));

	for (const struct rule *rule = from->rules; rule; rule = rule->next)
		if (!includes(heir->rules, rule) && !includes(t->rules, rule) &&
			!(is_within && restricts(heir->rules, is_login(rule))))
			return rule;
	return NULL;
}

/* --- servers --- */

static const struct conf *first_server(struct table *t, const char *backend)
{
	for (const struct conf *b = first_of(t->im->conf, "backends"); b; b = b->next, t->steps++)
		if (text_eq(text_of(b, "name"), backend))
			return first_of(b, "servers");
	return NULL;
}

static bool share_server(struct table *t, const char *a, const char *b)
{
	const struct conf *others = first_server(t, b);

	for (const struct conf *x = first_server(t, a); x; x = x->next)
		for (const struct conf *y = others; y; y = y->next, t->steps++)
			if (text_eq(x->text ? x->text : text_of(x, "address"),
				    y->text ? y->text : text_of(y, "address")))
				return true;
	return text_eq(a, b);
}

/* Each of the two is a route, or a share of its split. */
static bool share_servers(struct table *t, const struct conf *a, const struct conf *b)
{
	for (const struct conf *share = first_of(a, "split"); share; share = share->next)
		if (share_servers(t, b, share))
			return true;
	if (!text_of(a, "backend"))
		return false;
	if (first_of(b, "split"))
		return share_servers(t, b, a);
	return text_of(b, "backend") &&
	       share_server(t, text_of(a, "backend"), text_of(b, "backend"));
}

/* --- pairs of routes --- */

static bool lists_host(struct table *t, const struct route *r, const char *host, bool or_wider)
{
	for (const struct conf *c = r->hosts; c; c = c->next, t->steps++)
		if (or_wider ? precedence_host_covers(c->text, host) : text_eq(c->text, host))
			return true;
	return false;
}

static bool find(
	struct table *t, size_t heir, size_t from, const char *host, const char *other_host)
{
	return t->steps < STEPS_MAX && selector_find(&(struct selector_search){host, t->selectors,
							     heir, t->selectors[from], other_host},
					       &t->steps);
}

/* A route with a more specific host is a site of its own, and inherits nothing. */
static bool takes_requests(struct table *t, size_t heir, size_t from)
{
	for (const struct conf *host = t->routes[from].hosts; host; host = host->next)
		if (lists_host(t, &t->routes[heir], host->text, true) &&
			find(t, heir, from, host->text, NULL))
			return true;
	return false;
}

static bool is_exact_name(const char *host)
{
	return host[0] && host[0] != '*';
}

/* A route with several exact names gets the rules that protect its servers under any of them. */
static bool serves_under_other_name(struct table *t, size_t heir, size_t from)
{
	const struct route *r = &t->routes[heir], *other = &t->routes[from];
	const struct conf *shared = r->hosts;

	while (shared &&
		!(is_exact_name(shared->text) && lists_host(t, other, shared->text, false)))
		shared = shared->next;
	if (!shared || !r->hosts->next || !share_servers(t, r->conf, other->conf))
		return false;
	for (const struct conf *host = r->hosts; host; host = host->next)
		if (is_exact_name(host->text) && !lists_host(t, other, host->text, false) &&
			find(t, heir, from, host->text, shared->text))
			return true;
	return false;
}

/* Tests whether `other` protects only paths that the route excludes with `not`. The route gets the other spellings
 * of those paths, which `public` would open. */
static bool gets_spellings(struct table *t, size_t heir, size_t other)
{
	const struct route *r = &t->routes[heir], *o = &t->routes[other];
	const struct selector *pair[] = {t->selectors[heir], t->selectors[other]};
	bool is_protected =
		o->is_block || (lacking_rule(t, r, o) && share_servers(t, r->conf, o->conf));

	if (!is_protected || !text_starts(o->path, r->path) || t->steps >= STEPS_MAX)
		return false;
	for (const struct conf *a = r->hosts; a; a = a->next)
		for (const struct conf *b = o->hosts; b; b = b->next, t->steps++)
			if (precedence_host_covers(a->text, b->text) ||
				precedence_host_covers(b->text, a->text))
				return !selector_find(
					&(struct selector_search){"", pair, 0, pair[1], NULL},
					&t->steps);
	return false;
}

/* --- marking --- */

static bool is_status_page(const struct route *r)
{
	return conf_find(conf_find(r->conf, "respond"), "status_page") != NULL;
}

static bool can_inherit(const struct table *t, size_t i)
{
	const struct route *r = &t->routes[i];
	bool has_content =
		conf_find(r->conf, "backend") || conf_find(r->conf, "split") || is_status_page(r);

	return has_content && !conf_find(r->conf, "public") && !selector_is_exempt(t->selectors[i]);
}

/* Returns the index of a route from which `heir` would inherit, or t->n. */
static size_t find_source(struct table *t, size_t heir)
{
	for (size_t from = 0; from < t->n; from++)
		if (from != heir && t->routes[from].rules &&
			lacking_rule(t, &t->routes[heir], &t->routes[from]) &&
			(from > heir ? takes_requests : serves_under_other_name)(t, heir, from))
			return from;
	return t->n;
}

static bool would_open_spellings(struct table *t, size_t heir)
{
	if (!selector_tests_path(t->selectors[heir], true))
		return false;
	for (size_t other = 0; other < t->n; other++)
		if (other != heir && selector_tests_path(t->selectors[other], false) &&
			gets_spellings(t, heir, other))
			return true;
	return false;
}

/* Tests whether only its default keeps a status page private. `public` lifts that default. */
static bool needs_private_list(const struct table *t, const struct route *r)
{
	return is_status_page(r) && !restricts(r->rules, true) && !restricts(r->rules, false) &&
	       !restricts(t->rules, true) && !restricts(t->rules, false);
}

/* These are the networks of addr_is_private(). */
static void add_private_list(struct table *t, struct route *r)
{
	static const char *const networks[] = {"10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8",
		"169.254.0.0/16", "172.16.0.0/12", "192.168.0.0/16", "::1", "fc00::/7",
		"fe80::/10"};

	conf_remove(r->conf, "allow");
	for (size_t i = 0; i < sizeof(networks) / sizeof(networks[0]); i++)
		conf_append(r->conf, "allow", networks[i]);
	r->rules = add_rules(t, r->conf, NULL);
}

static const char *describe(const struct table *t, size_t i)
{
	const struct route *r = &t->routes[i];

	return arena_printf(t->im->arena, "routes[%zu] (%.100s%.100s)", i, r->hosts->text,
		r->path[0] ? r->path : "/");
}

static void mark(struct table *t, size_t heir, size_t from)
{
	struct route *r = &t->routes[heir];
	const char *rule = is_login(lacking_rule(t, r, &t->routes[from])) ? "login" : "allow list";
	bool needs_list = needs_private_list(t, r);

	if (would_open_spellings(t, heir))
		return import_report(t->im, IMPORT_DIFFERS, result,
			"listeners[%zu].%s: inherits the %s of %s; `public = true` would drop "
			"that, but also open the other spellings of a protected path that this "
			"route excludes",
			t->index, describe(t, heir), rule, describe(t, from));
	if (needs_list)
		add_private_list(t, r);
	conf_bool(r->conf, "public", true);
	import_report(t->im, IMPORT_NOTE, result,
		"listeners[%zu].%s: has public = true%s, because the old proxy let its requests "
		"skip the %s of %s; if that was a mistake, remove the mark",
		t->index, describe(t, heir), needs_list ? " and admits private addresses" : "",
		rule, describe(t, from));
}

static struct route read_route(struct table *t, struct conf *c)
{
	static const struct conf any_host = {.type = CONF_STRING, .text = ""};
	const char *path = text_of(c, conf_find(c, "path") ? "path" : "path_prefix");
	const char *status = text_of(conf_find(c, "respond"), "status");

	return (struct route){c, first_of(c, "host") ? first_of(c, "host") : &any_host,
		path && path[1] ? path : "", add_rules(t, c, NULL), status && status[0] == '4'};
}

/* Goes backwards, because a status page can gain an allow list, which the earlier routes would inherit. */
static void mark_listener(struct table *t)
{
	const struct conf *list = conf_find(t->listener, "routes");
	size_t n = 0;

	for (const struct conf *c = list->first; c; c = c->next)
		n++;
	t->rules = add_rules(t, t->listener, NULL);
	t->routes = arena_array(t->im->arena, n, sizeof(*t->routes));
	t->selectors = arena_array(t->im->arena, n, sizeof(struct selector *));
	t->n = 0;
	for (struct conf *c = list->first; c; c = c->next, t->n++) {
		t->routes[t->n] = read_route(t, c);
		t->selectors[t->n] = selector_new(c);
	}
	for (size_t heir = n, from; heir-- > 0 && t->steps < STEPS_MAX;)
		if (can_inherit(t, heir) && (from = find_source(t, heir)) < n)
			mark(t, heir, from);
}

void public_routes_mark(struct import *im)
{
	struct table t = {.im = im, .listener = first_of(im->conf, "listeners")};

	for (; t.listener && !im->counts[IMPORT_ERROR]; t.listener = t.listener->next, t.index++)
		if (text_eq(text_of(t.listener, "mode"), "http") && first_of(t.listener, "routes"))
			mark_listener(&t);
	if (t.steps >= STEPS_MAX)
		import_report(im, IMPORT_DIFFERS, result,
			"has too many overlapping routes to compare, so some may inherit an access "
			"rule; `aegislb -c` lists them");
}
