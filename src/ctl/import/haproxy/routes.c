/* Puts HTTP routes into their final form: hosts and paths as keys of the route, priorities where
 * the order matters, and named middleware for repeated settings. */
#include "ctl/import/haproxy/internal.h"

enum { ROUTES_MAX = 32767, MIDDLEWARE_MAX = 1000 };

static const char *const shareable[] = {"error_pages", "auth", "rewrite", "compress", "headers"};

const char *hap_middleware(struct haproxy *h, const char *name, const struct conf *settings)
{
	struct conf *list = conf_list(h->im->conf, "middleware"), *entry;
	const char *stem = arena_printf(h->a, "%.55s", import_name(h->im, name));

	for (const struct conf *m = list->first; m; m = m->next) {
		const struct conf rest = {.first = m->first->next};

		hap_spend(h, 20);
		if (text_starts(m->first->text, stem) && conf_equal(&rest, settings))
			return m->first->text;
	}
	name = hap_unique_name(h, list, name);
	entry = conf_group(list, NULL);
	conf_string(entry, "name", name);
	for (const struct conf *c = settings->first; c; c = c->next)
		conf_copy(entry, c->key, c);
	return name;
}

static bool same_selector(const struct conf *a, const struct conf *b)
{
	static const char *const keys[] = {"path_prefix", "path", "match"};

	for (size_t i = 0; i < 3; i++)
		if (!conf_equal(conf_find(a, keys[i]), conf_find(b, keys[i])))
			return false;
	return true;
}

/* aegislb refuses a host, path and condition that an earlier route has. */
static bool is_shadowed(
	struct haproxy *h, const struct conf *routes, const struct conf *route, const char *host)
{
	for (const struct conf *r = routes->first; r; r = r->next) {
		const struct conf *hosts = conf_find(r, "host");

		hap_spend(h, 10);
		if ((!hosts || (host && hap_listed(hosts, host))) && same_selector(r, route))
			return true;
	}
	return false;
}

/* Returns the keys that select the route's requests, or NULL if earlier routes get them all. */
static struct conf *selector_of(
	struct haproxy *h, const struct conf *routes, const struct conf *from)
{
	struct conf *match = hap_clone(h, conf_find(from, "match")), *route = conf_new(h->a);
	const struct conf *hosts = conf_find(match, "host"),
			  *prefix = conf_find(match, "path_prefix");
	const struct conf *exact = conf_find(match, "path_exact");

	/* Without a rewrite, the status page accepts only its own paths as keys of the route. */
	if (conf_find(conf_find(from, "respond"), "status_page") && !conf_find(from, "rewrite"))
		prefix = exact = NULL;
	conf_remove(match, "host");
	conf_list(route, "host");
	if (prefix && !prefix->first->next) {
		conf_copy(route, "path_prefix", prefix->first);
		conf_remove(match, "path_prefix");
	} else if (exact && !exact->first->next) {
		conf_copy(route, "path", exact->first);
		conf_bool(route, "exact", true);
		conf_remove(match, "path_exact");
	}
	if (match->first)
		conf_copy(route, "match", match);
	for (const struct conf *host = hosts ? hosts->first : NULL; host; host = host->next)
		if (!is_shadowed(h, routes, route, host->text))
			conf_append(route, "host", host->text);
	if (hosts)
		return conf_find(route, "host")->first ? route : NULL;
	conf_remove(route, "host");
	return is_shadowed(h, routes, route, NULL) ? NULL : route;
}

/* Tests whether aegislb's own precedence is the file's order. */
static bool has_natural_order(const struct conf *routes)
{
	size_t n = 0, with_host = 0;
	bool simple = true;

	for (const struct conf *r = routes->first; r && r->next; r = r->next, n++) {
		const struct conf *hosts = conf_find(r, "host");

		with_host += hosts != NULL;
		simple &= !conf_find(r, "match") && !conf_find(r, "path") &&
			  !conf_find(r, "path_prefix");
		for (const struct conf *host = hosts ? hosts->first : NULL; host; host = host->next)
			simple &= host->text[0] != '*';
	}
	return n <= 1 || (simple && with_host == n);
}

void hap_order_routes(struct hap_listener *l)
{
	struct haproxy *h = l->h;
	struct conf *selectors = conf_list(conf_new(h->a), "routes");
	const struct conf **sources = arena_array(h->a, l->n_routes, sizeof(*sources));
	size_t n = 0, i = 0;
	bool natural;

	for (const struct conf *from = l->routes->first; from; from = from->next) {
		const struct conf *selector = selector_of(h, selectors, from);

		if (selector) {
			conf_copy(selectors, NULL, selector);
			sources[n++] = from;
		}
	}
	if (n > ROUTES_MAX)
		hap_report(h, IMPORT_ERROR, l->frontend->head, "needs more than %d routes",
			ROUTES_MAX);
	natural = has_natural_order(selectors);
	for (const struct conf *selector = selectors->first; selector;
		selector = selector->next, i++) {
		struct conf *route = conf_group(conf_list(l->conf, "routes"), NULL);

		if (!natural && selector->next)
			conf_int(route, "priority", 10 * (long long)(n - 1 - i));
		for (const struct conf *c = selector->first; c; c = c->next)
			conf_copy(route, c->key, c);
		for (int actions = 0; actions < 2; actions++)
			for (const struct conf *c = sources[i]->first; c; c = c->next)
				if (!hap_eq(c->key, "match") &&
					hap_among(c->key, "backend|respond|redirect") == actions)
					conf_copy(route, c->key, c);
		if (sources[i]->comment)
			conf_comment(route, "%.*s", (int)strcspn(sources[i]->comment, "\n"),
				sources[i]->comment);
	}
}

/* A route with a backend, and a copy of its middleware keys. */
struct user {
	struct conf *route, *settings;
	const char *listener;
	struct user *next;
};

static struct user *find_users(struct haproxy *h)
{
	struct user *users = NULL, **tail = &users;

	for (struct conf *l = conf_list(h->im->conf, "listeners")->first; l; l = l->next) {
		const struct conf *routes = conf_find(l, "routes");

		for (struct conf *r = routes ? routes->first : NULL; r; r = r->next) {
			struct user u = {r, conf_new(h->a), conf_find(l, "name")->text, NULL};

			for (size_t i = 0; i < sizeof(shareable) / sizeof(shareable[0]); i++)
				if (!conf_is_empty(conf_find(r, shareable[i])))
					conf_copy(u.settings, shareable[i],
						conf_find(r, shareable[i]));
			if (!u.settings->first || !conf_find(r, "backend"))
				continue;
			*tail = memcpy(arena_alloc(h->a, sizeof(u)), &u, sizeof(u));
			tail = &(*tail)->next;
		}
	}
	return users;
}

static void use_middleware(struct user *u, const char *name)
{
	for (size_t i = 0; i < sizeof(shareable) / sizeof(shareable[0]); i++)
		conf_remove(u->route, shareable[i]);
	conf_append(u->route, "middleware", name);
	u->route = NULL;
}

void hap_share_middleware(struct haproxy *h)
{
	size_t n = 0;

	for (struct user *u = find_users(h); u && n < MIDDLEWARE_MAX / 2; u = u->next) {
		const char *name = NULL;

		for (struct user *other = u->next; u->route && other; other = other->next) {
			hap_spend(h, 10);
			if (!other->route || !conf_equal(u->settings, other->settings))
				continue;
			if (!name)
				name = hap_middleware(h,
					arena_printf(h->a, "%s-%s", u->listener,
						u->settings->first->key),
					u->settings);
			use_middleware(other, name);
		}
		if (name) {
			use_middleware(u, name);
			n++;
		}
	}
}
