/* Turns the rules of an HTTP frontend and its backends into routes.
 *
 * HAProxy runs every rule that matches, whereas aegislb picks one route. So the rules are walked in
 * HAProxy's order. A rule that ends the request becomes a route. A conditional rule that changes
 * the request splits the walk: one branch with the change, and then one without. Each branch ends
 * with a route for all its remaining requests, so the first matching route is the right one. */
#include "ctl/import/haproxy/internal.h"

#include <strings.h>

enum { COMBINATIONS_MAX = 128, BRANCH_ROUTES_MAX = 2000 };

/* A request for the stats page goes from STATS to STATS_RULES. */
enum phase {
	CONNECTION,
	MONITOR,
	REQUEST,
	STATS,
	REDIRECT,
	SWITCH,
	FORWARD_FOR,
	FORWARD,
	STATS_RULES,
	STATS_AUTH,
	STATS_PAGE
};

/* A condition whose requests have already left the branch. */
struct taken {
	const struct conf *match;
	const struct taken *next;
};

struct branch {
	struct hap_listener *l;
	struct hap_section *section;
	enum phase phase;
	struct hap_line *line; /* the last rule walked in this phase */
	const struct conf *match;
	const struct taken *taken;
	struct conf *route; /* the changes so far; each branch has its own copy */
	unsigned depth;	    /* the conditional changes so far */
	bool done;
};

static void walk(struct branch *b);

/* Returns the condition, simplified for the requests that are still in the branch. */
static const struct conf *narrow(struct branch *b, const struct conf *match)
{
	struct haproxy *h = b->l->h;
	const struct conf *opposite;

	match = hap_given(h, match, b->match);
	if (!match || hap_always(match))
		return match;
	opposite = hap_not(h, match);
	for (const struct taken *t = b->taken; t; t = t->next) {
		hap_spend(h, 5);
		if (conf_equal(t->match, match))
			return NULL;
		if (conf_equal(t->match, opposite))
			return hap_constant(true);
	}
	return match;
}

static const struct conf *condition(struct branch *b, struct hap_query *q)
{
	q->listener = b->l;
	q->edits = b->route;
	return hap_tested(b->line, narrow(b, hap_condition(q, b->line)));
}

/* Moves the requests that satisfy `match` from `b` to a new branch. */
static struct branch split(struct branch *b, const struct conf *match)
{
	struct haproxy *h = b->l->h;
	struct taken *taken = arena_alloc(h->a, sizeof(*taken));
	struct branch inner = *b;

	inner.match = hap_and(h, b->match, match);
	inner.route = hap_clone(h, b->route);

	*taken = (struct taken){match, b->taken};
	b->taken = taken;
	b->done = hap_always(match);
	return inner;
}

/* Moves `auth` ahead of the route's own keys, so that a 401 lacks the fixed response's headers. */
static void authenticate_first(struct branch *b)
{
	struct conf *first = conf_new(b->l->h->a);

	hap_error_pages(b->l, first, b->section);
	conf_copy(first, "auth", conf_find(b->route, "auth"));
	conf_remove(b->route, "auth");
	conf_append(b->route, "middleware", hap_middleware(b->l->h, "auth", first));
}

static void emit(struct branch *b)
{
	struct hap_listener *l = b->l;

	if (b->section != l->frontend)
		hap_edit_response(l, b->route, b->section, "http-after-response");
	hap_edit_response(l, b->route, l->frontend, "http-after-response");
	if (conf_find(b->route, "backend"))
		hap_error_pages(l, b->route, b->section);
	else if (conf_find(b->route, "auth"))
		authenticate_first(b);
	if (!conf_find(b->route, "backend") && conf_find(b->route, "headers")) {
		conf_remove(conf_find(b->route, "headers"), "request_set");
		conf_remove(conf_find(b->route, "headers"), "request_remove");
	}
	conf_copy(b->route, "match", b->match);
	conf_copy(l->routes, NULL, hap_clone(l->h, b->route));
	l->n_routes++;
	b->done = true;
}

/* Refuses the branch's requests, because a rule for them could not be translated. */
static void close_branch(struct branch *b, const struct hap_line *line)
{
	struct haproxy *h = b->l->h;

	hap_differs(h, line, "not translated, so the requests that it could apply to get 503");
	b->route = conf_new(h->a);
	conf_comment(
		b->route, "Closed: %s:%u could not be translated.", line->at.file, line->at.line);
	conf_int(conf_group(b->route, "respond"), "status", 503);
	emit(b);
}

static void close_matching(struct branch *b, const struct conf *match)
{
	struct branch inner = split(b, match);

	close_branch(&inner, b->line);
}

/* Returns the branch that the rule changes: `b` itself or `inner`. Finish it with leave(). */
static struct branch *enter(struct branch *b, const struct conf *match, struct branch *inner)
{
	if (hap_always(match))
		return b;
	*inner = split(b, match);
	inner->depth++;
	return inner;
}

static void leave(const struct branch *b, struct branch *inner)
{
	if (inner == b || inner->done)
		return;
	if ((inner->depth > 1 && ++b->l->n_combinations > COMBINATIONS_MAX) ||
		b->l->n_routes > BRANCH_ROUTES_MAX) {
		hap_differs(b->l->h, b->line, "the conditional rules have too many combinations");
		close_branch(inner, b->line);
	}
	walk(inner);
}

static void next_phase(struct branch *b)
{
	b->phase++;
	b->line = NULL;
}

/* --- http-request --- */

/* Evaluates a rule with one test of `fetches`, such as a login, assumed to yield `bad`. Returns the
 * requests that the rule then matches. Sets *test if the rule matches no other requests. */
static const struct conf *probe(
	struct branch *b, const char *fetches, bool bad, const struct hap_test **test)
{
	struct hap_query q = {.assume = true, .probe = fetches, .probe_value = bad};
	const struct conf *caught = condition(b, &q), *others;

	q.probe_value = !bad;
	others = condition(b, &q);
	*test = others || q.unknown ? NULL : q.probed;
	return conf_equal(caught, others) ? caught : hap_or(b->l->h, caught, others);
}

static void authenticate(struct branch *b)
{
	const struct hap_test *users;
	const struct conf *match = probe(b, "http_auth|http_auth_group", false, &users);
	struct branch storage, *inner;

	if (!match)
		return;
	inner = enter(b, match, &storage);
	if (!users || !hap_auth(b->l->h, inner->route, b->line, users))
		close_branch(inner, b->line);
	leave(b, inner);
}

/* Returns whether the rule refuses only clients above a limit, which is now translated. */
static bool limit(struct branch *b)
{
	const struct hap_test *t;
	const struct conf *match = probe(b, HAP_RATE_FETCHES "|" HAP_CONNECTION_FETCHES, true, &t);
	struct branch storage, *inner;

	if (!t || !match)
		return t;
	inner = enter(b, match, &storage);
	if (!hap_limit(b->l, inner->route, b->line, t))
		close_branch(inner, b->line);
	else if (!hap_among(t->fetch, HAP_RATE_FETCHES))
		hap_differs(b->l->h, b->line, "excess connections are closed without a response");
	else if (!hap_always(match))
		hap_differs(
			b->l->h, b->line, "only the requests that match the condition are counted");

	leave(b, inner);
	return true;
}

static void end_request(struct branch *b)
{
	struct hap_query q = {.assume = true};
	const struct conf *match = condition(b, &q);
	struct branch inner;

	if (!match)
		return;
	inner = split(b, match);
	if (hap_is(b->line, "http-request use-service prometheus-exporter") && !q.unknown) {
		hap_word(b->line, 2);
		hap_general(b->l->h, b->line, "Metrics, logs",
			"serves aegislb's metrics, which have other names");
		conf_string(hap_next_rewrite(b->l->h, inner.route, b->line), "path", "/metrics");
		hap_status_page(b->l->h, inner.route);
	} else if (q.unknown || hap_eq(b->line->w[1], "use-service") ||
		   !hap_respond(b->l, inner.route, b->line)) {
		close_branch(&inner, b->line);
		return;
	}
	emit(&inner);
}

/* Records what a rule that is left out would have changed. */
static void forget_value(struct branch *b)
{
	const char *action = b->line->w[1];

	if (text_ends(action, "-header") || hap_eq(action, "replace-value"))
		conf_string(b->l->unknown_headers, NULL, b->line->w[2]);
	b->l->path_unknown |=
		hap_among(action, "set-path*|set-uri|set-query|replace-path*|replace-uri");
}

static void change_request(struct branch *b)
{
	const char *action = b->line->w[1];
	struct hap_query q = {.assume = hap_eq(action, "del-header")};
	const struct conf *match = condition(b, &q);
	struct branch storage, *inner;

	if (q.unknown)
		forget_value(b);
	if (!match)
		return;
	inner = enter(b, match, &storage);
	if (hap_eq(action, "allow") && b->phase == STATS_RULES)
		inner->phase = STATS_PAGE;
	else if (hap_eq(action, "allow"))
		next_phase(inner);
	else if (text_ends(action, "-header") || hap_eq(action, "replace-value")
			 ? !hap_edit_header(b->l, inner->route, b->line)
			 : !hap_rewrite(b->l, inner->route, b->line))
		forget_value(b);
	leave(b, inner);
}

static void set_source(struct branch *b)
{
	struct hap_query q = {0};
	const struct conf *match = condition(b, &q), *client = conf_find(match, "client");
	const char *header =
		hap_template(b->l, NULL, arena_printf(b->l->h->a, "%%[%s]", hap_word(b->line, 2)));
	struct haproxy *h = b->l->h;

	if (!header || !text_starts(header, "{header:") || b->section != b->l->frontend ||
		!client || match->first->next) {
		hap_differs(h, b->line,
			"set client_address, and list the proxies in trusted_proxies; any program "
			"there can then claim any client address");
		b->l->source_unknown = true;
		return;
	}
	hap_differs(h, b->line,
		"became client_address, which applies before all rules and skips trusted addresses "
		"in a list");
	conf_copy(b->l->conf, "trusted_proxies", client);
	conf_string(b->l->conf, "client_address",
		arena_printf(h->a, "%.*s", (int)strcspn(header + 1, "|}"), header + 1));
}

static void skip_change(struct branch *b)
{
	hap_differs(b->l->h, b->line, "aegislb has no such action");
	forget_value(b);
}

static void request_rule(struct branch *b)
{
	const char *action = hap_word(b->line, 1);
	struct haproxy *h = b->l->h;
	const struct conf *match;

	if (hap_among(action, "deny|tarpit|reject|silent-drop|return") && limit(b))
		return;
	if (hap_among(action, "deny|tarpit|reject|silent-drop|return|redirect|use-service"))
		end_request(b);
	else if (hap_eq(action, "auth"))
		authenticate(b);
	else if (hap_among(action,
			 "allow|set-header|add-header|del-header|set-path|set-uri|"
			 "replace-path|replace-pathq|replace-uri|replace-header|replace-value"))
		change_request(b);
	else if (hap_eq(action, "set-src"))
		set_source(b);
	else if (hap_among(action, "set-var*|unset-var*|track-sc*|sc-*"))
		hap_unnecessary(
			h, b->line, "the rules that use this value are reported if they differ");
	else if (hap_among(action, "capture|set-log-level|set-nice|wait-for-handshake|"
				   "strict-mode|cache-use"))
		hap_unnecessary(h, b->line, "only affects logging or tuning");
	else if (hap_is(b->line, "http-request disable-l7-retry if METH_POST") && b->line->n == 4)
		hap_unnecessary(h, b->line, "a POST that was sent is never retried");
	else if (hap_among(action, "set-*|normalize-uri|early-hint|do-resolve*|add-acl*|del-*|wait-"
				   "for-body|disable-l7-retry"))
		skip_change(b);
	else if ((match = condition(b, &(struct hap_query){.assume = true})))
		close_matching(b, match); /* Lua and SPOE often control access */
}

/* --- the other phases --- */

static void refuse_connections(struct branch *b)
{
	const struct conf *refused = narrow(b, hap_refused(b->l, b->section));
	struct branch inner;

	if (!refused || (b->section == b->l->frontend && hap_access_lists(b->l->conf, refused)))
		return;
	hap_general(b->l->h, b->section->head, "Refusals",
		"requests that tcp-request rules reject get status 403");
	inner = split(b, refused);
	conf_int(conf_group(inner.route, "respond"), "status", 403);
	emit(&inner);
}

static void monitor(struct branch *b)
{
	struct haproxy *h = b->l->h;
	const struct hap_line *line = hap_find(h, b->section, "monitor-uri");
	struct conf *match = conf_new(h->a);
	struct branch inner;

	if (!line || b->section != b->l->frontend)
		return;
	if (!hap_is_path(hap_word(line, 1)) || strpbrk(line->w[1], "%;") ||
		strstr(line->w[1], "//")) {
		hap_differs(h, line, "expected a path without a query");
		return;
	}
	conf_append(match, "path_exact", line->w[1]);
	inner = split(b, match);
	while (!inner.done && (inner.line = hap_next(h, b->section, inner.line, "monitor fail"))) {
		const struct conf *fails = condition(&inner, &(struct hap_query){0});
		struct branch failed;

		if (!fails)
			continue;
		failed = split(&inner, fails);
		hap_respond_error(b->l, failed.route, b->section, 503);
		emit(&failed);
	}
	if (inner.done)
		return;
	hap_respond_error(b->l, inner.route, b->section, 200);
	emit(&inner);
}

/* Returns the section's `stats` lines, and the start of the page's URI. */
static const struct hap_section *stats_of(struct branch *b, const char **ret_uri)
{
	const struct hap_section *s = hap_nearest(b->l->h, b->section, "stats*");
	const struct hap_line *line = hap_find(b->l->h, s, "stats uri");

	*ret_uri = line ? hap_word(line, 2) : "/haproxy?stats";
	return s;
}

static const char *stats_path(struct haproxy *h, const char *uri)
{
	return arena_printf(h->a, "%s%.*s", uri[0] == '/' ? "" : "/", (int)strcspn(uri, "?;"), uri);
}

static void stats(struct branch *b)
{
	static const char *const methods[] = {"GET", "HEAD", "POST"}; /* others go to the servers */
	/* A route cannot test how a query starts, so these are the endings that tools and links use. */
	static const char *const suffixes[] = {"", "/", ";", ";csv", ";csv;", "/;csv",
		";csv;norefresh", "/;csv;norefresh", ";norefresh;csv", ";up;csv", ";csv;up",
		";norefresh", ";up", ";up;norefresh", ";json", ";scope", ";csv;scope"};
	struct haproxy *h = b->l->h;
	const char *uri, *path, *query;
	const struct hap_section *s = stats_of(b, &uri);
	struct conf *match = conf_new(h->a);
	const struct conf *requests;
	struct branch inner;

	if (!s->first)
		return;
	hap_find(h, s, "stats enable");
	path = stats_path(h, uri);
	query = strchr(uri, '?');
	if (!hap_is_path(path) || strchr(path, '%') || strstr(path, "//")) {
		hap_differs(h, s->head, "expected a plain path in \"stats uri\"");
		return;
	}
	/* A page with a password becomes the dashboard, which loads its data with the same query. */
	if (query && (hap_peek(h, s, "stats auth") || hap_peek(h, s, "stats http-request auth")))
		conf_string(match, "path_regex",
			arena_printf(h->a, "^\\Q%.*s\\E(/(;csv|api/v1/.*)?)?$",
				(int)strlen(path) - text_ends(path, "/"), path));
	else if (path[1] || query)
		conf_append(match, query ? "path_exact" : "path_prefix", path);
	for (size_t i = 0; i < sizeof(methods) / sizeof(methods[0]); i++)
		conf_append(match, "method", methods[i]);
	for (size_t i = 0;
		query && query[1] && query[1] != '=' && i < sizeof(suffixes) / sizeof(suffixes[0]);
		i++)
		conf_string(
			conf_group(conf_list(conf_group(conf_list(match, "any"), NULL), "query"),
				NULL),
			"name",
			arena_printf(h->a, "%.*s%s", (int)strcspn(query + 1, "=&;"), query + 1,
				suffixes[i]));
	requests = narrow(b, match);
	if (!requests)
		return;
	inner = split(b, requests);
	inner.phase = STATS_RULES;
	inner.line = NULL;
	walk(&inner);
}

static void stats_auth(struct branch *b)
{
	const struct hap_section *s = hap_nearest(b->l->h, b->section, "stats*");
	const struct hap_line *line = hap_peek(b->l->h, s, "stats auth");

	if (line && !hap_stats_auth(b->l->h, b->route, s))
		close_branch(b, line);
}

/* The dashboard shows more than HAProxy did, so only a page with a password and no scope gets it. */
static void stats_page(struct branch *b)
{
	struct haproxy *h = b->l->h;
	const char *uri, *scope = "";
	const struct hap_section *s = stats_of(b, &uri);
	bool is_full = conf_find(b->route, "auth") && !hap_peek(h, s, "stats scope");
	struct conf *rewrite;

	HAP_EACH(line, h, s, "stats scope")
	scope = arena_printf(h->a, "%.800s%s%s", scope, *scope ? "," : "",
		import_name(h->im, hap_eq(hap_word(line, 2), ".") ? b->section->name : line->w[2]));
	hap_general(h, s->head, "Stats page", "it becomes %s",
		is_full ? "aegislb's read-only dashboard"
			: "a plain table; the dashboard is at status.http");
	/* HAProxy serves the page for every URI with the prefix, so no path may lead to a 404. */
	rewrite = hap_next_rewrite(h, b->route, s->head);
	if (is_full) {
		if (stats_path(h, uri)[1])
			conf_append(rewrite, "strip_prefix", stats_path(h, uri));
		/* The dashboard loads its data from below the path at which it was opened. */
		conf_string(rewrite, "regex", "^/(metrics|health|ready)$|^.*?(api/v1/.*|;csv|$).*");
		conf_string(rewrite, "replacement", "/${1}${2}");
	} else {
		conf_string(rewrite, "regex", "^.*?(;csv|$).*");
		conf_string(rewrite, "replacement", arena_printf(h->a, "/stats/%s${1}", scope));
		if (!conf_find(b->route, "auth") && !conf_find(b->route, "allow"))
			conf_bool(b->route, "public", true);
	}
	hap_status_page(h, b->route);
	emit(b);
}

/* HAProxy does not inherit this from `defaults`. */
static bool offloads(struct haproxy *h, const struct hap_section *s)
{
	const struct hap_line *line = hap_peek(h, s, "compression offload");

	return line && line->section == s && hap_find(h, s, "compression offload");
}

static void compress(struct branch *b)
{
	static const char *const all[] = {"text/*", "application/*", "image/*", "font/*"};
	struct haproxy *h = b->l->h;
	const struct hap_section *s =
		hap_peek(h, b->section, "compression algo") ? b->section : b->l->frontend;
	const struct hap_line *algo = hap_find(h, s, "compression algo"), *line;
	struct conf *to = conf_group(b->route, "compress");

	if (!algo)
		return;
	if (!hap_flag(algo, 2, "gzip"))
		hap_differs(h, algo, "the route compresses only with gzip");
	else if (algo->n > 3)
		hap_general(h, algo, "Compression", "the route compresses only with gzip");
	hap_take_rest(algo, 2);
	line = hap_find(h, s, "compression minsize-res");
	conf_int(to, "min_length", line ? hap_number(h, line, hap_word(line, 2), 0, 999999999) : 0);
	hap_flag(hap_find(h, s, "compression direction"), 2, "response");
	if (offloads(h, b->l->frontend) || offloads(h, b->section))
		hap_set_header(h, b->route, false, "Accept-Encoding", NULL);
	HAP_EACH(types, h,
		hap_peek(h, b->section, "compression type") ? b->section : b->l->frontend,
		"compression type")
	for (size_t i = 2; i < types->n; i++)
		if (strchr(types->w[i], '/') && !strpbrk(types->w[i], " "))
			conf_append(to, "types",
				arena_printf(h->a, "%.*s", (int)strcspn(hap_word(types, i), ";"),
					types->w[i]));
	for (size_t i = 0, n = conf_find(to, "types") ? 0 : sizeof(all) / sizeof(all[0]); i < n;
		i++)
		conf_append(to, "types", all[i]);
}

/* Adds the client's address after all rules have run. The backend's option names the header. */
static void forward_for(struct branch *b)
{
	struct haproxy *h = b->l->h;
	const struct hap_line *front = hap_find(h, b->l->frontend, "option forwardfor"),
			      *back = hap_find(h, b->section, "option forwardfor");
	const struct hap_line *lines[] = {front ? front : back, back ? back : front};
	const char *name = hap_option(lines[1], 2, "header");
	const struct conf *match = hap_constant(true);
	struct branch storage, *inner;
	struct conf *header;

	if (!lines[0] || hap_listed(conf_find(b->l->conf, "forwarded_headers"), "X-Forwarded-For"))
		return;
	name = name ? name : "X-Forwarded-For";
	hap_option(lines[0], 2, "header");
	if (hap_flag(lines[0], 2, "if-none") + hap_flag(lines[1], 2, "if-none") == 2) {
		b->line = hap_add_line(h, NULL, lines[1]->at,
			(const char *[]){"option", "if", "{",
				arena_printf(h->a, "hdr_cnt(%s)", name), "eq", "0", "}"},
			7);
		match = condition(b, &(struct hap_query){0});
	}
	if (!match)
		return;
	inner = enter(b, match, &storage);
	header = hap_add_header(h, inner->route, false, name, "{client_ip}");
	for (size_t i = 0; i < 2; i++) {
		const char *except = hap_option(lines[i], 2, "except");

		if (!header || (except && !hap_network(h, except)))
			hap_differs(h, lines[i], "cannot add this header");
		else if (except)
			conf_append(header, "except", hap_network(h, except));
	}
	if (inner != b)
		next_phase(inner);
	leave(b, inner);
}

static void forward(struct branch *b)
{
	struct hap_listener *l = b->l;
	const char *name = hap_backend(l, b->section);
	const struct hap_line *id = hap_find(l->h, l->frontend, "unique-id-header");
	struct conf *timeouts = conf_new(l->h->a);

	if (!name) {
		hap_respond_error(l, b->route, b->section, 503);
		emit(b);
		return;
	}
	conf_string(b->route, "backend", name);
	hap_http_timeouts(l, b->section, timeouts);
	for (const struct conf *t = timeouts->first; t; t = t->next)
		if (!conf_equal(t, conf_find(conf_find(l->conf, "timeouts"), t->key)))
			conf_copy(conf_group(b->route, "timeouts"), t->key, t);
	hap_edit_response(l, b->route, b->section, "http-response");
	if (b->section != l->frontend)
		hap_edit_response(l, b->route, l->frontend, "http-response");
	if (id && hap_peek(l->h, l->frontend, "unique-id-format") &&
		hap_add_header(l->h, b->route, false, hap_word(id, 1), "{uuid}"))
		hap_general(l->h, id, "Request IDs", "the ID is a random UUID");
	else if (id)
		hap_unnecessary(l->h, id, "has no effect without unique-id-format");
	hap_hide_cookie(l->h, b->section, b->route);
	compress(b);
	emit(b);
}

static void go_to(struct branch *b, struct hap_section *backend)
{
	b->phase = !backend || backend == b->section ? FORWARD_FOR : CONNECTION;
	b->line = NULL;
	if (backend) {
		b->section = backend;
		backend->reached = true;
	}
}

static void use_backend(struct branch *b)
{
	struct hap_query q = {.assume = true, .routes = true};
	const struct conf *match = condition(b, &q);
	struct hap_section *backend = hap_section(b->l->h, HAP_BACKEND, hap_word(b->line, 1));
	struct branch inner;

	if (!match)
		return;
	if (!backend)
		hap_differs(
			b->l->h, b->line, "expected the name of a backend, or a readable map file");
	if (!backend || q.unknown) {
		close_matching(b, match);
		return;
	}
	inner = split(b, match);
	go_to(&inner, backend);
	walk(&inner);
}

static void walk(struct branch *b)
{
	static const struct {
		const char *keyword; /* NULL: runs once */
		void (*run)(struct branch *b);
	} phases[] = {{NULL, refuse_connections}, {NULL, monitor}, {"http-request", request_rule},
		{NULL, stats}, {"redirect", end_request}, {"use_backend", use_backend},
		{NULL, forward_for}, {NULL, forward}, {"stats-http-request", request_rule},
		{NULL, stats_auth}, {NULL, stats_page}};
	struct haproxy *h = b->l->h;

	while (!b->done) {
		const char *keyword = phases[b->phase].keyword;

		if (b->phase == SWITCH && b->section != b->l->frontend) {
			next_phase(b);
		} else if (!keyword) {
			phases[b->phase].run(b);
			next_phase(b);
		} else if ((b->line = hap_next(h, b->section, b->line, keyword))) {
			phases[b->phase].run(b);
		} else if (b->phase == SWITCH) {
			go_to(b, hap_default_backend(h, b->section));
		} else {
			next_phase(b);
		}
	}
}

void hap_http_timeouts(struct hap_listener *l, const struct hap_section *backend, struct conf *to)
{
	struct haproxy *h = l->h;
	uint64_t client = hap_timeout(h, l->frontend, "client", HAP_TIMEOUT_MAX);
	uint64_t server = hap_timeout(h, backend, "server", HAP_DAY_MS);

	conf_duration(to, "connect", hap_timeout(h, backend, "connect", HAP_DAY_MS));
	conf_duration(to, "response", server);
	/* One idle timeout covers both sides, so neither may end earlier than before. */
	conf_duration(to, "idle", !client || !server ? 0 : client > server ? client : server);
	conf_duration(to, "tunnel", hap_tunnel_timeout(l, backend));
}

/* The option belongs to a backend, and abort_on_close to the listener. */
static bool always_aborts(struct haproxy *h)
{
	for (const struct hap_section *s = h->sections; s; s = s->next)
		if ((s->kind == HAP_BACKEND || s->kind == HAP_LISTEN) &&
			!hap_peek(h, s, "option abortonclose"))
			return false;
	return true;
}

/* HAProxy passes a client's forwarding headers on, and adds only the configured ones. */
static void set_defaults(struct hap_listener *l)
{
	struct haproxy *h = l->h;
	const struct hap_line *line = hap_peek(h, l->frontend, "option forwardfor");
	bool is_plain = line && !hap_mentions(h, "X-Forwarded-For") && !hap_mentions(h, "set-src");

	for (const struct hap_section *s = h->sections; s && is_plain; s = s->next)
		is_plain = !(line = hap_peek(h, s, "option forwardfor")) || line->n == 2;
	conf_bool(l->conf, "pass_forwarded", true);
	conf_keep(conf_list(l->conf, "forwarded_headers"));
	if (is_plain)
		conf_append(l->conf, "forwarded_headers", "X-Forwarded-For");
	if ((line = hap_find(h, l->frontend, "option forwarded"))) {
		conf_append(l->conf, "forwarded_headers", "Forwarded");
		hap_differs(h, line, "Forwarded also names the host, and replaces the client's");
	}
	if (conf_find(conf_find(l->conf, "tls"), "client_ca")) {
		hap_set_header(h, l->conf, false, "X-Forwarded-Client-Subject", NULL);
		hap_set_header(h, l->conf, false, "X-Forwarded-Client-Fingerprint", NULL);
	}
	if (!always_aborts(h))
		conf_bool(l->conf, "abort_on_close", false);
}

void hap_http(struct hap_listener *l)
{
	struct haproxy *h = l->h;
	const struct hap_section *usual = hap_default_backend(h, l->frontend);
	const struct hap_line *first = hap_peek(h, l->frontend, "use_backend");
	struct branch b = {.l = l,
		.section = l->frontend,
		.match = hap_constant(true),
		.route = conf_new(h->a)};
	struct conf *timeouts = conf_group(l->conf, "timeouts");
	uint64_t request = hap_timeout(h, l->frontend, "http-request", HAP_DAY_MS);

	if (!usual && first)
		usual = hap_section(h, HAP_BACKEND, first->w[1]);
	conf_duration(timeouts, "request",
		request ? request : hap_timeout(h, l->frontend, "client", HAP_DAY_MS));
	hap_http_timeouts(l, usual ? usual : l->frontend, timeouts);
	set_defaults(l);
	l->routes = conf_list(conf_new(h->a), "routes");
	walk(&b);
	hap_order_routes(l);
}
