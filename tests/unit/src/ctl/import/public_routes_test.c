#include "ctl/import/public_routes.h"

#include "ctl/import/haproxy/haproxy.h"
#include "ctl/import/traefik/traefik.h"
#include "run_import.h"

#include <criterion/criterion.h>

#define OPEN "service: s"
#define STAFF "service: s, middlewares: [staff]"
#define ADMINS "service: s, middlewares: [admins]"
#define LAN "service: s, middlewares: [lan]"
#define A_AND(rule) ("Host(`a`) && " rule)
#define ADMIN A_AND("PathPrefix(`/admin`)")

static size_t count(const char *text, const char *word)
{
	size_t n = 0;

	for (; (text = strstr(text, word)); text++)
		n++;
	return n;
}

static void expect_marks(import_fn *importer, const char *text, size_t n_marks, int status)
{
	struct import_result r = run_import(importer, span_str(text));

	cr_expect(r.status == status && count(r.conf, " public ") == n_marks &&
			  count(r.report, "has public = true") == n_marks,
		"%s\nstatus %d\n%s%s", text, r.status, r.conf, r.report);
	free(r.conf);
	free(r.report);
}

/* `routers` has a rule and the other keys for each router, in the order of their priorities. */
static void expect_for_routers(const char *const routers[6], size_t n_marks, int status)
{
	char text[2048] = "entryPoints: {main: {address: ':8000'}}\n"
			  "providers: {file: {filename: traefik.yml}}\n"
			  "http:\n"
			  "  middlewares:\n"
			  "    staff: {forwardAuth: {address: 'http://192.0.2.8/staff'}}\n"
			  "    admins: {forwardAuth: {address: 'http://192.0.2.8/admins'}}\n"
			  "    lan: {ipAllowList: {sourceRange: [10.0.0.0/8]}}\n"
			  "  services:\n"
			  "    s: {loadBalancer: {servers: [{url: 'http://192.0.2.1'}]}}\n"
			  "    twin: {loadBalancer: {servers: [{url: 'http://192.0.2.1'}]}}\n"
			  "    other: {loadBalancer: {servers: [{url: 'http://192.0.2.2'}]}}\n"
			  "  routers:\n";

	for (int i = 0; i < 6 && routers[i]; i += 2)
		snprintf(text + strlen(text), sizeof(text) - strlen(text),
			"    r%d: {rule: '%s', priority: %d, %s}\n", i, routers[i], 9 - i,
			routers[i + 1]);
	expect_marks(import_traefik, text, n_marks, status);
}

Test(public_routes, a_router_that_would_inherit_is_marked)
{
	static const char *const cases[][6] = {
		{A_AND("PathPrefix(`/api`)"), OPEN, "Host(`a`)", STAFF},
		{A_AND("PathPrefix(`/api`)"), LAN, "Host(`a`)", STAFF},
		{A_AND("PathRegexp(`[.]css$`)"), OPEN, ADMIN, STAFF},
		{A_AND("Method(`GET`)"), STAFF, ADMIN, ADMINS},
		{"PathPrefix(`/api`)", OPEN, "Host(`a`)", LAN},
		{ADMIN, STAFF, "Host(`a`) || Host(`b`)", OPEN},
		{ADMIN, STAFF, "Host(`a`) || Host(`b`)", "service: twin"},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
		expect_for_routers(cases[i], 1, 0);
}

Test(public_routes, other_routers_are_not_marked)
{
	static const char *const cases[][6] = {
		{ADMIN, STAFF, "Host(`a`)", OPEN},
		{ADMIN, ADMINS, "Host(`a`)", STAFF},
		{A_AND("Method(`GET`)"), STAFF, ADMIN, STAFF},
		{A_AND("PathPrefix(`/api`)"), OPEN, ADMIN, STAFF},
		{A_AND("!PathPrefix(`/admin`)"), OPEN, ADMIN, STAFF},
		{A_AND("PathRegexp(`^/v[0-9]`)"), OPEN, ADMIN, STAFF},
		{A_AND("Method(`GET`)"), OPEN, A_AND("Method(`PUT`)"), STAFF},
		{A_AND("Method(`OPTIONS`)"), OPEN, "Host(`a`)", STAFF},
		{"PathPrefix(`/.well-known/acme-challenge/`)", OPEN, "Host(`a`)", STAFF},
		{A_AND("Path(`/ping`)"), "service: ping@internal", "Host(`a`)", STAFF},
		{"Host(`a`)", OPEN, "PathPrefix(`/`)", STAFF},
		{"Host(`b`)", OPEN, "Host(`a`)", STAFF},
		{ADMIN, STAFF, "Host(`a`) || Host(`b`)", "service: other"},
		{ADMIN, STAFF, "Host(`b`) && PathPrefix(`/admin`)", STAFF, "Host(`a`) || Host(`b`)",
			OPEN},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
		expect_for_routers(cases[i], 0, 0);
}

Test(public_routes, a_mark_that_would_open_other_spellings_is_left_out_and_reported)
{
	expect_for_routers((const char *[]){A_AND("!PathPrefix(`/admin`)"), OPEN, ADMIN, ADMINS,
				   "Host(`a`)", STAFF},
		0, 1);
}

Test(public_routes, haproxy_routes_are_marked_only_for_requests_that_they_get)
{
#define LOGIN "http-request auth if { path_beg /admin } !{ http_auth(u) }\n"
	static const struct {
		const char *rules;
		size_t n_marks;
	} cases[] = {
		{LOGIN, 0},
		{"use_backend open if { hdr(host) -i a a:81 }\nuse_backend shut if { hdr(host) -i "
		 "ab:81 }\n",
			0},
		{LOGIN "use_backend open if { path /admin/x }\nuse_backend shut if { path_beg "
		       "/admin }\n",
			0},
		{"http-request set-header X-A 1 if { hdr(x-b) 1 }\n" LOGIN, 0},
		{"use_backend shut if { path_beg /admin }\n", 0},
		{"use_backend open if { path_beg /api }\nuse_backend shut if { path_beg -i /admin "
		 "}\n",
			0},
		{"use_backend open if { hdr(host) -i a }\nuse_backend shut if { hdr(host) -i b }\n",
			0},
		{"http-request allow if { src 10.0.0.0/8 }\n" LOGIN, 1},
		{"use_backend open if { path_beg /api }\nuse_backend shut\n", 1},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		char text[1024];

		snprintf(text, sizeof(text),
			"defaults\nmode http\nuserlist u\nuser ann insecure-password secret\n"
			"frontend web\nbind :80\n%sdefault_backend open\n"
			"backend open\nserver a 192.0.2.1:80\n"
			"backend shut\nhttp-request auth unless { http_auth(u) }\nserver a "
			"192.0.2.1:80\n",
			cases[i].rules);
		expect_marks(import_haproxy, text, cases[i].n_marks, 0);
	}
}
