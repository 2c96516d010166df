/* Puts one table of pairs to every place that asks whether one route is as well protected as another. */
#include "config/access/access.h"

#include "../case.h"
#include "config/access/removed_rules.h"
#include "control/monitoring/stats/host_access.h"
#include "explain/access/audit.h"

#include <criterion/criterion.h>

#define HASH ":$5$salt$Gcm6FsVtF/Qa77ZKD.iwsJlCVPY0XSMgLJL0Hnww/c1"
#define AUTH(user, keys) "auth = { entries = [\"" user HASH "\"]; " keys " };"
#define ANN AUTH("ann", "")
#define SSO(path, keys) "forward_auth = { url = \"http://127.0.0.1:89/" path "\"; " keys " };"
#define ALLOW(nets) "allow = [\"" nets "\"];"
#define DENY(nets) "deny = [\"" nets "\"];"
#define RATE(n, per) "rate_limit = { requests = " #n "; per = \"" per "\"; burst = 5; };"
#define LAN ALLOW("10.0.0.0/8")

/* `weaker` has a letter for each place that finds `have` to lack something of `want`:
 *   m  forwarding to a member, which needs equal settings, because it compares digests
 *   i  an ambiguous path, which needs the same instance, because two limits count separately
 *   a  the audit, which notes a rule that must be inherited to keep a client out, and so ignores limits
 *   o  a site that overrides a router, which may be stricter, and keeps the other kinds of rule
 *   r  removed rules, where other settings are no loss, or each new user would raise a question
 *   s  `show routes`, which lists any other login or allow list, but no deny lists or limits */
static const struct pair {
	const char *want, *have, *weaker;
} pairs[] = {
	{ANN, "", "miars"},
	{ANN, ANN, "i"},
	{ANN, AUTH("bob", ""), "miaos"},
	{ANN, AUTH("ann", "user_header = \"X-User\";"), "mis"},
	{ANN, AUTH("ann", "realm = \"Staff\";"), "i"},
	{ANN, SSO("a", ""), "miaos"},
	{ANN, LAN, "miaors"},
	{ANN, ANN LAN, "i"},
	{SSO("a", ""), SSO("a", ""), "i"},
	{SSO("a", ""), SSO("b", ""), "miaos"},
	{SSO("a", ""), SSO("a", "copy_headers = [\"X-User\"];"), "mis"},
	{SSO("a", ""), SSO("a", "backend = \"guests\";"), "mias"},
	{LAN, "", "miars"},
	{LAN, LAN, "i"},
	{LAN, ALLOW("10.1.0.0/16"), "mis"},
	{LAN, ALLOW("10.0.0.0/7"), "miaos"},
	{LAN, ALLOW("0.0.0.0/0"), "miaors"},
	{LAN, ALLOW("10.0.0.0/8\", \"2000::/3"), "miaors"},
	{DENY("192.0.2.0/24"), "", "miar"},
	{DENY("192.0.2.0/24"), DENY("192.0.0.0/16"), "mi"},
	{DENY("192.0.2.0/24"), LAN, "mir"},
	{RATE(60, "1m"), "", "mior"},
	{RATE(60, "1m"), RATE(60, "1m"), "i"},
	{RATE(60, "1m"), RATE(1, "1s"), "mi"},
	{RATE(60, "1m"), RATE(61, "1m"), "mio"},
	{"", ANN, ""},
};

TestSuite(access_compare, .init = case_enter, .fini = case_leave);

/* Loads routes for one host and one backend. `first` and `second`, which may be NULL, have their other keys. */
static struct config *load(struct arena *a, const char *top, const char *first, const char *second)
{
	const char *start = "{ host = \"a.test\"; backend = \"app\"; ";

	return case_load(arena_printf(a,
		"%s backends = ( { name = \"app\"; servers = [\"127.0.0.1:81\"]; },"
		"{ name = \"guests\"; servers = [\"127.0.0.1:88\"]; } );"
		"listeners = ( { name = \"web\"; mode = \"http\"; bind = 8080; routes = ("
		"%s%s }%s%s%s%s ); } );",
		top, start, first, second ? "," : "", second ? start : "", second ? second : "",
		second ? "}" : ""));
}

static bool has_finding(struct config *c)
{
	struct config_report report = {0};
	bool found = false;

	for (const struct audit_finding *d = audit_running(c, &report)->findings; d; d = d->next)
		found |= d->kind != FINDING_INHERITED;
	config_report_release(&report);
	config_free(c);
	return found;
}

static bool inherits(struct arena *a, const char *want, const char *have)
{
	struct config *c = load(a, "", want, arena_printf(a, "priority = 1; %s", have));
	struct config_report report = {0};
	bool found = audit_running(c, &report)->findings != NULL;

	config_report_release(&report);
	config_free(c);
	return found;
}

static bool overrides(struct arena *a, const struct pair *p)
{
	case_file("discovered.conf",
		arena_printf(a,
			"format = 2; backends = ( { name = \"docker:b\"; servers = ( { name = "
			"\"c\"; address = \"127.0.0.1:81\"; } ); } ); middleware = ( { name = "
			"\"docker:m.1\"; %s } ); routers = ( { listener = \"web\"; mode = "
			"\"http\"; when = { host = [\"a.test\"]; respond = { status = 503; }; }; "
			"then = { backend = \"docker:b\"; middleware = [\"docker:m.1\"]; }; } );",
			p->want));
	return has_finding(load(a,
		"state_dir = \"/proc/self/cwd\"; discovery = { docker = { socket = "
		"\"/proc/self/cwd/t.conf\"; entrypoint = \"web\"; }; };",
		p->have, NULL));
}

static bool removes(struct arena *a, const struct pair *p)
{
	struct config *old = load(a, "", p->want, NULL), *next = load(a, "", p->have, NULL);
	bool found = removed_rules_find(old, next, a, a) != NULL;

	config_free(old);
	config_free(next);
	return found;
}

static bool lacks(
	const struct config_route *have, const struct config_route *want, enum access_policy policy)
{
	return access_lacks(access_of_route(have), access_of_route(want), policy);
}

static const char *places(struct arena *a, const struct pair *p)
{
	const char *want = arena_printf(a, "path = \"/admin\"; %s", p->want);
	struct config *c = load(a, "", want, p->have);
	const struct config_route *r = c->listeners[0].routes;
	const char *found = arena_printf(a, "%s%s%s%s%s%s",
		lacks(r + 1, r, ACCESS_SAME_SETTINGS) ? "m" : "",
		lacks(r + 1, r, ACCESS_SAME_INSTANCES) ? "i" : "",
		inherits(a, want, p->have) ? "a" : "", overrides(a, p) ? "o" : "",
		removes(a, p) ? "r" : "", host_access(a, c, NULL, "a.test", NULL)->next ? "s" : "");

	config_free(c);
	return found;
}

Test(access_compare, places_differ_only_where_intended)
{
	struct arena *a = arena_new();

	for (const struct pair *p = pairs; p < pairs + sizeof(pairs) / sizeof(*pairs); p++)
		cr_expect_str_eq(places(a, p), p->weaker, "want %s\nhave %s\ngot %s", p->want,
			p->have, places(a, p));
	arena_free(a);
}
