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
		[ADDED_FOR_ROUTE] = "the route inherits the access rules",
		[ADDED_FOR_REWRITE] = "the rewritten path has the rules"};
	const struct config_route *r = a->from;

	if (route_is_discovered(l, (int)(r - l->routes)))
		config_explain(to, "also     %s of a router of container %s", reasons[a->reason],
			r->container ? r->container : "(unknown)");
	else
		config_explain(to, "also     %s of routes[%td], line %d%s", reasons[a->reason],
			r - l->routes, r->line, r->of_file ? r->of_file : "");
}

static bool explain_list(const struct config_explanation *to, const struct added_rules *added,
	const struct match_input *in)
{
	bool is_blocked = false;

	for (const struct added_rule *a = added->all; a < added->all + added->n && !is_blocked;
		a++) {
		if (a == added->all || a->from != a[-1].from)
			explain_source(to, a, in->listener);
		is_blocked = !a->rule.group;
		if (is_blocked && a->rule.kind == ANNOUNCED_RULE_ALLOW)
			config_explain(to,
				"respond  403, because the client fails the router's ClientIP()");
		else if (is_blocked)
			config_explain(to, "respond  %u", a->from->respond.status);
		else
			config_middleware_types[a->rule.type]->explain(a->rule.group, to);
	}
	return !is_blocked;
}

struct rewriting {
	struct arena *arena;
	const struct config_route *route;
	const struct match_input *in;
	struct added_rules *added;
};

static void predict(void *arg)
{
	struct rewriting *w = arg;
	const struct config_listener *l = w->in->listener;

	rewritten_predict(w->arena, l, (int)(w->route - l->routes), w->in, w->added);
}

void explain_find_added_rules(
	struct added_rules *to, const struct config_route *r, const struct match_input *in)
{
	struct rewriting w = {.arena = arena_try_new(), .route = r, .in = in, .added = to};

	added_rules_find(to, r, in);
	if (!w.arena || !arena_try(w.arena, predict, &w))
		to->has_failed = true;
	arena_free(w.arena);
}

bool explain_added_rules(const struct config *c, const struct config_route *r,
	const struct match_input *in, FILE *out)
{
	const struct config_explanation to = {c, out};
	bool has_spelling = false, inherits = false, passes;
	struct added_rules added;

	for (const struct identity_header *h = r->unverified; h; h = h->next)
		config_explain(&to,
			"removes  the client's %s, which a login sets for this application",
			h->name);
	explain_find_added_rules(&added, r, in);
	for (size_t i = 0; i < added.n; i++) {
		has_spelling |= added.all[i].reason == ADDED_FOR_SPELLING;
		inherits |= added.all[i].reason == ADDED_FOR_ROUTE;
	}
	if (added.has_failed) {
		config_explain(&to, "the path is ambiguous: the request is refused");
		return false;
	}
	passes = explain_list(&to, &added, in);
	if (inherits && route_is_discovered(in->listener, (int)(r - in->listener->routes)))
		config_explain(
			&to, "to drop the inherited rules, give this router a priority label");
	else if (inherits)
		config_explain(&to, "to drop the inherited rules, add public = true; at line %d%s",
			r->line, r->of_file ? r->of_file : "");
	if (has_spelling)
		config_explain(&to,
			"to open this path to everyone, add { path = \"%.*s\"; public = true; } to "
			"the site's paths%s",
			(int)in->request->path.n, (const char *)in->request->path.p,
			route_is_discovered(in->listener, (int)(r - in->listener->routes))
				? ", or give it a router of its own"
				: "");
	return passes;
}
