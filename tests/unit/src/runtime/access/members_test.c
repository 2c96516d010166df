/* Compares verdicts about generated listeners with the routes that those listeners really choose. */
#include "../../config/case.h"
#include "base/prng.h"
#include "config/access/listing.h"
#include "explain/sample_request.h"
#include "http/path.h"
#include "runtime/access/members.h"
#include "runtime/route.h"
#include "textbuf/textbuf.h"

#include <criterion/criterion.h>

TestSuite(member_rules, .init = case_enter, .fini = case_leave);

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define HASH "$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW"
#define SERVERS "servers = [\"10.0.0.1:80\"];"

enum { ROUTES = 8 };
enum member_verdict { MEMBER_SERVES, MEMBER_NO_ROUTE, MEMBER_WEAKER, MEMBER_VERDICTS };

struct node {
	struct config *config;
	struct wire_writer announced;
	const struct route_table *table;
	unsigned guards[ROUTES]; /* bit N: guards[N] of generate() */
};

static void put(void *arg, struct announced_route *entry, const struct config_route *from)
{
	(void)from;
	entry->flags |= ANNOUNCED_USABLE;
	announcement_put_route(arg, entry);
}

static void load(struct node *n, const char *listener)
{
	char text[8192];

	snprintf(text, sizeof(text), "listeners = ({ mode = \"http\"; bind = \"*:80\"; %s });",
		listener);
	n->config = case_load(text);
	n->announced = wire_write(arena_alloc(n->config->arena, 4096), 4096);
	route_listing_run(&(struct route_listing){
		.listener = n->config->listeners, .put = put, .arg = &n->announced});
	n->table = route_table_new(
		n->config->arena, span_of(n->announced.start, wire_written(&n->announced)));
	cr_assert(n->table && !n->announced.failed);
}

/* Returns the node's route, and sets *ret to its verdict about the other node. */
static int judge(const struct node *own, const struct node *other, const char *request,
	enum member_verdict *ret)
{
	const struct config_listener *l = own->config->listeners;
	struct route_candidates found;
	struct own_request own_request;
	struct member_rules_probe probe;
	uint8_t normal[64];
	static struct sample_request sample;
	struct match_input in;
	size_t skip;
	int route;

	cr_assert_null(sample_request_parse(request, &sample));
	in = sample_request_input(&sample, sample.name);
	route = route_find(l, &in, &skip);
	own_request = (struct own_request){NULL, l, route >= 0 ? &l->routes[route] : NULL, &in};
	probe = (struct member_rules_probe){l, &in,
		span_of(normal, (size_t)http_path_normalize(in.request->path, normal)), false};
	route_table_find(other->table,
		&(struct route_query){
			in.host, probe.path, .test = member_rules_test, .arg = &probe},
		&found);
	*ret = member_rules_are_kept(&found, &own_request) ? MEMBER_SERVES : MEMBER_WEAKER;
	if (found.n == 0)
		*ret = MEMBER_NO_ROUTE;
	return route;
}

static void generate(struct node *n, struct prng *random)
{
	static const char *const hosts[] = {
		"", "host = \"*.test\";", "host = \"*.x.test\";", "host = \"a.x.test\";"};
	static const char *const paths[] = {"", "path = \"/a\";", "path = \"/a/b\";",
		"path_prefix = \"/a\";", "path = \"/a\"; exact = true;"};
	static const char *const conditions[] = {"", "", "match = { method = \"POST\"; };",
		"match = { header = { name = \"X-Api-Key\"; value = \"k\"; }; };"};
	static const char *const guards[] = {"allow = [\"10.0.0.0/8\"];", "max_body = 5;",
		"auth = { entries = [\"ann:" HASH "\"]; };"};
	bool is_used[COUNT(hosts)][COUNT(paths)] = {{false}};
	struct textbuf text = {0};

	textbuf_str(&text, "routes = (");
	for (size_t i = 0; i < ROUTES;) {
		size_t host = prng_below(random, COUNT(hosts));
		size_t path = prng_below(random, COUNT(paths));

		if (is_used[host][path])
			continue;
		is_used[host][path] = true;
		n->guards[i] = (unsigned)prng_below(random, 1 << COUNT(guards));
		textbuf_fmt(&text, "%s{ %s %s %s priority = %d; " SERVERS, i > 0 ? "," : "",
			hosts[host], paths[path], conditions[prng_below(random, COUNT(conditions))],
			prng_below(random, 5) == 0);
		for (size_t k = 0; k < COUNT(guards); k++)
			textbuf_str(&text, n->guards[i] >> k & 1 ? guards[k] : "");
		textbuf_str(&text, "}");
		i++;
	}
	textbuf_span(&text, span_of(");", 3));
	load(n, (const char *)text.buf);
	textbuf_release(&text);
}

static void check_request(const struct node *a, const struct node *b, const char *request,
	unsigned counts[MEMBER_VERDICTS])
{
	enum member_verdict verdict, unused;
	int own = judge(a, b, request, &verdict), theirs = judge(b, a, request, &unused);

	counts[verdict]++;
	if (verdict == MEMBER_NO_ROUTE)
		cr_assert_lt(theirs, 0, "%s", request);
	if (verdict == MEMBER_SERVES && own >= 0 && theirs >= 0)
		cr_assert_eq(a->guards[own] & ~b->guards[theirs], 0, "%s", request);
}

Test(member_rules, a_member_that_may_serve_a_request_has_all_of_its_guards)
{
	static const char *const hosts[] = {"a.x.test", "b.x.test", "x.test", "other"};
	static const char *const paths[] = {"/", "/a", "/ab", "/a/b/c", "/a;v/b", "/%61/b"};
	static const char *const rest[] = {"", " method=POST", " header=X-Api-Key:k"};
	unsigned counts[MEMBER_VERDICTS] = {0};
	struct prng random;
	char request[64];

	prng_init(&random, 1);
	for (unsigned round = 0; round < 150; round++) {
		struct node a, b;

		generate(&a, &random);
		generate(&b, &random);
		for (size_t i = 0; i < COUNT(hosts) * COUNT(paths) * COUNT(rest); i++) {
			snprintf(request, sizeof(request), "%s%s%s", hosts[i % COUNT(hosts)],
				paths[i / COUNT(hosts) % COUNT(paths)],
				rest[i / COUNT(hosts) / COUNT(paths)]);
			check_request(&a, &b, request, counts);
		}
		config_free(a.config);
		config_free(b.config);
	}
	cr_expect(counts[MEMBER_SERVES] > 1000 && counts[MEMBER_WEAKER] > 1000 &&
		  counts[MEMBER_NO_ROUTE] > 1000);
}

static void expect_verdict(const char *own, const char *theirs, enum member_verdict expected)
{
	enum member_verdict verdict;
	struct node a, b;

	load(&a, own);
	load(&b, theirs);
	judge(&a, &b, "a.test/", &verdict);
	cr_expect_eq(verdict, expected, "%s against %s: %d", own, theirs, verdict);
	config_free(a.config);
	config_free(b.config);
}

#define ROUTE(keys) "routes = ({ " keys SERVERS " });"

Test(member_rules, guards_are_compared_by_their_settings)
{
	static const char *const all[] = {
		ROUTE("allow = [\"10.0.0.0/8\"];"),
		ROUTE("allow = [\"10.0.0.0/7\"];"),
		ROUTE("deny = [\"10.0.0.0/8\"];"),
		ROUTE("auth = { entries = [\"ann:" HASH "\"]; };"),
		ROUTE("auth = { entries = [\"bob:" HASH "\"]; };"),
		ROUTE("forward_auth = { url = \"http://10.0.0.2/a\"; };"),
		ROUTE("forward_auth = { url = \"http://10.0.0.2/b\"; };"),
		ROUTE("rate_limit = { requests = 1; };"),
		ROUTE("rate_limit = { requests = 1; per = \"1h\"; };"),
		ROUTE("in_flight = { requests = 1; };"),
		ROUTE("in_flight = { requests = 1; by = \"host\"; };"),
		ROUTE("max_body = 1;"),
		ROUTE("max_body = 2;"),
		ROUTE("challenge = { requests = 0; };"),
		ROUTE("challenge = { requests = 0; exempt = [\"10.0.0.1\"]; };"),
		ROUTE("auto_ban = true;"),
		ROUTE("auto_ban = { failures = 9; };"),
	};

	for (size_t i = 0; i < COUNT(all); i++) {
		expect_verdict(ROUTE(""), all[i], MEMBER_SERVES);
		for (size_t k = 0; k < COUNT(all); k++)
			expect_verdict(all[i], all[k], i == k ? MEMBER_SERVES : MEMBER_WEAKER);
	}
}

Test(member_rules, spelling_and_position_of_a_guard_do_not_matter)
{
	expect_verdict(ROUTE("allow = [\"10.0.0.0/8\", \"192.0.2.1\"];"),
		"allow = [\"192.0.2.1/32\", \"10.0.0.0/8\"];" ROUTE(""), MEMBER_SERVES);
	expect_verdict("max_body = \"1k\";" ROUTE(""), ROUTE("max_body = 1024;"), MEMBER_SERVES);
	expect_verdict("max_body = \"1k\";" ROUTE(""), ROUTE(""), MEMBER_WEAKER);
}

Test(member_rules, a_condition_that_both_nodes_have_is_evaluated)
{
	static const char open_for_posts[] = "routes = ({ match = { method = \"POST\"; };" SERVERS
					     "}, { max_body = 1;" SERVERS "});";

	expect_verdict(open_for_posts, open_for_posts, MEMBER_SERVES);
	expect_verdict(ROUTE("max_body = 1;"), open_for_posts, MEMBER_WEAKER);
}

#define WITH_KEY(key)                                                                              \
	ROUTE("path = ${HOOK}; match = { header = { name = \"X-Api-Key\"; value = \"" key          \
	      "\"; }; };")

Test(member_rules, an_announcement_does_not_depend_on_secrets)
{
	struct node a, b;

	setenv("HOOK", "/one", 1);
	load(&a, WITH_KEY("one"));
	setenv("HOOK", "/other", 1);
	load(&b, WITH_KEY("other"));
	cr_expect(span_eq(span_of(a.announced.start, wire_written(&a.announced)),
		span_of(b.announced.start, wire_written(&b.announced))));
	config_free(a.config);
	config_free(b.config);
}
