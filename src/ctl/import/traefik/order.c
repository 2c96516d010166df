/* In Traefik, each middleware sees the request as the earlier ones left it. Some of aegislb's read
 * the request as it arrived, so this reports the orders in which that matters. */
#include "ctl/import/traefik/internal.h"

struct walk {
	struct traefik *t;
	const struct router *r;
	struct traefik_list changed; /* header names; ":strip" after a prefix was removed */
	bool has_own_step;	     /* one of the router's middleware has run */
	unsigned replaced;	     /* see traefik_middleware.replaces */
	bool has_errors;	     /* an `errors` middleware has run */
};

static void report(struct walk *w, const char *name, const char *what)
{
	import_report(
		w->t->im, IMPORT_DIFFERS, w->r->at, "router %s: %s %s", w->r->name, name, what);
}

static bool is_changed(const struct walk *w, const char *header)
{
	for (size_t i = 0; i < w->changed.n; i++)
		if (strcasecmp(w->changed.items[i], header) == 0)
			return true;
	return false;
}

/* Adds a string, the strings of a list, or the names of a list's groups. */
static void add_changes(struct walk *w, const struct conf *c)
{
	if (c && c->type == CONF_STRING)
		traefik_append(w->t->arena, &w->changed, c->text);
	for (c = c ? c->first : NULL; c; c = c->next)
		add_changes(w, c->type == CONF_GROUP ? conf_find(c, "name") : c);
}

static bool replaces_path(const struct conf *step)
{
	const struct conf *rewrite = conf_find(step, "rewrite");

	return conf_find(rewrite, "path") || conf_find(rewrite, "regex");
}

static void check_readers(struct walk *w, const struct conf *step, const char *name)
{
	static const char *const readers[][2] = {{"redirect", "Host"},
		{"redirect", "X-Forwarded-Proto"}, {"redirect_regex", "Host"},
		{"redirect_regex", "X-Forwarded-Proto"}, {"auth", "Authorization"},
		{"compress", "Accept-Encoding"}, {"rate_limit", "Host"}, {"in_flight", "Host"},
		{"allow", "X-Forwarded-For"}, {"rate_limit", "X-Forwarded-For"},
		{"in_flight", "X-Forwarded-For"}};

	for (size_t i = 0; i < COUNT(readers); i++) {
		const struct conf *reader = conf_find(step, readers[i][0]);
		bool is_limit = strcmp(readers[i][0], "rate_limit") == 0 ||
				strcmp(readers[i][0], "in_flight") == 0;

		if (!reader || !is_changed(w, readers[i][1]) ||
			(is_limit && strcmp(readers[i][1], "Host") == 0 &&
				!conf_find(reader, "by")) ||
			(strcmp(readers[i][1], "X-Forwarded-For") == 0 &&
				!(w->r->addresses & USES_FORWARDED)))
			continue;
		report(w, name,
			arena_printf(w->t->arena,
				"does not see the %s that an earlier middleware has changed",
				readers[i][1]));
	}
	if (replaces_path(step) && is_changed(w, "X-Replaced-Path"))
		report(w, name,
			"replaces the X-Replaced-Path of an earlier middleware, where Traefik adds "
			"a second one");
	if (conf_find(step, "allow") && (w->r->addresses & NEEDS_FORWARDED) && w->has_own_step)
		report(w, name,
			"refuses a request without X-Forwarded-For before the earlier middleware "
			"runs");
}

/* authSigninURL and rejectStatusCode become error pages, of which a response gets only one. */
static void check_refusals(struct walk *w, const struct conf *step, const char *name)
{
	const struct traefik_middleware *m = middleware_named(w->t, name);

	if (!m)
		return;
	if (m->refuses_with & w->replaced & TRAEFIK_401)
		report(w, name, "has its 401 replaced by an earlier authSigninURL");
	if (m->refuses_with & w->replaced & TRAEFIK_403)
		report(w, name, "has its 403 replaced by an earlier rejectStatusCode");
	if ((m->replaces & TRAEFIK_403) && w->has_errors)
		report(w, name,
			"sends its rejectStatusCode without the page of an earlier middleware");
	w->replaced |= m->replaces;
	w->has_errors |= !m->replaces && conf_find(step, "error_pages");
}

static void record_changes(struct walk *w, const struct conf *step)
{
	const struct conf *headers = conf_find(step, "headers"), *auth = conf_find(step, "auth"),
			  *rewrite = conf_find(step, "rewrite");
	struct arena *a = w->t->arena;

	add_changes(w, conf_find(headers, "request_set"));
	add_changes(w, conf_find(headers, "request_remove"));
	add_changes(w, conf_find(auth, "user_header"));
	add_changes(w, conf_find(conf_find(step, "forward_auth"), "copy_headers"));
	if (auth && !conf_find(auth, "forward"))
		traefik_append(a, &w->changed, "Authorization");
	if (replaces_path(step))
		traefik_append(a, &w->changed, "X-Replaced-Path");
	if (conf_find(rewrite, "host"))
		traefik_append(a, &w->changed, "Host");
	if (conf_find(rewrite, "strip_prefix") || conf_find(rewrite, "strip_prefix_regex"))
		traefik_append(a, &w->changed, ":strip");
}

static void walk(struct walk *w, const struct conf *owner, bool is_routers)
{
	const struct conf *names = conf_find(owner, "middleware");

	for (const struct conf *name = names ? names->first : NULL; name; name = name->next) {
		const struct conf *step = conf_find(w->t->im->conf, "middleware")->first;

		while (strcmp(conf_find(step, "name")->text, name->text) != 0)
			step = step->next;
		walk(w, step, is_routers);
		check_readers(w, step, name->text);
		check_refusals(w, step, name->text);
		record_changes(w, step);
		w->has_own_step |= is_routers;
	}
}

void order_check(struct traefik *t, const struct router *r, const struct conf *listener)
{
	struct walk w = {.t = t, .r = r};

	walk(&w, listener, false);
	walk(&w, r->action, true);
	check_readers(&w, r->action, "the redirection");
	if (is_changed(&w, ":strip") && conf_find(conf_find(r->action, "rewrite"), "add_prefix"))
		report(&w, "preservePath",
			"adds no slash to a path that is empty after its prefix is stripped");
}
