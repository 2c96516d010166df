#include "config-build.h"

#include "case.h"
#include "config/middleware/settings.h"
#include "config/shared.h"
#include "config/users.h"
#include "seal/ring.h"

#include <criterion/criterion.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define LOCAL "shared = \"web\"; state_dir = \"state\";\n"
#define ROUTE(host) "{ host = \"" host "\"; servers = [\"127.0.0.1:81\"]; }"
#define WEB                                                                                        \
	"listeners = ( { name = \"l\"; mode = \"http\"; bind = 8080;\nroutes = ( " ROUTE(          \
		"a.test") " ); } );\n"
#define USER "ann:$5$salt$Gcm6FsVtF/Qa77ZKD.iwsJlCVPY0XSMgLJL0Hnww/c1\r\n"

static struct admin_key admin;
static struct revision_key key;
static struct revision *revision;
static struct config *running, *loaded;
static struct config_report report;
static struct span users = {(const uint8_t *)USER, sizeof(USER) - 1};

static void write_cluster_conf(const struct admin_key *trusted, const char *more)
{
	char text[256], public[ADMIN_PUBLIC_TEXT_SIZE];

	snprintf(text, sizeof(text),
		"cluster = { bind = \"127.0.0.1:7946\"; keys = \"cluster.key\"; admin_keys = "
		"[\"%s\"]; %s };\n",
		admin_public_format(&trusted->public, public), more);
	case_file("cluster.conf", text);
}

static void write_new_key(const char *name)
{
	char line[SEAL_LINE_SIZE], why[128];
	struct seal_ring *ring;

	seal_ring_generate(line);
	case_file(name, line);
	chmod(name, 0600);
	ring = seal_ring_load(name, why, sizeof(why));
	key = revision_key_derive(seal_ring_key(ring, seal_ring_active(ring)));
	seal_ring_free(ring);
}

static void setup(void)
{
	cr_assert_geq(sodium_init(), 0);
	case_enter();
	admin_key_generate(&admin);
	write_new_key("cluster.key");
	write_new_key("tls.key");
	write_cluster_conf(&admin, "tls_keys = \"tls.key\";");
	running = case_load(LOCAL);
}

static void forget(void)
{
	config_free(loaded);
	loaded = NULL;
	config_report_release(&report);
}

static void teardown(void)
{
	forget();
	config_free(running);
	revision_free(revision);
	case_leave();
}

TestSuite(shared, .init = setup, .fini = teardown);

static struct span make(const char *name, const char *text)
{
	struct revision_file files[] = {
		{"web.conf", span_str(text)}, {"users", users}, {"/none/page", span_str("Sorry")}};
	struct revision_header header = {.number = 7};

	snprintf(header.name, sizeof(header.name), "%s", name);
	revision_free(revision);
	cr_assert_null(revision_make(&header, files, 3, &admin, &key, &revision));
	return revision->bytes;
}

static struct config *load(const char *local, const char *text)
{
	forget();
	case_file("t.conf", local);
	return loaded =
		       config_load_revision(running, make("web", text), false, NULL, NULL, &report);
}

static const char *error(void)
{
	return report.n_errors > 0 ? report.errors[0] : "";
}

static void expect_error(const char *start)
{
	cr_expect_null(loaded);
	cr_expect(text_starts(error(), start), "got: %s\nexpected: %s", error(), start);
}

static void store(struct span bytes)
{
	FILE *f;

	mkdir("state", 0700);
	f = fopen("state/" CONFIG_SHARED_FILE, "w");
	fwrite(bytes.p, 1, bytes.n, f);
	fclose(f);
}

static struct config *start(struct config *(*with)(const char *, struct config_report *))
{
	forget();
	return loaded = with("t.conf", &report);
}

static void activate(void)
{
	cr_assert(loaded, "%s", error());
	config_free(running);
	running = loaded;
	loaded = NULL;
	forget();
}

Test(shared, one_line_finds_the_cluster_and_waits_for_a_revision)
{
	case_warnings("shared = \"web\";", "");
	cr_expect_str_eq(running->shared->name, "web");
	cr_expect(running->cluster.n_admin_keys == 1 && running->n_listeners == 0);
	cr_expect(running->shared->bytes.n == 0 && !running->shared->is_waiting);
	case_file("t.conf", "shared = \"a b\";");
	start(config_load);
	expect_error("t.conf:1: shared: found \"a b\"; expected a name");
}

Test(shared, revision_brings_its_users_and_pages)
{
	const struct config_middleware *m;

	cr_assert(load(LOCAL, "\xef\xbb\xbflisteners = ( { mode = \"http\"; bind = 8080; servers = "
			      "\"127.0.0.1:81\";\r\n"
			      "auth = { users = \"users\"; };\r\n"
			      "error_pages = ( { statuses = 404; file = \"/none/page\"; } ); } )"),
		"%s", error());
	m = loaded->listeners[0].middleware;
	cr_expect(users_hash(m->auth.users, span_str("ann")) && !m->auth.file);
	cr_expect(span_eq(m->error_pages[0].body, span_str("Sorry")));
	cr_expect(span_eq(loaded->shared->bytes, revision->bytes));
	case_file("other", USER);
	load(LOCAL, WEB "middleware = ( { name = \"m\"; auth = { users = \"other\"; }; } );");
	expect_error("web.conf:3: middleware[0].auth.users: found \"other\"; expected a path in "
		     "one pair");
}

Test(shared, errors_name_the_file_and_line)
{
	static const char *const rows[][3] = {
		{"", WEB "log = { levl = 1; };", "web.conf:3: log.levl: unknown key"},
		{"\n\nlog = { levl = 1; };", WEB, "t.conf:4: log.levl: unknown key"},
		{"", WEB "log = ;", "web.conf:3: syntax error"},
		{"", WEB "log =", "web.conf:3: syntax error"},
		{"", WEB "}; user = \"root\"; a = {", "web.conf:3: found \"}\" without"},
		{"", WEB "listeners = ();", "web.conf:3: listeners: set twice"},
		{"", "@include \"cluster.conf\"\n",
			"web.conf:1: @include: the revision lacks the file"},
		{"", WEB "#@origin-1 7 d/a.conf\nlog = { levl = 1; };",
			"d/a.conf:7: log.levl: unknown"},
		{"", "log = {};\n#@origin-1 7 a.conf\nlog = {};",
			"a.conf:7: log: already set at web.conf:1"},
		{"", WEB "cluster = { peers = [\"::1\"]; };", "web.conf:3: cluster.peers: differs"},
		{"", "cluster = 5;", "web.conf:1: cluster: differs"},
		{"", "anycast = { interface = \"lo\"; };", "web.conf:1: anycast: differs"},
		{"", "user = \"nobody\";", "web.conf:1: user: differs"},
		{"", "state_dir = \"other\";", "web.conf:1: state_dir: differs"},
		{"", "shared = \"other\";", "web.conf:1: shared: differs"},
		{"", "status = { socket = \"/x\"; };", "web.conf:1: status.socket: differs"},
		{"log = { level = \"info\"; };", WEB "log = { level = \"debug\"; };",
			"t.conf:2: log.level: the shared file sets another value at web.conf:3;"},
		{"listeners = ( { name = \"l\"; allow = [\"::/0\"]; } );",
			"listeners = ( { name = \"l\"; allow = [\"::1\"]; } );",
			"t.conf:2: listeners[0].allow: the shared file sets another value at "
			"web.conf:1;"},
		{"listeners = ( { name = \"l\"; routes = ( { host = \"a.test\"; respond = {}; } ); "
		 "} );",
			WEB,
			"t.conf:2: listeners[0].routes[1].host: a.test with the path \"/\" is "
			"already routed on line 2 of web.conf"},
	};
	char local[256];

	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		snprintf(local, sizeof(local), LOCAL "%s", rows[i][0]);
		load(local, rows[i][1]);
		expect_error(rows[i][2]);
	}
}

Test(shared, groups_and_entries_of_one_name_merge)
{
	const struct config_listener *l;

	cr_assert(load(LOCAL "log = { level = \"debug\"; format = \"json\"; };\n"
			     "listeners = ( { name = \"l\"; bind = 8081; routes = ( " ROUTE(
				     "b.test") ", " ROUTE("a.test") " ); } );",
			  "log = { format = \"json\"; target = \"syslog\"; };\n"
			  "listeners = ( { name = \"l\"; mode = \"http\"; routes = ( " ROUTE(
				  "a.test") " ); } );"),
		"%s", error());
	l = loaded->listeners;
	cr_expect(loaded->log.level == LOG_LEVEL_DEBUG && text_eq(loaded->log.target, "syslog"));
	cr_assert(loaded->n_listeners == 1 && l->n_routes == 2 && l->binds[0].addr.port == 8081);
	cr_expect_str_eq(l->routes[0].of_file, " of web.conf");
	cr_expect_str_eq(l->routes[1].of_file, " of t.conf");
	cr_assert_eq(report.n_warnings, 1);
	cr_expect(text_starts(report.warnings[0], "t.conf:3: listeners[0].routes[1]: is also in"));
}

Test(shared, other_paths_start_at_the_main_file)
{
	case_file("sub/t.conf",
		"shared = \"web\"; state_dir = \"../state\";\n@include \"../cluster.conf\"\n");
	store(make("web", WEB "log = { target = \"x.log\"; };"));
	loaded = config_load("sub/t.conf", &report);
	cr_assert(loaded, "%s", error());
	cr_expect(text_ends(loaded->log.target, "/sub/x.log"));
}

Test(shared, reload_and_discovery_keep_the_running_revision)
{
	char *printed;
	size_t size;
	FILE *out = open_memstream(&printed, &size);

	load(LOCAL, WEB);
	activate();
	loaded = config_load_next("t.conf", running, NULL, NULL, &report);
	activate();
	loaded = config_load_again(running, NULL, NULL, &report);
	activate();
	cr_expect(running->n_listeners == 1 && running->shared->header.number == 7);
	cr_assert(config_print(running, out));
	fclose(out);
	loaded = case_load(printed);
	cr_expect(!loaded->shared && loaded->n_listeners == 1);
	free(printed);
	forget();
	loaded = config_load_revision(running, span_of(NULL, 0), true, NULL, NULL, &report);
	cr_expect(loaded && loaded->n_listeners == 0);
}

Test(shared, refuses_other_signers_names_and_keys)
{
	struct admin_key trusted = admin;

	admin_key_generate(&admin);
	load(LOCAL, WEB);
	expect_error("t.conf: the revision of web is signed with admin1-");
	admin = trusted;
	forget();
	loaded = config_load_revision(running, make("front", WEB), true, NULL, NULL, &report);
	expect_error("t.conf: the revision of web belongs to another");
	write_new_key("another.key");
	load(LOCAL, WEB);
	expect_error("t.conf: the revision of web is encrypted with a key that is not in");
	write_cluster_conf(&admin, "");
	load(LOCAL, WEB);
	expect_error("t.conf: the revision of web is encrypted for nodes that terminate TLS");
}

Test(shared, stored_revision_survives_a_new_tls_key_but_not_a_removed_admin_key)
{
	struct admin_key other;

	load(LOCAL, WEB);
	activate();
	store(running->shared->saved);
	write_new_key("tls.key");
	cr_assert(start(config_load), "%s", error());
	cr_expect_eq(loaded->n_listeners, 1);
	admin_key_generate(&other);
	write_cluster_conf(&other, "");
	forget();
	cr_expect_null(loaded = config_load_next("t.conf", running, NULL, NULL, &report));
	cr_expect(strstr(error(), "apply again with another one"));
	cr_expect_null(start(config_load));
}

Test(shared, start_leaves_out_a_stored_revision_that_does_not_load)
{
	store(span_str("damaged"));
	cr_expect_null(start(config_load));
	cr_assert(start(config_load_for_start));
	cr_expect(
		strstr(loaded->shared->problem, "shared.revision: the revision of web is damaged"));
	store(make("web", WEB "log = 5;"));
	cr_assert(start(config_load_for_start));
	cr_expect(text_starts(loaded->shared->problem, "web.conf (shared revision 7):3: log: "));
	store(make("front", WEB));
	cr_expect(start(config_load) && loaded->n_listeners == 0 && !loaded->shared->problem);
	store(make("web", WEB));
	case_file("t.conf", LOCAL "log = 5;");
	start(config_load_for_start);
	expect_error("t.conf:2: log: ");
}

Test(shared, local_keys_that_equal_the_nodes_own_are_accepted)
{
	cr_expect(
		load(LOCAL, WEB LOCAL "workers = 0; status = { socket_mode = \"660\"; };\n"
				      "limits = { mirrored_connections = 32768; };\n"
				      "cluster = { bind = \"127.0.0.1:7946\"; forward = true; };"),
		"%s", error());
}

Test(shared, stored_revision_loads_after_a_local_key_has_changed)
{
	store(make("web", WEB "workers = 3;"));
	case_file("t.conf", LOCAL "workers = 2;");
	cr_assert(start(config_load), "%s", error());
	cr_expect_eq(loaded->workers, 2);
	cr_expect_eq(loaded->n_listeners, 1);
}

Test(shared, start_leaves_out_a_stored_revision_that_conflicts_with_a_valid_local_file)
{
	store(make("web", WEB "log = { level = \"debug\"; };"));
	case_file("t.conf", LOCAL "log = { level = \"error\"; };");
	cr_assert(start(config_load_for_start));
	cr_expect(strstr(loaded->shared->problem, "the shared file sets another value"));
}

Test(shared, local_file_may_refer_to_a_revision_that_is_still_missing)
{
	static const char *const locals[] = {LOCAL
		"discovery = { docker = { entrypoint = \"l\"; socket = \"t.conf\"; }; };",
		LOCAL "listeners = ( { name = \"l\"; bind = 8080; } );",
		LOCAL "listeners = ( { mode = \"tcp\"; bind = 8081; default_backend = "
		      "\"l:a.test\"; } );"};

	for (size_t i = 0; i < 3; i++) {
		case_file("t.conf", locals[i]);
		cr_assert(start(config_load), "%s", error());
		cr_expect(loaded->shared->is_waiting && loaded->n_listeners == 0 &&
			  report.n_warnings > 0);
		activate();
		cr_assert(load(locals[i], WEB), "%s", error());
		cr_expect(!loaded->shared->is_waiting && loaded->n_listeners > 0);
	}
	case_file("t.conf", LOCAL "listeners = ( { name = \"l\"; bnid = 8080; } );");
	cr_expect_null(start(config_load));
}

Test(shared, dns_failover_may_wait_for_its_token_and_needs_no_public_address)
{
	static const char local[] = LOCAL "dns_failover = { names = \"a.test\"; };";

	case_file("t.conf", local);
	cr_assert(start(config_load), "%s", error());
	cr_expect(loaded->shared->is_waiting && loaded->dns_failover.n_names == 0);
	activate();
	cr_assert(load(local, WEB "dns_failover = { token_file = \"/proc/self/cwd/t.conf\"; };"),
		"%s", error());
	cr_expect_eq(loaded->dns_failover.n_names, 1);
}

/* --- what only an accepted revision may contain --- */

static void expect_current_names(void)
{
	cr_assert(loaded, "%s", error());
	cr_expect_eq(loaded->middleware->auto_ban.within_ms, 7000);
	cr_expect_eq(loaded->acme.dns.n_resolvers, 1);
	cr_expect_eq(loaded->firewall.ports[1].n_from, 2);
}

Test(shared, renamed_keys_load_only_in_an_accepted_revision)
{
	load(LOCAL, "listeners = ( { mode = \"http\"; bind = 8080; servers = \"127.0.0.1:81\";\n"
		    "auto_ban = { within = \"7s\"; }; } );\n"
		    "acme = { agree_tos = true;\n"
		    "directory = \"https://127.0.0.1:1/\"; dns = { provider = \"exec\";\n"
		    "program = \"/bin/true\"; resolvers = \"127.0.0.1\"; }; };\n"
		    "firewall = { ports = ( 80, { port = 22; from = [\"::1\", \"::2\"]; } ); };");
	cr_expect_null(loaded);
	cr_expect_eq(report.n_errors, 3);
	forget();
	loaded = config_load_accepted_revision(running, revision->bytes, NULL, NULL, &report);
	expect_current_names();
	store(revision->bytes);
	start(config_load);
	expect_current_names();
	case_file("t.conf",
		LOCAL "middleware = ( { name = \"m\"; auto_ban = { within = \"7s\"; }; } );");
	start(config_load);
	expect_error("t.conf:2: middleware[0].auto_ban.within: unknown key");
}

Test(shared, users_in_utf16_load_only_in_an_accepted_revision)
{
	uint8_t utf16[2 * sizeof(USER)] = {0xff, 0xfe};

	for (size_t i = 0; USER[i]; i++)
		utf16[2 + 2 * i] = (uint8_t)USER[i];
	users = span_of(utf16, sizeof(utf16));
	load(LOCAL, "listeners = ( { mode = \"http\"; bind = 8080; servers = \"127.0.0.1:81\";\n"
		    "auth = { users = \"users\"; }; } );");
	cr_expect(!loaded && strstr(error(), "UTF-16"), "%s", error());
	store(revision->bytes);
	cr_assert(start(config_load), "%s", error());
	cr_expect(users_hash(loaded->listeners[0].middleware->auth.users, span_str("ann")));
}
