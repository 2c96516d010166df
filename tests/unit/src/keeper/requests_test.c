/* Sends a real keeper the requests that a compromised serving process could send. */
#include "config-build.h"

#include "base/textfile.h"
#include "config/lease.h"
#include "config/load.h"
#include "keeper/keeper.h"
#include "keeper/policy.h"
#include "net/unix_addr.h"
#include "sandbox/broker.h"
#include "sandbox/call.h"
#include "sandbox/denials.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static char dir[] = "/tmp/aegislb-keeper-test.XXXXXX";
static struct config *config;
static pid_t keeper;

/* The helpers print their input. The token lies among the certificates, also under a second name. */
static const char script[] =
	"mkdir www www/sub state tls tls/site sites; touch other tls/a.pem tls/site/key.pem "
	"tls/notes "
	"other.key\n"
	"touch state/members state/.profile sites/a.conf sites/notes hook; echo secret "
	">tls/token.key\n"
	"ln -s token.key tls/alias.key; printf '#!/bin/sh\\nhead -n 1\\n' | tee aegislb-acme "
	">aegislb-alert\n"
	"chmod +x hook aegislb-*\n"
	"cat >conf <<'END'\n"
	"state_dir = \"state\"; status = { socket = \"status\"; }; log = { access = "
	"\"./access.log\"; };\n"
	"@include \"sites/*.conf\"\n"
	"@include \"./stat?/*.conf\"\n"
	"cluster = { name = \"c\"; notify_command = \"exit 1\"; track = [\"exit 2\"]; };\n"
	"sites = ( { host = \"a.test\"; servers = [\"unix:app\"]; certificates = [\"tls\"]; },\n"
	"  { host = \"b.test\"; files = \"www\"; certificates = [\"tls\"]; } );\n"
	"backends = ( { name = \"b\"; servers = [\"127.0.0.1:1\"]; health = { command = \"exit "
	"3\"; }; } );\n"
	"acme = { agree_tos = true; directory = \"https://127.0.0.1:1/\"; email = "
	"$KEEPER_TEST_NAMED;\n"
	"  dns = { provider = \"cloudflare\"; token_file = \"tls/token.key\"; program = \"hook\"; "
	"}; };\n"
	"alerts = { targets = ( { type = \"webhook\"; url = \"http://127.0.0.1:1/\"; } ); };\n"
	"discovery = { docker = { socket = \"engine\"; entrypoint = \"web\"; }; };\n"
	"END\n";

/* The result stays valid for three more calls. */
static const char *in_dir(const char *name)
{
	static char paths[4][PATH_MAX];
	static unsigned next;
	char *path = paths[next++ % 4];

	snprintf(path, PATH_MAX, "%s/%s", dir, name);
	return path;
}

static void set_up(void)
{
	cr_assert(mkdtemp(dir) && chdir(dir) == 0 && system(script) == 0);
	setenv("KEEPER_TEST_NAMED", "ops@a.test", 1);
	setenv("KEEPER_TEST_TOKEN", "secret", 1);
	config = config_survey(in_dir("conf"), NULL, span_str(""));
	keeper = keeper_start(config, in_dir("aegislb"), (char *[]){NULL});
	cr_assert_gt(keeper, 0);
}

static void tear_down(void)
{
	char command[64];

	config_free(config);
	keeper_stop(keeper);
	snprintf(command, sizeof(command), "rm -rf %s", dir);
	cr_assert_eq(system(command), 0);
}

TestSuite(keeper, .init = set_up, .fini = tear_down);

#define ASK(what, n, ...)                                                                          \
	keeper_ask(&(struct keeper_request){.kind = (what), .number = (n), .args = {__VA_ARGS__}}, \
		KEEPER_NO_TIMEOUT)

static const char *id(const char *command)
{
	static char text[KEEPER_ID_SIZE];

	return keeper_command_id(command, text);
}

Test(keeper, opens_only_what_the_configuration_names)
{
	enum { CREATE = O_WRONLY | O_CREAT };
	static const struct {
		const char *name;
		int flags;
		bool is_allowed;
	} cases[] = {
		{"conf", O_RDONLY, true},
		{"conf", O_WRONLY, false},
		{"conf", O_RDONLY | O_TRUNC, false},
		{"conf", O_PATH, false},
		{"other", O_RDONLY, false},
		{"hook", O_RDONLY, false},
		{"sites", O_DIRECTORY, true},
		{"sites/a.conf", O_RDONLY, true},
		{"sites/notes", O_RDONLY, false},
		{"sites/b.conf", CREATE, false},
		{"sites/..", O_DIRECTORY, false},
		{"tls/a.pem", O_RDONLY, true},
		{"tls/site/key.pem", O_RDONLY, true},
		{"tls/notes", O_RDONLY, false},
		{"tls/../other.key", O_RDONLY, false},
		{"tls/token.key", O_RDONLY, false},
		{"tls//token.key", O_RDONLY, false},
		{"tls/alias.key", O_RDONLY, false},
		{"access.log", CREATE | O_APPEND, true},
		{"access.log", CREATE | O_TRUNC, false},
		{"state/members.new", CREATE | O_TRUNC, true},
		{"state/members.conf", CREATE, false},
		{"state/discovered.conf.new", CREATE, true},
		{"state/discovered.conf", CREATE, false}, /* an @include covers it */
		{"state/.profile", O_WRONLY, false},
		{"state/../members", CREATE, false},
		{"state", O_TMPFILE | O_WRONLY, false},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		int fd = ASK(KEEPER_OPEN, cases[i].flags, in_dir(cases[i].name));

		cr_expect(cases[i].is_allowed ? fd > 0 : fd == -EPERM, "%zu, %s: %d", i,
			cases[i].name, fd);
	}
	cr_expect_eq(ASK(KEEPER_OPEN, O_RDONLY, "/proc/self/environ"), -EPERM);
	cr_expect_eq(ASK(KEEPER_OPEN, O_RDONLY, "/proc/self/mem"), -EPERM);
}

Test(keeper, no_file_enters_or_leaves_the_state)
{
	cr_expect_eq(ASK(KEEPER_LINK, 0, in_dir("tls/token.key"), in_dir("state/peers")), -EPERM);
	cr_expect_eq(ASK(KEEPER_RENAME, 0, in_dir("state/members"), in_dir("conf")), -EPERM);
	cr_expect_eq(ASK(KEEPER_LINK, 0, in_dir("state/members"), in_dir("state/discovered.conf")),
		-EPERM);
	cr_expect_eq(ASK(KEEPER_REMOVE, 0, in_dir("conf")), -EPERM);
	cr_expect_eq(ASK(KEEPER_RENAME, 0, in_dir("state/members"), in_dir("state/peers")), 0);
	cr_expect_eq(ASK(KEEPER_REMOVE, 0, in_dir("state/peers")), 0);
}

Test(keeper, engine_gets_only_the_fixed_requests)
{
	cr_expect_eq(ASK(KEEPER_CONNECT, 0, in_dir("app")), -ENOENT);
	cr_expect_eq(ASK(KEEPER_CONNECT, 0, in_dir("engine")), -EPERM);
	cr_expect_eq(ASK(KEEPER_DOCKER, 0, in_dir("engine"), "inspect", "a1"), -ENOENT);
	cr_expect_eq(ASK(KEEPER_DOCKER, 0, in_dir("engine"), "inspect", "a1/export?"), -EPERM);
	cr_expect_eq(ASK(KEEPER_DOCKER, 0, in_dir("engine"), "inspect", ".."), -EPERM);
	cr_expect_eq(ASK(KEEPER_DOCKER, 0, in_dir("engine"), "/secrets", ""), -EPERM);
	cr_expect_eq(ASK(KEEPER_DOCKER, 0, in_dir("app"), "list", ""), -EPERM);
}

Test(keeper, opens_only_a_configured_folder)
{
	static const char *const others[] = {
		"state", "tls", "app", "", "www/", "www/sub", "www/..", "www/../state"};

	for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++)
		for (int use = KEEPER_FOLDER_CONNECT; use <= KEEPER_FOLDER_TEST; use++)
			cr_expect_eq(ASK(KEEPER_FOLDER, use, in_dir(others[i])), -EPERM, "%s",
				others[i]);
	cr_expect_neq(ASK(KEEPER_FOLDER, KEEPER_FOLDER_TEST, in_dir("www")), -EPERM);
	cr_expect_eq(ASK(KEEPER_OPEN, O_DIRECTORY, in_dir("www")), -EPERM);
	cr_expect_eq(ASK(KEEPER_CONNECT, 0, in_dir("www")), -EPERM);
}

Test(keeper, runs_a_command_only_in_its_role_and_with_plain_values)
{
	cr_expect_gt(ASK(KEEPER_RUN_CHECK, 80, id("exit 3"), "::1", "a@[::1]:80"), 0);
	cr_expect_eq(ASK(KEEPER_RUN_CHECK, 80, id("exit 2"), "::1", "a"), -EPERM);
	cr_expect_eq(ASK(KEEPER_RUN_CHECK, 80, "exit 3", "::1", "a"), -EPERM);
	cr_expect_eq(ASK(KEEPER_RUN_CHECK, 80, id("exit 3"), "::1 -K x", "a"), -EPERM);
	cr_expect_eq(ASK(KEEPER_RUN_CHECK, 80, id("exit 3"), "unix:/other", "a"), -EPERM);
	cr_expect_eq(ASK(KEEPER_RUN_CHECK, 80, id("exit 3"), "::1", "$(x)"), -EPERM);
	cr_expect_eq(ASK(KEEPER_RUN_CHECK, 80, id("exit 3"), "host=x", "a"), -EPERM);
	cr_expect_eq(ASK(KEEPER_RUN_NOTIFY, 0, id("exit 1"), "AEGISLB_CAUSE=a[$(x)]"), -EPERM);
	cr_expect_eq(ASK(KEEPER_RUN_NOTIFY, 0, id("exit 1"), "AEGISLB_CLUSTER=other"), -EPERM);
	cr_expect_gt(ASK(KEEPER_RUN_NOTIFY, 0, id("exit 1"), "AEGISLB_VIP=fe80::1%eth0/64"), 0);
	cr_expect_eq(ASK(KEEPER_RUN_NOTIFY, 0, id("exit 1"), "AEGISLB_VIP=a/../b"), -EPERM);
	cr_expect_gt(ASK(KEEPER_RUN_NOTIFY, 0, id("exit 1"), "AEGISLB_VIP=10.0.0.1/24"), 0);
	cr_expect_eq(ASK(KEEPER_RUN_NOTIFY, 0, id("exit 1"), "LD_PRELOAD=x"), -EPERM);
	cr_expect_eq(ASK(KEEPER_RUN_NOTIFY, 0, id("exit 1"), "AEGISLB_NOTIFY_CONF=x"), -EPERM);
	cr_expect_eq(ASK(KEEPER_RUN_NOTIFY, 0, id("exit 1"), "AEGISLB_STATE=../x"), -EPERM);
}

/* Returns the input that the helper has got, or "" if it has not run. */
static const char *run_helper(enum keeper_kind kind, const char *wanted)
{
	static char input[4096];
	struct keeper_request q = {.kind = kind, .number = config->lease->id, .n_fds = 2};
	int output[2];
	ssize_t n;

	cr_assert_eq(pipe(output), 0);
	q.fds[0] = keeper_payload_new(span_str(wanted));
	q.fds[1] = output[1];
	keeper_ask(&q, KEEPER_NO_TIMEOUT);
	close(output[1]);
	n = read(output[0], input, sizeof(input) - 1);
	input[n > 0 ? n : 0] = '\0';
	return input;
}

Test(keeper, acme_job_gets_its_paths_and_urls_from_the_configuration)
{
	const char *job =
		run_helper(KEEPER_RUN_ACME, "{\"names\":[\"b.test\"],\"directory\":\"chosen\",\"ca_"
					    "file\":\"chosen\",\"new\":\"chosen\","
					    "\"eab\":{\"hmac_key_file\":\"chosen\"},\"dns\":{"
					    "\"program\":\"chosen\",\"api_url\":\"chosen\"}}");

	cr_expect(strstr(job, "b.test") && strstr(job, "token.key") && !strstr(job, "chosen"), "%s",
		job);
}

Test(keeper, records_job_needs_dns_failover)
{
	cr_expect_str_empty(run_helper(KEEPER_RUN_ACME, "{\"job\":\"read_records\"}"));
	cr_expect_str_empty(run_helper(KEEPER_RUN_ACME, "{\"job\":\"change_records\"}"));
}

Test(keeper, records_job_gets_its_names_and_token_from_a_configuration_without_acme)
{
	json_auto_t *expected = json_pack("{ss s{} s[] s[ss] si s{ss ss ss}}", "job",
		"change_records", "zones", "changes", "names", "a.test", "*.a.test", "timeout", 22,
		"dns", "provider", "cloudflare", "token_file", in_dir("tls/token.key"), "api_url",
		"http://127.0.0.1:1");
	struct config_lease *first = config->lease;
	json_auto_t *job = NULL;
	const char *text;

	cr_assert_eq(
		system("echo 'cluster = { name = \"c\"; public_addresses = [\"192.0.2.1\"]; }; "
		       "dns_failover = { names = [\"a.test\", \"*.a.test\"]; token_file = "
		       "\"tls/token.key\"; "
		       "api_url = \"http://127.0.0.1:1\"; };' >conf"),
		0);
	config->lease = config_lease_new(KEEPER_LEASE_FROM_FILE, span_str(""));
	cr_assert_not_null(config->lease);
	text = run_helper(KEEPER_RUN_ACME,
		"{\"job\":\"change_records\",\"zones\":{},\"changes\":[],"
		"\"names\":[\"b.test\"],\"timeout\":9,\"roots\":1,\"dns\":{\"token\":\"x\"}}");
	config_lease_drop(config->lease);
	config->lease = first;
	job = json_loads(text, 0, NULL);
	cr_expect(json_equal(job, expected), "%s", text);
}

Test(keeper, alert_names_no_file)
{
	cr_expect_str_not_empty(run_helper(KEEPER_RUN_ALERT, "{\"url\":\"http://127.0.0.1:1/\"}"));
	cr_expect_str_empty(run_helper(KEEPER_RUN_ALERT, "{\"url\":\"file:///x\"}"));
	cr_expect_str_empty(
		run_helper(KEEPER_RUN_ALERT, "{\"url\":\"http://127.0.0.1:1/\",\"ca\":\"/x\"}"));
}

Test(keeper, lease_has_only_the_named_variables)
{
	static const char named[] = "KEEPER_TEST_NAMED=ops@a.test";

	cr_expect(span_eq(config->lease->variables, span_of(named, sizeof(named))));
	cr_expect_null(config_lease_new(KEEPER_LEASE_FIRST, span_str("")));
	cr_expect_null(config_lease_new(99, span_str("")));
}

Test(keeper, malformed_request_is_denied_and_recorded)
{
	struct denial denial;

	cr_expect_eq(ASK(KEEPER_RENAME, 0, "one"), -EPERM);
	cr_expect(denials_take(&denial) && text_eq(denial.text, "a malformed request"));
	cr_expect_eq(ASK(KEEPER_KINDS, 0, NULL), -EPERM);
	cr_expect_eq(ASK(KEEPER_RUN_TRACK, 0, id("exit 2")), -EPERM, "it lacks its descriptor");
	cr_expect_gt(ASK(KEEPER_OPEN, O_RDONLY, in_dir("conf")), 0);
}

static int connect_error(const char *name)
{
	struct pollfd reply = {.fd = unix_addr_connect(in_dir(name)), .events = POLLIN};
	int error;

	cr_assert_geq(reply.fd, 0);
	poll(&reply, 1, -1);
	error = broker_finish_connect(reply.fd);
	close(reply.fd);
	return error;
}

Test(keeper, connect_reports_its_error_later)
{
	broker_turn_on();
	cr_expect_eq(connect_error("app"), ENOENT);
	cr_expect_eq(connect_error("engine"), EPERM);
}

/* Otherwise, a lease that ends during an open() would leave the token readable for a moment. */
Test(keeper, secret_outlasts_its_lease)
{
	static struct policy policy;

	policy_init(&policy);
	policy_remove(&policy, policy_add(&policy, config));
	cr_expect_not(policy_has(&policy, NEED_READ, in_dir("tls/token.key")));
	cr_expect(policy_has(&policy, NEED_SECRET, in_dir("tls/token.key")));
}
