/* Translates middleware to named entries, which labels can use as NAME@file. */
#include "config-build.h"

#include "ctl/import/traefik/internal.h"
#include "url/url.h"

enum { STEPS_MAX = 64 };

struct middleware {
	struct node *node;
	bool is_tcp;
	struct conf *keys;	      /* NULL while it is being translated, and if it is unusable */
	const char *name;	      /* in the output */
	struct traefik_middleware is; /* `retry` includes that of its chain */
	size_t steps;
	unsigned addresses; /* USES_* */
	bool counts;	    /* has a rate or concurrency limit, directly or in its chain */
	bool to_https;	    /* has a redirectScheme to HTTPS, directly or in its chain */
	bool is_used;	    /* a router has its counters */
};

static void translate(struct traefik *t, struct middleware *m);

static struct middleware *find_definition(struct traefik *t, const char *reference, bool is_tcp)
{
	const char *name = own_labels_define(reference)
				   ? reference
				   : section_name_in(t->arena, reference, "file");

	for (struct middleware *m = t->middleware; name && m < t->middleware + t->n_middleware; m++)
		if (m->is_tcp == is_tcp && strcmp(m->node->key, name) == 0)
			return m;
	return NULL;
}

static struct middleware *find(struct traefik *t, const char *reference, bool is_tcp)
{
	struct middleware *m = find_definition(t, reference, is_tcp);

	if (m && !m->node->is_taken)
		translate(t, m);
	return m && m->keys ? m : NULL;
}

const char *middleware_why_refused(struct traefik *t, const char *reference, bool is_tcp)
{
	const struct middleware *m = find_definition(t, reference, is_tcp);
	const char *why = "is not defined in these files; copy it into one";

	if (m)
		why = m->keys ? "exceeds the limit of 64 for HTTP or 1 for TCP" : "is unusable";
	return arena_printf(
		t->arena, "the middleware %s %s", traefik_quote(t->arena, reference), why);
}

/* Returns the name by which discovery finds a middleware of Traefik's own container, or NULL. */
static const char *name_for_labels(struct traefik *t, const char *key)
{
	const char *name = own_labels_define(key) ? section_name_in(t->arena, key, "docker") : NULL;

	if (!name || strchr(name, '.')) /* a copy of a limit */
		return NULL;
	name = arena_printf(t->arena, "docker:%s", name);
	return text_eq(import_name(t->im, name), name) ? name : NULL;
}

static const char *add_entry(struct traefik *t, const char *name, const struct conf *keys)
{
	struct conf *all = conf_list(t->im->conf, "middleware"), *entry;

	name = name_for_labels(t, name) ? name_for_labels(t, name)
					: section_unique_name(t->im, all, name);
	entry = conf_group(all, NULL);
	conf_string(entry, "name", name);
	section_merge(entry, keys);
	return name;
}

static const char *backend_of(void *arg, const char *service)
{
	const struct conf *action = service_action(arg, service, false);

	return conf_find(action, "backend") && !conf_find(action, "rewrite")
		       ? conf_find(action, "backend")->text
		       : NULL;
}

static void link_chain(
	struct traefik *t, struct section *s, struct middleware *m, struct conf *keys)
{
	for (size_t i = 0; i < m->is.chain.n; i++) {
		const struct middleware *part =
			m->is_tcp ? NULL : find(t, m->is.chain.items[i], false);

		if (!part || m->steps + part->steps > STEPS_MAX) {
			traefik_fail(&s->o, "chain.middlewares",
				middleware_why_refused(t, m->is.chain.items[i], m->is_tcp));
			return;
		}
		conf_append(keys, "middleware", part->name);
		m->steps += part->steps;
		m->counts |= part->counts;
		m->to_https |= part->to_https;
		m->addresses |= part->addresses;
		traefik_retry_merge(&m->is.retry, &part->is.retry);
	}
}

/* Takes a depth of 1 out of the settings, because it belongs to the listener. Returns whether there was one. */
static bool take_depth(struct section *s)
{
	for (struct traefik_pair *p = s->o.pairs; p < s->o.pairs + s->o.n; p++) {
		const char *key = strcasestr(p->key, ".ipStrategy.depth");

		if (key && strcmp(p->value, "1") == 0) {
			p->value = "00"; /* no depth for lib/traefik, but not the default either */
			return true;
		}
	}
	return false;
}

static void report_differences(struct section *s)
{
	static const char *const keyed[] = {"rateLimit.sourceCriterion.requestHeaderName",
		"inFlightReq.sourceCriterion.requestHeaderName",
		"rateLimit.sourceCriterion.ipStrategy.depth",
		"inFlightReq.sourceCriterion.ipStrategy.depth"};

	for (size_t i = 0; i < COUNT(keyed); i++)
		if (strcmp(traefik_string(&s->o, keyed[i]), "0") != 0)
			traefik_differs(&s->o, keyed[i],
				"requests without the header are counted by address, where Traefik "
				"counts them together");
	traefik_differs(&s->o, "headers.featurePolicy",
		"the header is sent as by Traefik 2; Traefik 3 ignores it");
}

static void check_auth_host(struct traefik *t, struct section *s)
{
	struct url_parts u = url_split(traefik_string(&s->o, "forwardAuth.address"));
	const char *host = arena_printf(t->arena, "%.*s", (int)u.host.n, (const char *)u.host.p);

	if (u.scheme.n > 0 && host[0] != '[' && names_fail_here(t, host))
		traefik_differs(&s->o, "forwardAuth.address",
			"this name does not resolve outside Docker, and only labels can use the "
			"names "
			"of containers; use a published port, or set forward_auth.backend = "
			"\"docker:SERVICE\" for a container with labels");
}

/* Reports what a middleware loses when it moves from labels to the file. */
static void report_moved(struct traefik *t, const struct middleware *m)
{
	if (m->is_tcp || m->is.retry.attempts > 0 || !name_for_labels(t, m->node->key))
		import_report(t->im, IMPORT_DIFFERS, m->node->at,
			"middleware %s: does not fully apply to other containers; if one names it, "
			"copy its labels there under another name",
			m->node->key);
}

static void report_retry(struct traefik *t, const struct middleware *m)
{
	import_report(t->im, IMPORT_DIFFERS, m->node->at,
		"middleware %s: retry.status applies only where a router and its service are in "
		"these files; a container needs the middleware as labels",
		m->node->key);
}

static unsigned addresses_of(const struct conf *keys, bool has_depth)
{
	const struct conf *limit =
		conf_find(keys, conf_find(keys, "rate_limit") ? "rate_limit" : "in_flight");

	if (conf_find(keys, "allow"))
		return has_depth ? USES_FORWARDED | NEEDS_FORWARDED : USES_PEER;
	if (limit && !conf_find(limit, "by"))
		return has_depth ? USES_FORWARDED : USES_PEER;
	return 0;
}

static void translate(struct traefik *t, struct middleware *m)
{
	const struct traefik_context context = {
		.backend_of = backend_of, .arg = t, .allows_files = true};
	struct conf *keys = conf_new(t->arena);
	struct section s;
	bool has_depth, has_redis;

	section_open(t->im, m->is_tcp ? "tcp.middlewares" : "http.middlewares", m->node, &s);
	has_depth = !m->is_tcp && take_depth(&s);
	has_redis = redis_translate(t, &s);
	traefik_middleware(&s.o, &context, &m->is);
	section_add_keys(keys, m->is.keys);
	if (has_redis && conf_find(keys, "rate_limit"))
		conf_string(conf_find(keys, "rate_limit"), "store", "redis");
	if (has_depth && m->is.replaces)
		traefik_differs(&s.o, "ipAllowList.rejectStatusCode",
			"a request without X-Forwarded-For gets 403");
	section_check(&s, m->node->first && m->node->first->key ? m->node->first->key : "*", keys);
	report_differences(&s);
	check_auth_host(t, &s);
	m->steps = 1;
	m->addresses = addresses_of(keys, has_depth);
	m->counts = conf_find(keys, "rate_limit") || conf_find(keys, "in_flight");
	m->to_https = strcasecmp(traefik_string(&s.o, "redirectScheme.scheme"), "https") == 0;
	link_chain(t, &s, m, keys);
	if (own_labels_define(m->node->key))
		report_moved(t, m);
	if (!section_close(&s, "routers that use the middleware are closed"))
		return;
	m->keys = keys;
	if (m->is_tcp)
		return;
	m->name = add_entry(t, m->node->key, keys);
	if (t->docker && traefik_status_ranges(t->arena, &m->is.retry.statuses).n > 0)
		report_retry(t, m);
	if (t->docker && has_depth && conf_find(keys, "allow"))
		import_report(t->im, IMPORT_DIFFERS, m->node->at,
			"middleware %s: for a container that names it, a client without "
			"X-Forwarded-For "
			"is judged by its own address",
			m->node->key);
}

void middleware_translate(struct traefik *t)
{
	static const char *const paths[] = {"http.middlewares", "tcp.middlewares"};

	t->middleware =
		arena_array(t->arena, 2 * (size_t)NODE_CHILDREN_MAX, sizeof(*t->middleware));
	for (size_t i = 0; i < COUNT(paths); i++) {
		const struct node *all = node_find(t->root, paths[i]);

		for (struct node *n = all && all->type == NODE_MAP ? all->first : NULL; n;
			n = n->next)
			t->middleware[t->n_middleware++] =
				(struct middleware){.node = n, .is_tcp = i == 1};
	}
	for (size_t i = 0; i < t->n_middleware; i++)
		if (!t->middleware[i].node->is_taken)
			translate(t, &t->middleware[i]);
}

/* Traefik counts each router separately, so later routers get copies of a limit. */
static void append(struct traefik *t, struct middleware *m, const char *owner, struct conf *to)
{
	const char *name = m->name;

	if (m->counts && m->is.chain.n > 0) {
		for (size_t i = 0; i < m->is.chain.n; i++)
			append(t, find(t, m->is.chain.items[i], false), owner, to);
		return;
	}
	if (m->counts && m->is_used)
		name = add_entry(t, arena_printf(t->arena, "%s.%s", name, owner), m->keys);
	m->is_used = true;
	if (m->keys->first)
		conf_append(to, "middleware", name);
}

const char *middleware_apply(struct traefik *t, struct traefik_list references, bool is_tcp,
	const char *owner, struct conf *to)
{
	size_t steps = 0;

	for (size_t i = 0; i < references.n; i++) {
		const struct middleware *m = find(t, references.items[i], is_tcp);

		if (!m || (steps += m->steps) > STEPS_MAX || (is_tcp && i > 0))
			return references.items[i];
	}
	for (size_t i = 0; i < references.n; i++) {
		struct middleware *m = find(t, references.items[i], is_tcp);

		if (is_tcp)
			section_merge(to, m->keys);
		else
			append(t, m, owner, to);
		if (!service_retry(t, to, &m->is.retry))
			report_retry(t, m);
	}
	return NULL;
}

const struct traefik_middleware *middleware_named(const struct traefik *t, const char *name)
{
	for (size_t i = 0; i < t->n_middleware; i++)
		if (text_eq(t->middleware[i].name, name))
			return &t->middleware[i].is;
	return NULL;
}

bool middleware_redirects_to_https(struct traefik *t, struct traefik_list references)
{
	for (size_t i = 0; i < references.n; i++) {
		const struct middleware *m = find(t, references.items[i], false);

		if (m && m->to_https)
			return true;
	}
	return false;
}

unsigned middleware_addresses(struct traefik *t, struct traefik_list references)
{
	unsigned all = 0;

	for (size_t i = 0; i < references.n; i++) {
		const struct middleware *m = find(t, references.items[i], false);

		all |= m ? m->addresses : 0;
	}
	return all;
}
