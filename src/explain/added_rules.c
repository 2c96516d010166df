#include "explain/added_rules.h"

#include "config/access/identity.h"
#include "config/middleware/type.h"
#include "runtime/access/rewritten.h"
#include "runtime/route.h"

static void explain_source(const struct config_explanation *to, const struct added_rule *a,
	const struct config_listener *l)
{
	static const char *const reasons[] = {
		[ADDED_FOR_SPELLING] = "the path is another spelling of one with the access rules",
		[ADDED_FOR_ROUTER] = "the site has no access rule, and keeps those",
		[ADDED_FOR_REWRITE] = "the rewritten path has the limits"};
	const struct config_route *r = a->from;

	if (route_is_discovered(l, (int)(r - l->routes)))
		config_explain(to, "also     %s of a router of container %s", reasons[a->reason],
			r->container ? r->container : "(unknown)");
	else
		config_explain(to, "also     %s of routes[%td], line %d%s", reasons[a->reason],
			r - l->routes, r->line, r->of_file ? r->of_file : "");
}

/* `reopened` is the request whose path a public entry would open, or NULL. */
static bool explain_list(const struct config_explanation *to, const struct added_rules *added,
	const struct match_input *in, const struct http_request *reopened)
{
	bool has_spelling = false, is_blocked = false;

	for (const struct added_rule *a = added->all; a < added->all + added->n && !is_blocked;
		a++) {
		if (a == added->all || a->from != a[-1].from)
			explain_source(to, a, in->listener);
		has_spelling |= a->reason == ADDED_FOR_SPELLING;
		is_blocked = !a->rule.group;
		if (is_blocked)
			config_explain(to, "respond  %u", a->from->respond.status);
		else
			config_middleware_types[a->rule.type]->explain(a->rule.group, to);
	}
	if (has_spelling && reopened)
		config_explain(to,
			"to open this path to everyone, add { path = \"%.*s\"; public = true; } to "
			"the site's paths",
			(int)reopened->path.n, (const char *)reopened->path.p);
	return !is_blocked;
}

struct rewriting {
	struct arena *arena;
	const struct config_route *route;
	const struct match_input *in;
	struct added_rules added;
	bool is_refused;
};

static void predict(void *arg)
{
	struct rewriting *w = arg;
	const struct config_listener *l = w->in->listener;

	w->is_refused =
		rewritten_predict(w->arena, l, (int)(w->route - l->routes), w->in, &w->added);
}

/* Leaves out the rules that `earlier` has. */
static bool explain_rewritten(const struct config_explanation *to, const struct config_route *r,
	const struct match_input *in, const struct added_rules *earlier)
{
	struct rewriting w = {.arena = arena_try_new(), .route = r, .in = in};
	size_t n = 0;

	if (!w.arena || !arena_try(w.arena, predict, &w))
		config_explain(to, "out of memory while following the rewrite");
	arena_free(w.arena);
	if (w.is_refused)
		config_explain(
			to, "another route protects the rewritten path: the client gets 403");
	for (size_t i = 0; i < w.added.n; i++)
		if (!added_rules_include(earlier, &w.added.all[i].rule))
			w.added.all[n++] = w.added.all[i];
	w.added.n = n;
	return !w.is_refused && explain_list(to, &w.added, in, NULL);
}

bool explain_added_rules(const struct config *c, const struct config_route *r,
	const struct match_input *in, FILE *out)
{
	const struct config_explanation to = {c, out};
	struct added_rules added;

	for (const struct identity_header *h = r->unverified; h; h = h->next)
		config_explain(&to,
			"removes  the client's %s, which a login sets for this application",
			h->name);
	added_rules_find(&added, r, in);
	if (added.has_failed)
		config_explain(&to, "the path is ambiguous: the client gets 400");
	return !added.has_failed && explain_list(&to, &added, in, in->request) &&
	       explain_rewritten(&to, r, in, &added);
}
