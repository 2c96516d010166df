#include "runtime/access/folder.h"

#include "config/access/prepare.h"
#include "config/access/rewrites.h"
#include "config/routing/condition.h"
#include "files/protocol.h"
#include "runtime/route.h"

#include <strings.h>

enum { URL_SIZE = 2 * FILES_PATH_SIZE };

static bool lacks_rule_of(const struct config_route *own, const struct config_route *other)
{
	/* The second is a redirect or a page for the clients that must stay out. */
	if (config_route_refuses(other) || (!config_route_has_backends(other) && other->match &&
						   condition_tests_client(other->match)))
		return true;
	return access_lacks(access_of_route(own), access_of_route(other), ACCESS_SAME_RULES);
}

/* Tests whether `inner` has the directory that `outer` has under the same URL. */
static bool is_part_of(const struct config_route *inner, const struct config_route *outer)
{
	struct span in = config_route_mount(inner), out = config_route_mount(outer);
	size_t n = strlen(outer->files->root);

	return in.n >= out.n && strncmp(inner->files->root, outer->files->root, n) == 0 &&
	       span_eq(span_str(inner->files->root + n), span_of(in.p + out.n, in.n - out.n));
}

/* Tests whether `other` is about the same file. A route that merely gets the rest of the host is not. */
static bool is_about_file(
	const struct folder_request *q, const struct config_route *other, struct span url)
{
	const struct config_route *own =
		q->route->inherits_files ? config_route_site(q->route) : q->route;

	if (other->files && is_part_of(other, own))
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

/* Returns the route whose access rule the request lacks, ROUTE_NONE, or another error of the routing. */
static int find_rule(const struct folder_request *q, const char *directory, const char *name)
{
	const struct config_listener *l = q->in->listener;
	char buf[URL_SIZE];
	struct span url = url_of(q, directory, name, buf);
	int found = url.n > 0 ? route_reading(l, q->in, url) : ROUTE_BAD_PATH;

	if (found < 0)
		return found;
	return &l->routes[found] != q->route && lacks_rule_of(q->route, &l->routes[found]) &&
			       is_about_file(q, &l->routes[found], url)
		       ? found
		       : ROUTE_NONE;
}

bool folder_protects(const struct folder_request *q, const char *directory, const char *name)
{
	return find_rule(q, directory, name) != ROUTE_NONE;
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
	int found = is_fixed_result(q) ? ROUTE_NONE : find_rule(q, path, "");
	const struct config_route *other;

	if (found < 0 || config_route_mount(q->route).n > 0)
		return found != ROUTE_NONE;
	/* The rewrite's own check has compared the same URL, but takes a subfolder for another server. */
	other = &q->in->listener->routes[found];
	return other->files && config_route_mount(other).n > 0 && is_part_of(other, q->route);
}

/* Writes the name in the directory that the path of `r` stands for, if that is protected. */
static void write_name(const struct folder_request *q, const char *directory, struct span url,
	const struct config_route *r, struct wire_writer *w)
{
	const char *name = r->path + url.n;
	size_t n;

	if (strncasecmp(r->path, (const char *)url.p, url.n) != 0)
		return;
	n = strcspn(name, "/");
	if (n == 0 || (name[n] && name[n + 1]) || !folder_protects(q, directory, name))
		return;
	files_path_encode(w, span_of(name, n));
	wire_put_text(w, r->all_endings && !name[n] ? "* " : " ");
}

void folder_write_protected_names(
	const struct folder_request *q, const char *directory, struct wire_writer *w)
{
	const struct config_listener *l = q->in->listener;
	char buf[URL_SIZE];
	struct span url = url_of(q, directory, "", buf);

	for (int at = hostmatch_find(l->match, q->in->host); at >= 0; at = l->hosts[at].next)
		for (size_t i = 0; i < l->hosts[at].n_routes; i++)
			if (strlen(l->routes[l->hosts[at].routes[i]].path) > url.n)
				write_name(
					q, directory, url, &l->routes[l->hosts[at].routes[i]], w);
}

bool folder_has_other_routes(const struct folder_request *q)
{
	const struct config_listener *l = q->in->listener;
	int at = hostmatch_find(l->match, q->in->host);

	return at < 0 || l->hosts[at].n_routes > 1 || l->hosts[at].next >= 0;
}
