#include "explain/access/audit.h"

#include "../../config/case.h"

#include <criterion/criterion.h>

#define HASH ":$5$salt$Gcm6FsVtF/Qa77ZKD.iwsJlCVPY0XSMgLJL0Hnww/c1"
#define AUTH(user) "auth = { entries = [\"" user HASH "\"]; };"
#define SSO(backend) "forward_auth = { url = \"http://login.test/\"; backend = \"" backend "\"; };"
#define LAN "allow = [\"10.0.0.0/8\"];"
#define FIRST "priority = 1; match = { method = \"GET\"; };"
#define PUBLIC "public = true;"
#define PATH(path) "path = \"" path "\";"
#define PATHS(keys) "paths = ( { " keys " } );"
#define AT(host, backend, keys) "{ host = " host "; backend = \"" backend "\"; " keys " },"
#define APP(keys) AT("\"a.test\"", "app", keys)
#define OTHER(keys) AT("\"a.test\"", "other", keys)
#define ON(bind, keys, routes)                                                                     \
	"{ mode = \"http\"; bind = \"" bind "\"; " keys " routes = (" routes "); },"
#define ALL(listeners)                                                                             \
	"backends = ( { name = \"app\"; servers = [\"127.0.0.1:81\"]; }, { name = \"other\"; "     \
	"servers = [\"127.0.0.1:82\"]; } ); listeners = (" listeners ");"
#define WEB(routes) ALL(ON("0.0.0.0:80", "", routes))

TestSuite(audit, .init = case_enter, .fini = case_leave);

enum verdict { QUIET, NOTE, WARNING, ERROR };

/* `words` are part of the only finding. */
static void expect(enum verdict verdict, const char *words, const char *text)
{
	struct config_report report = {0};
	struct config *c = audit_check(case_load(text), &report);
	const char *found = report.n_errors    ? report.errors[0]
			    : c && c->findings ? c->findings->text
					       : "";
	enum verdict got = !c					    ? ERROR
			   : !c->findings			    ? QUIET
			   : c->findings->kind == FINDING_INHERITED ? NOTE
								    : WARNING;

	cr_expect_eq(got, verdict, "%s\n%s", text, found);
	cr_expect(strstr(found, words), "%s\n%s", text, found);
	cr_expect(report.n_errors <= 1 && !(c && c->findings && c->findings->next), "%s", text);
	config_report_release(&report);
	config_free(c);
}

Test(audit, route_within_a_protected_one_is_noted_with_an_example)
{
	expect(NOTE, "GET http://a.test/api inherits the login",
		WEB(APP(AUTH("ann")) OTHER(PATH("/api"))));
	expect(NOTE, "inherits the allow list", WEB(APP(LAN) OTHER(PATH("/api") AUTH("ann"))));
	expect(NOTE, "from 10.0.0.1 inherits the deny list",
		WEB(APP("deny = [\"10.0.0.0/8\"];") OTHER(PATH("/api"))));
}

Test(audit, way_into_a_site_with_paths_is_an_error_unless_the_file_runs_already)
{
	const char *text = WEB(APP(PATHS(PATH("/admin") LAN)) AT("\"www.a.test\"", "app", ""));
	struct config_report report = {0};
	struct config *c = audit_running(case_load(text), &report);

	cr_expect(c && c->findings);
	config_report_release(&report);
	config_free(c);
	expect(ERROR, "/admin gets past the allow list", text);
}

Test(audit, intended_exceptions_are_not_reported)
{
	expect(QUIET, "", WEB(APP(AUTH("ann")) OTHER(PATH("/api") PUBLIC)));
	expect(QUIET, "", WEB(APP(AUTH("ann")) OTHER(PATH("/api") AUTH("bob"))));
	expect(QUIET, "", WEB(APP(LAN) OTHER(PATH("/api") "allow = [\"192.0.2.0/24\"];")));
	expect(QUIET, "", WEB(APP(SSO("other")) OTHER(PATH("/login"))));
	expect(QUIET, "", WEB(AT("\"*.a.test\"", "app", LAN) AT("\"x.a.test\"", "other", "")));
}

Test(audit, same_servers_under_another_name_or_listener_are_reported)
{
	expect(WARNING, "http://www.a.test/ gets past",
		WEB(APP(LAN) AT("\"www.a.test\"", "app", "")));
	expect(NOTE, "http://c.test/admin inherits",
		WEB(AT("[\"a.test\", \"b.test\"]", "app", PATH("/admin") LAN)
				AT("[\"a.test\", \"b.test\", \"c.test\"]", "app", "")));
	expect(WARNING, "on this listener",
		ALL(ON("0.0.0.0:80", "", APP(LAN)) ON("0.0.0.0:8080", "", APP(""))));
	expect(QUIET, "", ALL(ON("0.0.0.0:80", "", APP(LAN)) ON("127.0.0.1:8080", "", APP(""))));
}

Test(audit, what_the_workers_close_is_no_warning)
{
	expect(QUIET, "", WEB(APP("") APP(PATH("/admin/") LAN)));
	expect(NOTE, "/api/admin is rewritten to a path with the allow list",
		WEB(APP(PATH("/api") "rewrite = { strip_prefix = \"/api\"; };")
				APP(PATH("/admin") LAN)));
}

Test(audit, doubtful_findings_never_refuse_a_file)
{
	expect(NOTE, "from 2000::1", WEB(APP(LAN PATHS(PATH("/api") "allow = [\"2000::/3\"];"))));
	expect(NOTE, "from ::1", WEB(APP(LAN PATHS(PATH("/api") "allow = [\"::/0\"];"))));
	expect(NOTE, "inherits the login",
		WEB(APP(PATHS(PATH("/admin") SSO("other"))) APP(FIRST SSO("app"))));
	expect(WARNING, "from 2001:db8::7",
		ALL(ON("0.0.0.0:80", "", APP(PATHS(PATH("/admin") AUTH("ann"))))
				ON("*:8080", "allow = [\"2000::/3\"];", APP(""))));
}

Test(audit, rules_that_cover_less_than_they_seem_to_are_reported)
{
	expect(WARNING, "every visitor of that trusted proxy",
		ALL(ON("0.0.0.0:80", "trusted_proxies = [\"10.0.0.1\"];", APP(LAN))));
	expect(WARNING, "but not IPv6", ALL(ON("*:80", "", APP("deny = [\"0.0.0.0/0\"];"))));
	expect(WARNING, "nothing uses it",
		"middleware = ( { name = \"m\"; " LAN " } );" WEB(APP("")));
}
