#include "config/access/removed_rules.h"

#include "../case.h"
#include "textbuf/textbuf.h"

#include <criterion/criterion.h>

#define AUTH "auth = { entries = [\"ann:$5$salt$Gcm6FsVtF/Qa77ZKD.iwsJlCVPY0XSMgLJL0Hnww/c1\"]; };"
#define LOGIN "forward_auth = { url = \"http://127.0.0.1:89/\"; };"
#define ALLOW(net) "allow = [\"" net "\"];"
#define ANY(port, keys) "{ servers = [\"127.0.0.1:" #port "\"]; " keys " },"
#define AT(host, keys) ANY(81, "host = \"" host "\"; " keys)
#define A(keys) AT("a.test", keys)
#define ON(port, keys, routes)                                                                     \
	"{ mode = \"http\"; bind = " #port "; " keys " routes = (" routes "); },"
#define ALL(listeners) "listeners = (" listeners ");"
#define WEB(routes) ALL(ON(8080, "", routes))
#define TCP(keys)                                                                                  \
	ALL("{ mode = \"tcp\"; name = \"db\"; bind = 8080; servers = [\"127.0.0.1:81\"]; " keys    \
	    " }")
#define SNI(keys)                                                                                  \
	ALL("{ bind = 8080; routes = ( { sni = \"a.test\"; servers = [\"127.0.0.1:81\"]; " keys    \
	    " } ); }")
#define NAMED(keys) "middleware = ( { name = \"m\"; " keys " } );" WEB(A("middleware = [\"m\"];"))
#define DENIED(keys) "{ " keys " respond = { status = 403; }; },"

TestSuite(removed_rules, .init = case_enter, .fini = case_leave);

static void expect(const char *before, const char *after, const char *expected)
{
	struct config *old = case_load(before), *next = case_load(after);
	struct textbuf out = {0};

	for (const struct loss *l = removed_rules_find(old, next, next->arena, next->arena); l;
		l = l->next)
		textbuf_fmt(&out, "%s;", l->text);
	textbuf_terminated(&out, span_str(""));
	cr_expect_str_eq(out.buf, expected, "%s\n%s\ngot: %s", before, after, out.buf);
	textbuf_release(&out);
	config_free(old);
	config_free(next);
}

Test(removed_rules, removed_hosts_are_named)
{
	expect(WEB(A("") AT("b.test", "") AT("*.c.test", "")), WEB(A("")),
		"b.test is removed;*.c.test is removed;");
	expect(WEB(A(AUTH) ANY(82, "")), WEB(ANY(82, "")), "a.test is removed;");
	expect(WEB(A(AUTH) ANY(81, "")), WEB(ANY(81, "")),
		"a.test is removed;a.test loses authentication;");
	expect(TCP(""), ALL(ON(8081, "", AT("b.test", ""))),
		"listener db loses its default route;");
}

Test(removed_rules, dropped_guards_are_named_wherever_they_were)
{
	expect(WEB(A(AUTH ALLOW("10.0.0.0/8"))), WEB(A("")),
		"a.test loses an allow list;a.test loses authentication;");
	expect(WEB(A(LOGIN)), WEB(A("")), "a.test loses authentication;");
	expect(WEB(A("deny = [\"10.0.0.0/8\"];")), WEB(A("")), "a.test loses a deny list;");
	expect(WEB(A("max_body = \"1M\";")), WEB(A("")), "a.test loses a body size limit;");
	expect(NAMED(AUTH), NAMED("compress = true;"), "a.test loses authentication;");
	expect(ALL(ON(8080, AUTH, A(""))), WEB(A("")), "a.test loses authentication;");
	expect(ALL(ON(8080, ALLOW("10.0.0.0/8"), A(ALLOW("10.1.0.0/16")))),
		ALL(ON(8080, ALLOW("10.0.0.0/8"), A(""))), "a.test loses an allow list;");
	expect(WEB(A(ALLOW("10.0.0.0/8"))), WEB(A(ALLOW("0.0.0.0/0"))),
		"a.test loses an allow list;");
	expect(TCP(ALLOW("10.0.0.0/8")), TCP(""), "listener db loses an allow list;");
	expect(SNI(ALLOW("10.0.0.0/8")), SNI(""), "a.test loses an allow list;");
	expect(WEB(A(AUTH)), SNI(""), "a.test loses authentication;");
}

Test(removed_rules, inherited_rules_count)
{
	const char *inheriting = WEB(A(AUTH) A("path = \"/api\";"));

	expect(WEB(A(AUTH)), inheriting, "");
	expect(WEB(A(AUTH)), WEB(A(AUTH) ANY(82, "path = \"/x\"; priority = 5;")), "");
	expect(inheriting, WEB(A(AUTH) A("path = \"/api\"; public = true;")),
		"a.test/api loses authentication;");
}

Test(removed_rules, routes_that_open_a_part_of_a_guarded_host_are_named)
{
	expect(WEB(A(AUTH)), WEB(A(AUTH) A("path = \"/api\"; public = true;")),
		"a.test/api loses authentication;");
	expect(WEB(A("") A("path = \"/admin\";" AUTH)), WEB(A("")),
		"a.test/admin loses authentication;");
	expect(WEB(A("") DENIED("host = \"a.test\"; path = \"/x\";")), WEB(A("")),
		"a.test/x loses an error response;");
	expect(WEB(AT("*.test", AUTH)), WEB(AT("*.test", AUTH) A("")),
		"a.test loses authentication;");
	expect(WEB(AT("*.test", "") AT("*.test", "path = \"/admin\";" AUTH)),
		WEB(AT("*.test", "") AT("*.test", "path = \"/admin\";" AUTH) A("")),
		"a.test/admin loses authentication;");
	expect(WEB(A(AUTH)), WEB(A(AUTH) ANY(82, "path = \"/x\"; priority = 5; public = true;")),
		"a.test/x loses authentication;");
	expect(WEB(A(AUTH)), WEB(A(AUTH) A("match = { method = \"GET\"; }; public = true;")),
		"a.test loses authentication;");
	expect(WEB(A(AUTH)), ALL(ON(8080, "", A(AUTH)) ON(8081, "", A(""))),
		"a.test loses authentication;");
}

Test(removed_rules, harmless_changes_are_not_named)
{
	static const char *const rows[][2] = {
		{WEB(A("")), WEB(A(AUTH) AT("b.test", ""))},
		{WEB(A(AUTH)), WEB(A(LOGIN))},
		{WEB(A(AUTH)), NAMED(AUTH)},
		{WEB(A(AUTH)), ALL(ON(8081, "name = \"other\";" AUTH, A("")))},
		{WEB(A(ALLOW("10.0.0.0/8"))), WEB(A(ALLOW("192.0.2.0/24")))},
		{WEB(A("")), WEB(AT("*.test", ""))},
		{WEB(A(AUTH)), WEB("{ host = \"a.test\"; redirect = { host = \"b.test\"; }; }")},
		{WEB(A(AUTH)), WEB(A(AUTH) DENIED("host = \"a.test\"; path = \"/x\";"))},
		{WEB(DENIED("")), WEB(DENIED("") A(""))},
		{WEB("{ host = \"a.test\"; respond = { status = 503; }; }"), WEB(A(""))},
		{WEB(ANY(82, AUTH)), WEB(ANY(82, AUTH) A(""))},
		{WEB(A(AUTH)), ALL(ON(8080, "", A(AUTH)) ON(8081, "", ANY(82, "")))},
		{ALL(ON(8080, "", A(AUTH)) ON(8081, "", A(""))),
			ALL(ON(8081, "", A("")) ON(8080, "", A(AUTH)))},
		{WEB(A(AUTH) A("match = { method = \"GET\"; };")),
			WEB(A(AUTH) A("match = { method = \"GET\"; };"))},
	};

	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
		expect(rows[i][0], rows[i][1], "");
}
