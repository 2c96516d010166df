#include "runtime/access/spellings.h"

#include "config/access/prepare.h"
#include "config/access/protected_paths.h"
#include "config/routing/condition.h"
#include "files/protocol.h"
#include "http/bytes.h"
#include "http/path.h"
#include "http/paths/spellings.h"
#include "runtime/access/routers.h"
#include "runtime/route.h"

static bool ends_with(struct span path, const char *ending)
{
	size_t n = strlen(ending);

	return path.n >= n && http_is(span_of(path.p + path.n - n, n), ending);
}

/* Only a rule that names the page counts. One for all of its directory or all pages would cover every other path. */
static bool is_page_of(struct span rule, struct span path)
{
	return rule.n == path.n + strlen(FILES_PAGE_ENDING) && ends_with(rule, FILES_PAGE_ENDING) &&
	       http_same(span_of(rule.p, path.n), path) && !ends_with(path, "/");
}

static __attribute__((noinline)) void search_list(
	const struct spelling_search *s, struct span path, const struct protected_path *p)
{
	uint8_t buf[HTTP_HEAD_MAX + 2 * ANNOUNCED_PATH_MAX];
	struct span spelling;

	for (; p; p = p->next) {
		struct http_spellings all = {.path = path,
			.rule = p->path,
			.has_scripts = !s->own->files,
			.is_pattern = p->is_pattern};

		while (http_spellings_next(&all, buf, &spelling))
			s->visit(s, spelling);
		if (s->own->files && is_page_of(p->path, path))
			s->visit(s, p->path);
	}
}

static void search_index(const struct spelling_search *s, struct span path)
{
	const struct config_listener *l = s->in->listener;
	const struct protected_paths *all = l->access->paths;
	uint8_t buf[HTTP_SPELLINGS_KEY_MAX];
	struct span key = http_spellings_key(path, buf);

	for (int at = hostmatch_find(l->match, s->in->host); at >= 0; at = l->hosts[at].next)
		for (uint64_t left = all->key_lengths[at] & UINT64_MAX >> (63 - key.n); left;
			left &= left - 1) {
			size_t found = config_index_find(&all->index, (size_t)at,
				span_of(buf, (size_t)__builtin_ctzll(left)));

			if (found != CONFIG_INDEX_NONE)
				search_list(s, path, *(const struct protected_path **)found);
		}
}

static void search_start(const struct spelling_search *s, size_t n)
{
	s->visit(s, span_of(s->path.p, n));
	search_index(s, span_of(s->path.p, n));
}

/* A folder also serves a page without its ending, and an index under the name of its directory. */
static void search_short_names(const struct spelling_search *s)
{
	static const char *const indexes[] = {"/" FILES_INDEX, "/" FILES_OLD_INDEX, "/index"};

	if (ends_with(s->path, FILES_PAGE_ENDING) && !ends_with(s->path, "/" FILES_PAGE_ENDING))
		search_start(s, s->path.n - strlen(FILES_PAGE_ENDING));
	for (size_t i = 0; i < sizeof(indexes) / sizeof(indexes[0]); i++)
		if (ends_with(s->path, indexes[i]))
			search_start(s, s->path.n - strlen(indexes[i]) + 1);
}

void spellings_search(const struct spelling_search *s)
{
	if (s->in->listener->access->paths->index.used == 0)
		return;
	search_index(s, s->path);
	if (s->own->files)
		search_short_names(s);
}

/* Tests whether a route is meant for one spelling, and not for the protected path or for all scripts. Labels cannot
 * say `public`, so a router only needs a path of its own. */
static bool reopens(
	const struct spelling_search *s, const struct config_route *r, struct span spelling)
{
	const struct config_listener *l = s->in->listener;

	if ((text_ends(r->path, "/index.php") || text_ends(r->path, "/index.php/")) &&
		!http_path_is(s->path, span_str(r->path)))
		return false;
	if (route_is_discovered(l, (int)(r - l->routes)))
		return !route_has_path(r, spelling);
	return r->is_public && !route_matches(r, s->in, spelling);
}

/* Evaluates a condition for the path as it is written, but leaves out the exceptions that only this path has. */
static bool names_path(
	const struct spelling_search *s, const struct config_condition *c, struct span spelling)
{
	bool has_exceptions = c->kind == CONDITION_NONE ||
			      (c->kind == CONDITION_PATH && c->regex && strstr(c->value, "(?!"));
	size_t n = 0;

	if (c->kind != CONDITION_ALL && c->kind != CONDITION_ANY)
		return match_condition(c, s->in, has_exceptions ? spelling : s->path) == MATCH_YES;
	for (size_t i = 0; i < c->n_children; i++)
		n += names_path(s, &c->children[i], spelling);
	return c->kind == CONDITION_ALL ? n == c->n_children : n > 0;
}

/* A route that names the path as it is written has made an exception for it, or has lost it to another route. The
 * audit reports if that is a mistake. */
bool spellings_is_exception(const struct spelling_search *s, const struct config_route *taker,
	const struct config_route *other, struct span spelling)
{
	return (route_has_path(other, s->path) &&
		       (!other->match || names_path(s, other->match, spelling))) ||
	       (taker && reopens(s, taker, spelling));
}

const struct config_route *spellings_route(const struct spelling_search *s, struct span path,
	bool skips_blocks, const struct config_route **ret_closed_by)
{
	struct match_input in = *s->in;
	int found;

	in.only_servers_of = s->own;
	in.skips_blocks = skips_blocks;
	in.closed_by = NULL;
	found = route_reading(in.listener, &in, path);
	s->in->regex_spent = in.regex_spent;
	s->to->has_failed |= found < ROUTE_NONE;
	*ret_closed_by = in.closed_by;
	return found >= 0 ? &in.listener->routes[found] : NULL;
}

/* A redirect that outranks a block is an exception, as from /.well-known to /index.php/.well-known in Nextcloud. */
static bool is_redirected(const struct spelling_search *s, struct span path)
{
	int found = route_reading(s->in->listener, s->in, path);

	return found >= 0 && config_route_is_redirect(&s->in->listener->routes[found]);
}

static void add_route(
	const struct spelling_search *s, const struct config_route *r, struct span spelling)
{
	struct added_rules found;

	added_rules_list(&found, r, access_is_block(r), s->in, spelling);
	s->to->has_failed |= found.has_failed;
	for (struct added_rule *a = found.all; a < found.all + found.n; a++) {
		a->reason = ADDED_FOR_SPELLING;
		if (a->rule.rule_class != ACCESS_LIMIT &&
			!spellings_is_exception(s, s->own, a->from, spelling))
			added_rules_put(s->to, s->own, *a, s->in);
	}
}

void spellings_add_rules(const struct spelling_search *s, struct span spelling)
{
	const struct config_route *router, *other = spellings_route(s, spelling, false, &router),
					   *carrier = other;

	/* A block protects the servers that would otherwise get its path. */
	if (other && access_is_block(other))
		carrier = is_redirected(s, spelling) ? NULL
						     : spellings_route(s, spelling, true, &router);
	if (!carrier || !access_share_servers(s->own, carrier, s->in))
		return;
	add_route(s, other, spelling);
	if (router)
		add_route(s, router, spelling);
}

struct first_spelling {
	uint8_t *buf;
	size_t n;
};

static void keep_first(const struct spelling_search *s, struct span spelling)
{
	struct first_spelling *first = (struct first_spelling *)(uintptr_t)s->arg;

	if (first->n == 0 && spelling.n <= HTTP_HEAD_MAX && route_matches(s->own, s->in, spelling))
		memcpy(first->buf, spelling.p, first->n = spelling.n);
}

struct span spellings_as_protected(const struct config_route *r, struct match_input *in,
	struct span path, uint8_t buf[HTTP_HEAD_MAX])
{
	struct first_spelling first = {buf, 0};

	spellings_search(&(struct spelling_search){NULL, r, in, path, keep_first, &first});
	return span_of(buf, first.n);
}
