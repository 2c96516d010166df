#include "config-build.h"

#include "runtime/access/folder.h"

#include "config/access/prepare.h"
#include "config/access/protected_paths.h"
#include "config/access/rewrites.h"
#include "config/routing/condition.h"
#include "files/protocol.h"
#include "http/bytes.h"
#include "runtime/access/inherited.h"
#include "runtime/access/routers.h"
#include "runtime/route.h"

#include <limits.h>

enum { URL_SIZE = 2 * FILES_PATH_SIZE };

static bool lacks(const struct folder_request *q, const struct access_rule *rule)
{
	struct access_comparison c = {
		.have = access_of_route(q->route), .policy = ACCESS_SAME_RULES};

	return access_keeps(&c, rule) != ACCESS_YES && !q->has_passed(q, rule);
}

static bool lacks_rule_of(const struct folder_request *q, const struct config_route *other)
{
	struct access_set rules = access_of_route(other);
	struct access_rule rule;

	/* The second is a redirect or a page for the clients that must stay out. */
	if (config_route_refuses(other) || (!config_route_has_backends(other) && other->match &&
						   condition_tests_client(other->match)))
		return true;
	for (size_t at = 0; access_next(&rules, &at, &rule);)
		if (lacks(q, &rule))
			return true;
	return false;
}

/* Tests whether `other` is about the same file. A route that merely gets the rest of the host is not. */
static bool is_about_file(
	const struct folder_request *q, const struct config_route *other, struct span url)
{
	const struct config_route *own =
		q->route->inherits_files ? config_route_site(q->route) : q->route;

	if (access_is_subfolder(other, own))
		return true;
	return route_has_path(own, url) &&
	       (!own->match || match_condition(own->match, q->in, url) != MATCH_NO);
}

/* Returns an empty span if the URL is too long. */
static struct span url_of(
	const struct folder_request *q, const char *directory, const char *name, char buf[URL_SIZE])
{
	struct wire_writer w = wire_write(buf, URL_SIZE);

	wire_put_bytes(&w, config_route_mount(q->route));
	wire_put_text(&w, directory);
	wire_put_text(&w, name);
	return span_of(buf, w.failed ? 0 : wire_written(&w));
}

/* Does what find_rule() does, for the rules that the file's route inherits, and those of its other names. */
static int find_added_rule(const struct folder_request *q, const struct config_route *taker,
	struct span url, bool has_other_names)
{
	struct added_rules added;

	added_rules_clear(&added);
	/* An application or a redirect may hide the file's own URL, but not its other names. */
	if (has_other_names)
		added_rules_search(&added, taker->files ? taker : q->route, q->in, url);
	if (!has_other_names || !taker->files)
		inherited_find(&added, taker, q->in, url);
	for (size_t i = 0; i < added.n; i++)
		if (lacks(q, &added.all[i].rule))
			return (int)(added.all[i].from - q->in->listener->routes);
	return added.has_failed ? ROUTE_MATCH_LIMIT : ROUTE_NONE;
}

/* Returns the route whose access rule the request lacks, ROUTE_NONE, or another error of the routing. */
static int find_rule(
	const struct folder_request *q, const char *directory, const char *name, bool adds_rules)
{
	const struct config_listener *l = q->in->listener;
	char buf[URL_SIZE];
	struct span url = url_of(q, directory, name, buf);
	int found = url.n > 0 ? route_reading(l, q->in, url) : ROUTE_BAD_PATH;
	const struct config_route *other;

	if (found < 0)
		return found;
	other = &l->routes[found];
	if (other != q->route && !is_about_file(q, other, url))
		return ROUTE_NONE;
	if (other != q->route && lacks_rule_of(q, other))
		return found;
	return find_added_rule(q, other, url, adds_rules && q->route->may_get_rules);
}

bool folder_protects(const struct folder_request *q, const char *directory, const char *name)
{
	return find_rule(q, directory, name, true) != ROUTE_NONE;
}

/* The request has met the rules of the page's other names, because its own path is one of them. */
bool folder_protects_page(const struct folder_request *q, const char *path)
{
	int found = find_rule(q, path, FILES_PAGE_ENDING, false);
	char buf[URL_SIZE];

	if (found < 0 || !folder_is_opened_on_purpose(q))
		return found != ROUTE_NONE;
	/* The entry is an exception to the rules that would otherwise get its path, and not to the page's own. */
	return !route_matches(&q->in->listener->routes[found], q->in, url_of(q, path, "", buf));
}

/* A rewrite to one fixed path publishes that file on purpose. */
static bool is_fixed_result(const struct folder_request *q)
{
	const struct config_listener *l = q->in->listener;
	const struct rewrites *w = l->access->rewrites;
	const struct reach *reach = w ? &w->reaches[q->route - l->routes] : NULL;

	return reach && reach->is_fixed && span_eq(q->in->request->path, span_str(reach->literal));
}

bool folder_refuses_rewrite(const struct folder_request *q, const char *path)
{
	int found = is_fixed_result(q) ? ROUTE_NONE : find_rule(q, path, "", true);
	const struct config_route *other;

	if (found < 0 || config_route_mount(q->route).n > 0)
		return found != ROUTE_NONE;
	/* The rewrite's own check has compared the same URL, but takes a subfolder for another server. */
	other = &q->in->listener->routes[found];
	return config_route_mount(other).n > 0 && access_is_subfolder(other, q->route);
}

/* --- listings --- */

struct listed {
	const struct folder_request *q;
	const char *directory;
	struct span url; /* of the directory */
	const struct config_route *route;
	struct wire_writer *w;
};

/* Tests whether the route also takes the names that only start with this one. */
static bool is_prefix(const struct listed *d, const char *name)
{
	char buf[URL_SIZE + 1];
	struct span url = url_of(d->q, d->directory, name, buf);

	buf[url.n] = '_';
	return route_matches(d->route, d->q->in, span_of(buf, url.n + 1));
}

/* Writes the name in the directory that `path` stands for, if that is protected. */
static void write_name(const struct listed *d, struct span path)
{
	char name[NAME_MAX + 2];
	size_t n = path.n - d->url.n;

	if (path.n <= d->url.n || n >= sizeof(name) ||
		!http_same(span_of(path.p, d->url.n), d->url))
		return;
	*(char *)mempcpy(name, path.p + d->url.n, n) = '\0';
	n = strcspn(name, "/");
	if (n == 0 || (name[n] && name[n + 1]) || !folder_protects(d->q, d->directory, name))
		return;
	files_path_encode(d->w, span_of(name, n));
	wire_put_text(d->w, !name[n] && is_prefix(d, name) ? "* " : " ");
}

static void write_names(const struct listed *d, const struct config_condition *c)
{
	if (c->kind == CONDITION_PATH)
		write_name(d, protected_path_of(c));
	for (size_t i = 0; c->kind != CONDITION_NONE && i < c->n_children; i++)
		write_names(d, &c->children[i]);
}

void folder_write_protected_names(
	const struct folder_request *q, const char *directory, struct wire_writer *w)
{
	const struct config_listener *l = q->in->listener;
	char buf[URL_SIZE];
	struct listed d = {q, directory, url_of(q, directory, "", buf), NULL, w};

	for (int at = hostmatch_find(l->match, q->in->host); at >= 0; at = l->hosts[at].next)
		for (size_t i = 0; i < l->hosts[at].n_routes && !w->failed; i++) {
			d.route = &l->routes[l->hosts[at].routes[i]];
			write_name(&d, span_str(d.route->path));
			if (d.route->match)
				write_names(&d, d.route->match);
		}
}

bool folder_has_other_routes(const struct folder_request *q)
{
	const struct config_listener *l = q->in->listener;
	int at = hostmatch_find(l->match, q->in->host);

	return at < 0 || q->route->may_inherit || l->hosts[at].n_routes > 1 ||
	       l->hosts[at].next >= 0;
}
