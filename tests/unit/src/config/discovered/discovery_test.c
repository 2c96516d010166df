#include "../case.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

TestSuite(config_discovery, .init = case_enter, .fini = case_leave);

#define STATE "/proc/self/cwd"
#define AT STATE "/discovered.conf"
#define REFUSED "skipped: discovery does not write such entries"
#define FILE_TEXT                                                                                  \
	"state_dir = \"" STATE "\";\n"                                                             \
	"listeners = ( { name = \"web\"; mode = \"http\"; bind = [\"*:80\"]; routes = (\n"         \
	"  { host = [\"a.example\"]; backend = \"a\"; } ); } );\n"                                 \
	"backends = ( { name = \"a\"; servers = ( { name = \"s\"; address = \"10.0.0.1:80\"; } "   \
	"); } );\n"                                                                                \
	"discovery = { docker = { socket = \"" STATE "/t.conf\"; entrypoint = \"web\"; }; };\n"

#define FOR_WEB "entrypoint = \"web\"; "

static const char *backend_of(const struct config *c, const char *host)
{
	const struct config_listener *l = &c->listeners[0];
	int i = hostmatch_find(l->match, span_str(host));

	return i < 0 ? "" : c->backends[l->routes[l->hosts[i].routes[0]].backend].name;
}

Test(config_discovery, entrypoint_and_socket_are_validated)
{
	case_errors(FILE_TEXT "", "");
	case_errors("listeners = ( { name = \"web\"; mode = \"http\"; bind = [\"*:80\"]; routes = "
		    "(); } );\n"
		    "discovery = { docker = { entrypoint = \"wbe\"; socket = \"tcp://x\"; }; };\n",
		"t.conf:2: discovery.docker.socket: found \"tcp://x\"; expected the path of "
		"Docker's socket such as \"/var/run/docker.sock\", or \"tcp://IP:PORT\"\n"
		"t.conf:2: discovery.docker.entrypoint: found \"wbe\"; expected the name of a "
		"listener; did you mean \"web\"?");
	case_errors("listeners = (); backends = (); discovery = { docker = { }; };\n",
		"t.conf:1: discovery.docker.entrypoint: missing; expected the name of a listener "
		"that gets the containers' routes");
}

Test(config_discovery, missing_docker_socket_is_a_warning)
{
	case_warnings(
		"listeners = ( { name = \"web\"; mode = \"http\"; bind = [\"*:80\"]; routes = (); "
		"} );\n"
		"discovery = { docker = { entrypoint = \"web\"; socket = \"/nowhere\"; }; };\n",
		"t.conf:2: discovery.docker.socket: found \"/nowhere\": No such file or directory; "
		"discovery starts when Docker is available");
}

Test(config_discovery, discovered_routes_are_added_to_the_configuration)
{
	struct config *c, *again;
	struct config_report report;

	case_file("discovered.conf",
		FOR_WEB "backends = ( { name = \"docker:b\"; servers = ( { name = \"c\"; address = "
			"\"10.0.0.2:80\"; } ); } );\n"
			"routes = ( { host = [\"b.example\"]; backend = \"docker:b\"; } );\n");
	c = case_load(FILE_TEXT);
	cr_expect_str_eq(backend_of(c, "a.example"), "a");
	cr_expect_str_eq(backend_of(c, "b.example"), "docker:b");
	cr_expect_eq(c->listeners[0].n_discovered, 1);

	/* The file may be in the middle of being edited. */
	case_file("t.conf", "nonsense");
	case_file("discovered.conf", FOR_WEB "backends = (); routes = ();\n");
	again = config_load_again(c, NULL, NULL, &report);
	cr_assert(again, "%s", report.errors[0]);
	config_report_release(&report);
	config_free(c);
	cr_expect_str_eq(backend_of(again, "a.example"), "a");
	cr_expect_str_eq(backend_of(again, "b.example"), "");

	/* state_dir may be read-only. */
	c = config_load_again(again, NULL,
		FOR_WEB "routes = ( { host = [\"b.example\"]; backend = \"a\"; } );\n", &report);
	cr_assert(c, "%s", report.errors[0]);
	config_report_release(&report);
	config_free(again);
	cr_expect_str_eq(backend_of(c, "b.example"), "a");
	config_free(c);
}

Test(config_discovery, conflicting_discovered_entries_do_not_fail_the_load)
{
	struct config *c;

	case_file("discovered.conf",
		FOR_WEB "backends = ( { name = \"a\"; servers = ( { name = \"c\"; address = "
			"\"10.0.0.2:80\"; } ); },\n"
			" { name = \"docker:b\"; servers = ( { name = \"c\"; address = "
			"\"10.0.0.2:80\"; } ); },\n"
			" { name = \"docker:c\"; servers = ( { name = \"c\"; address = "
			"\"10.0.0.2:80\"; weight = 999; } ); } );\n"
			"routes = ( { host = [\"A.example\"]; backend = \"docker:b\"; },\n"
			" { backend = \"docker:b\"; },\n"
			" { host = [\"c.example\"]; backend = \"docker:c\"; },\n"
			" { host = [\"b.*\"]; backend = \"docker:b\"; },\n"
			" { host = [\"b.example\"]; backend = \"docker:b\"; },\n"
			" { host = [\"b.example\"]; backend = \"docker:b\"; } );\n");
	case_warnings(FILE_TEXT, AT
		":1: backends[0]: skipped: \"a\" or one of its servers is listed twice\n" AT
		":3: backends[2].servers[0].weight: found integer 999; expected an integer from 0 "
		"to "
		"256\n" AT
		":4: routes[0]: skipped: a.example already has a route, which takes precedence\n" AT
		":6: routes[2].backend: found \"docker:c\"; expected the name of a backend; did "
		"you mean \"docker:b\"?\n" AT
		":7: routes[3]: skipped: \"b.*\" is not a valid host name, or is listed twice\n" AT
		":9: routes[5]: skipped: b.example already has a route, which takes precedence");
	c = case_load(FILE_TEXT);
	cr_expect_str_eq(backend_of(c, "a.example"), "a");
	cr_expect_str_eq(backend_of(c, "b.example"), "docker:b");
	cr_expect_str_eq(backend_of(c, "other.example"), "");
	config_free(c);
}

/* Root reads the file at startup, but the unprivileged user writes it. */
Test(config_discovery, warnings_do_not_quote_an_invalid_discovered_file)
{
	case_file("discovered.conf", "root:$6$secret:1:0:99999:7:::\n");
	case_warnings(FILE_TEXT, AT ": is damaged; ignored until Docker responds");
	case_file("discovered.conf", FOR_WEB "routes = ( { host = [\"b.example\"]; backend = "
					     "\"a\"; auth = { users = \"/etc/shadow\"; }; } );\n");
	case_warnings(FILE_TEXT, AT ":1: routes[0].auth.users: " REFUSED);
}

#define SERVER "servers = ( { name = \"s\"; address = \"10.0.0.2:80\"; } ); "

Test(config_discovery, files_sockets_and_file_only_keys_are_refused)
{
	static const struct {
		const char *list, *keys, *refused;
	} cases[] = {
		{"backends", SERVER "tls = { ca = \"t.conf\"; };", "tls.ca"},
		{"backends", SERVER "tls = { certificate = \"t.conf\"; };", "tls.certificate"},
		{"backends", SERVER "health = { type = \"tls\"; ca = \"t.conf\"; };", "health.ca"},
		{"backends", SERVER "source = [\"127.0.0.1\"];", "source"},
		{"backends", "servers = ( { name = \"s\"; address = \"unix:s\"; } );", "address"},
		{"middleware", "auth = { users = \"t.conf\"; };", "auth.users"},
		{"middleware", "error_pages = ( { statuses = [\"502\"]; file = \"t.conf\"; } );",
			"file"},
		{"middleware", "auto_ban = { };", "auto_ban"},
		{"middleware", "challenge = true;", "challenge"},
		{"middleware", "rate_limit = { requests = 1; store = \"local\"; };", "store"},
		{"routes", "redirect = { scheme = \"https\"; };", "redirect"},
		{"routes", "split = ( { backend = \"a\"; } );", "split"},
		{"routes", "respond = { healthy_if = [\"a\"]; };", "healthy_if"},
		{"routes", "backend = \"a\"; balance = \"source\";", "balance"},
		{"routes", "backend = \"a\"; timeouts = { idle = \"1s\"; };", "timeouts"},
	};
	char text[512], expected[128];

	case_file("t.conf", FILE_TEXT);
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		bool is_route = strcmp(cases[i].list, "routes") == 0;
		struct config_report report;
		struct config *c;

		snprintf(text, sizeof(text), FOR_WEB "%s = ( { %s %s } );", cases[i].list,
			is_route ? "host = \"b.example\";" : "name = \"docker:b\";", cases[i].keys);
		snprintf(expected, sizeof(expected), ".%s: " REFUSED, cases[i].refused);
		c = config_load_next("t.conf", NULL, NULL, text, &report);
		cr_assert(c && report.n_warnings > 0, "%s", text);
		cr_expect(strstr(report.warnings[0], expected), "%s", report.warnings[0]);
		cr_expect_eq(c->n_backends, 1);
		cr_expect_eq(c->listeners[0].n_discovered, 0);
		config_report_release(&report);
		config_free(c);
	}
}

Test(config_discovery, discovered_route_may_respond_with_an_error)
{
	const struct config_route *closed;
	struct config *c;

	case_file("discovered.conf",
		FOR_WEB "backends = (); routes = ( { host = [\"b.example\"]; path = \"/admin\"; "
			"respond = { status = 503; }; } );\n");
	c = case_load(FILE_TEXT);
	closed = &c->listeners[0].routes[1];
	cr_expect_eq(closed->action, ACTION_RESPOND);
	cr_expect_eq(closed->respond.status, 503);
	config_free(c);
	case_file("discovered.conf", FOR_WEB
		"routes = ( { host = [\"b.example\"]; respond = { status_page = true; }; } );\n");
	case_warnings(FILE_TEXT, AT ":1: routes[0].respond.status_page: " REFUSED);
}

Test(config_discovery, discovered_exact_path_does_not_conflict_with_a_configured_prefix)
{
	struct config *c;

	case_file("discovered.conf", FOR_WEB
		"backends = (); routes = ({ host = [\"a.example\"]; exact = true; respond = { "
		"status = 503; }; },{ host = [\"b.example\"]; exact = true; respond = { status = "
		"503; }; },{ host = [\"b.example\"]; respond = { status = 503; }; } );\n");
	c = case_load(FILE_TEXT);
	cr_expect_str_eq(backend_of(c, "a.example"), "a");
	cr_assert_eq(c->listeners[0].n_discovered, 2);
	cr_expect(c->listeners[0].routes[1].exact);
	config_free(c);
}

Test(config_discovery, routes_discovered_for_another_entrypoint_are_ignored)
{
	static const char text[] = "backends = (); routes = ( { host = [\"b.example\"]; respond = "
				   "{ status = 503; }; } );\n";
	struct config *c;
	char known[256];

	snprintf(known, sizeof(known), "entrypoint = \"internal\"; %s", text);
	case_file("discovered.conf", known);
	case_warnings(FILE_TEXT,
		AT ": was written for another entrypoint; ignored until Docker responds");
	c = case_load(FILE_TEXT);
	cr_expect_eq(c->listeners[0].n_discovered, 0);
	cr_expect_str_eq(c->discovery.known, "");
	config_free(c);
	case_file("discovered.conf", text);
	case_warnings(FILE_TEXT,
		AT ": was written for another entrypoint; ignored until Docker responds");
}
