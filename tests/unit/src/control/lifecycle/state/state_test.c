#define _GNU_SOURCE /* asprintf() */
#include "../../lab.h"

#include "control/backends/servers/overrides.h"
#include "control/cluster/cluster.h"
#include "control/lifecycle/state/state.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static struct lab lab;

static void begin(void)
{
	lab_open(&lab);
}

static void end(void)
{
	lab_close(&lab);
}

TestSuite(state, .init = begin, .fini = end);

static void run(const char *lines)
{
	free(lab_ask(&lab, lines));
}

static bool exists(const char *name)
{
	struct stat st;
	char path[128];

	snprintf(path, sizeof(path), "%s/%s", lab.dir, name);
	return stat(path, &st) == 0;
}

static void write_state(const char *text)
{
	char path[128];
	FILE *f;

	snprintf(path, sizeof(path), "%s/state.json", lab.dir);
	f = fopen(path, "w");
	fputs(text, f);
	fclose(f);
}

Test(state, overrides_survive_a_restart)
{
	run("set server aegis/a state drain;set weight aegis/b 9;set server plain/only addr ::2 "
	    "port 444;"
	    "set maxconn server aegis/b 33\n");
	lab_restart(&lab);
	cr_assert_eq(lab_server(&lab, "aegis", "a")->admin, SERVER_DRAIN);
	cr_assert_eq(lab_server(&lab, "aegis", "b")->weight, 9);
	cr_assert_eq(lab_server(&lab, "aegis", "b")->initial.weight, 5);
	cr_assert_eq(lab_server(&lab, "aegis", "b")->max_connections, 33);
	cr_assert_eq(lab_server(&lab, "plain", "only")->addr.port, 444);
}

Test(state, added_servers_survive_a_restart)
{
	run("add server aegis/new 10.0.0.9:444 weight 4 backup slowstart 5s port 81;enable server "
	    "aegis/new;"
	    "set weight aegis/new 2\n");
	lab_restart(&lab);
	cr_assert_eq(lab_server(&lab, "aegis", "new")->admin, SERVER_READY);
	cr_assert_eq(lab_server(&lab, "aegis", "new")->weight, 2);
	cr_assert_eq(lab_server(&lab, "aegis", "new")->initial.weight, 4);
	cr_assert_eq(lab_server(&lab, "aegis", "new")->slow_start_ms, 5000);
	cr_assert_eq(lab_server(&lab, "aegis", "new")->health_port, 81);
	cr_assert(lab_server(&lab, "aegis", "new")->backup);
	run("disable server aegis/new;del server aegis/new\n");
	lab_restart(&lab);
	cr_assert(!servers_find(servers_find_backend(lab.control.servers, "aegis"), "new"));
}

static bool is_living(uint8_t kind)
{
	struct item item;
	size_t cursor = 0;

	while (cluster_item_next(lab.control.cluster, kind, &cursor, &item))
		if (item.value.n > 0)
			return true;
	return false;
}

Test(state, reverted_override_is_deleted)
{
	run("set weight aegis/b 9;set weight aegis/b 5;disable server aegis/a;enable server "
	    "aegis/a\n");
	cr_assert(!is_living(CLUSTER_ITEM_SERVER));
	lab_restart(&lab);
	cr_assert(!is_living(CLUSTER_ITEM_SERVER));
	cr_assert_eq(lab_server(&lab, "aegis", "b")->weight, 5);
}

Test(state, changed_file_value_beats_the_override)
{
	run("set weight aegis/b 9;disable server aegis/b\n");
	lab_reconfigure(&lab, "weight = 5", "weight = 7");
	cr_assert_eq(lab_server(&lab, "aegis", "b")->weight, 7);
	cr_assert_eq(lab_server(&lab, "aegis", "b")->admin, SERVER_MAINT);
}

Test(state, overrides_of_a_removed_server_are_dropped)
{
	run("disable server aegis/b\n");
	lab_reconfigure(&lab, "name = \"b\"", "name = \"c\"");
	cr_assert_eq(lab_server(&lab, "aegis", "c")->admin, SERVER_READY);
	lab_reconfigure(&lab, "name = \"b\"", "name = \"b\"");
	cr_assert_eq(lab_server(&lab, "aegis", "b")->admin, SERVER_READY);
}

Test(state, overrides_of_a_removed_backend_are_dropped)
{
	run("set server plain/only state drain;set weight plain/only 9;add server plain/new "
	    "10.0.0.9:444;enable server plain/new\n");
	lab_reconfigure(&lab, "name = \"plain\"", "name = \"other\"");
	lab_reconfigure(&lab, "name = \"plain\"", "name = \"plain\"");
	cr_assert_eq(lab_server(&lab, "plain", "only")->admin, SERVER_READY);
	cr_assert_eq(lab_server(&lab, "plain", "only")->weight, 1);
	cr_assert_eq(lab_server(&lab, "plain", "new")->admin, SERVER_READY, "no file had it");
}

Test(state, configured_server_replaces_an_added_one_of_the_same_name)
{
	run("add server aegis/c 10.0.0.9:444 weight 4\n");
	lab_reconfigure(&lab, "name = \"b\"", "name = \"c\"");
	cr_assert_eq(lab_server(&lab, "aegis", "c")->weight, 5);
	cr_assert_eq(lab_server(&lab, "aegis", "c")->admin, SERVER_READY);
}

static void expect_set_aside(const char *text)
{
	write_state(text);
	lab_restart(&lab);
	cr_assert(exists("state.json.bad"), "%s", text);
	cr_assert(!exists("state.json"), "%s", text);
	cr_assert_eq(lab_server(&lab, "aegis", "a")->admin, SERVER_READY, "%s", text);
}

Test(state, truncated_or_invalid_file_is_set_aside)
{
	expect_set_aside("{\"version\": 2, \"node\": \"lb-01\", \"lin");
	expect_set_aside("");
	expect_set_aside("[]");
	expect_set_aside("{\"version\": 2, \"servers\": []}");
	expect_set_aside("{\"version\": 3, \"items\": [], \"here\": []}");
	expect_set_aside(
		"{\"version\": 2, \"here\": [], \"items\": [{\"kind\": 2, \"key\": "
		"\"admin aegis/a\", \"value\": \"drain\", \"stamp\": 1, \"origin\": \"x\"}]}");
}

Test(state, commands_work_without_a_writable_state_directory)
{
	run("disable server aegis/a\n");
	rmdir(lab.dir);
	((struct config *)lab.config)->state_dir = "/nonexistent";
	run("disable server aegis/b\n");
	cr_assert_eq(lab_server(&lab, "aegis", "b")->admin, SERVER_MAINT);
}

Test(state, local_override_survives_a_restart_until_a_cluster_override)
{
	run("set server aegis/a state drain;set server aegis/a state ready local;set weight "
	    "aegis/b 9 "
	    "local\n");
	lab_restart(&lab);
	cr_assert_eq(lab_server(&lab, "aegis", "a")->admin, SERVER_READY);
	cr_assert_eq(lab_server(&lab, "aegis", "b")->weight, 9);
	run("set server aegis/a state maint\n");
	lab_restart(&lab);
	cr_assert_eq(lab_server(&lab, "aegis", "a")->admin, SERVER_MAINT);
}

Test(state, changed_file_value_beats_a_local_override)
{
	run("set weight aegis/b 9 local\n");
	lab_reconfigure(&lab, "weight = 5", "weight = 7");
	cr_assert_eq(lab_server(&lab, "aegis", "b")->weight, 7);
	lab_reconfigure(&lab, "weight = 5", "weight = 5");
	cr_assert_eq(lab_server(&lab, "aegis", "b")->weight, 5, "it does not come back");
}

Test(state, cancelled_weight_override_does_not_return)
{
	run("set weight aegis/b 9\n");
	lab_reconfigure(&lab, "weight = 5", "weight = 7");
	lab_reconfigure(&lab, "weight = 5", "weight = 5");
	cr_assert_eq(lab_server(&lab, "aegis", "b")->weight, 5);
	run("set weight aegis/b 11\n");
	lab_restart(&lab);
	cr_assert_eq(lab_server(&lab, "aegis", "b")->weight, 11);
}

Test(state, deleted_server_stays_deleted_until_its_configuration_changes)
{
	run("disable server aegis/b;del server aegis/b\n");
	lab_restart(&lab);
	cr_assert(!servers_find(servers_find_backend(lab.control.servers, "aegis"), "b"));
	lab_reconfigure(&lab, "weight = 5", "weight = 7");
	cr_assert_eq(lab_server(&lab, "aegis", "b")->admin, SERVER_READY);
	cr_assert_eq(lab_server(&lab, "aegis", "b")->weight, 7);
	cr_assert(!lab_server(&lab, "aegis", "b")->runtime);
}

Test(state, readded_server_has_no_old_overrides)
{
	run("add server aegis/new 10.0.0.9:444;enable server aegis/new;set weight aegis/new "
	    "7;disable "
	    "server aegis/new;del server aegis/new;add server aegis/new 10.0.0.8:444 weight 2\n");
	lab_restart(&lab);
	cr_assert_eq(lab_server(&lab, "aegis", "new")->admin, SERVER_MAINT);
	cr_assert_eq(lab_server(&lab, "aegis", "new")->weight, 2);
	cr_assert_eq(lab_server(&lab, "aegis", "new")->addr.ip[3], 8);
}

/* --- the file --- */

static char *read_state(void)
{
	char path[128], *text = calloc(1, 1 << 20);
	FILE *f;

	snprintf(path, sizeof(path), "%s/state.json", lab.dir);
	f = fopen(path, "r");
	cr_assert(f);
	cr_assert_lt(fread(text, 1, (1 << 20) - 1, f), (1 << 20) - 1);
	fclose(f);
	return text;
}

static size_t count(const char *text, const char *what)
{
	size_t n = 0;

	for (const char *p = strstr(text, what); p; p = strstr(p + 1, what))
		n++;
	return n;
}

Test(state, changes_are_appended_and_a_start_compacts_the_file)
{
	char *text;

	run("set weight aegis/b 9;set weight aegis/b 10\n");
	text = read_state();
	cr_assert_eq(count(text, "\"key\": \"weight aegis/b\""), 2, "%s", text);
	free(text);
	lab_restart(&lab);
	lab_restart(&lab); /* waits for the first restart's write */
	text = read_state();
	cr_assert_eq(count(text, "\"key\": \"weight aegis/b\""), 1, "%s", text);
	free(text);
	cr_assert_eq(lab_server(&lab, "aegis", "b")->weight, 10);
}

Test(state, file_is_compacted_as_it_grows)
{
	char *text;

	for (int i = 0; i < 40; i++)
		run("set weight aegis/b 1;set weight aegis/b 2;set weight aegis/b 3;set weight "
		    "aegis/b 4;"
		    "set weight aegis/b 6;set weight aegis/b 7;set weight aegis/b 8;set weight "
		    "aegis/b 9;"
		    "set weight aegis/a 1;set weight aegis/a 2;set weight aegis/a 3;set weight "
		    "aegis/a 4\n");
	text = read_state();
	cr_assert_lt(strlen(text), 2 * 65536 + 4096);
	free(text);
	lab_restart(&lab);
	cr_assert_eq(lab_server(&lab, "aegis", "b")->weight, 9);
	cr_assert_eq(lab_server(&lab, "aegis", "a")->weight, 4);
}

static void expect_nothing_beside_items(void)
{
	struct override_record here;
	size_t cursor = 0;

	cr_expect(!overrides_next_record(lab.control.overrides, &cursor, &here), "%s", here.key);
}

Test(state, deleted_runtime_servers_leave_no_local_entries)
{
	char *text;

	run("add server aegis/new 10.0.0.9:444;set weight aegis/new 7;enable server aegis/new;"
	    "disable server aegis/new;del server aegis/new\n");
	expect_nothing_beside_items();
	lab_restart(&lab);
	expect_nothing_beside_items();
	lab_restart(&lab); /* waits for the first restart's write */
	text = read_state();
	cr_expect_eq(count(text, "\"here\""), 0, "%s", text);
	free(text);
}

Test(state, server_deleted_by_another_node_leaves_no_local_entry)
{
	struct item item;

	run("add server aegis/new 10.0.0.9:444\n");
	cr_assert(cluster_item_find(
		lab.control.cluster, CLUSTER_ITEM_SERVER, span_str("server aegis/new"), &item));
	item.value = span_of(NULL, 0);
	item.stamp++;
	item.node = 77;
	cr_assert(cluster_item_load(lab.control.cluster, &item));
	overrides_apply_all(lab.control.overrides);
	cr_expect(!servers_find(servers_find_backend(lab.control.servers, "aegis"), "new"));
	expect_nothing_beside_items();
}

Test(state, only_a_torn_last_line_is_skipped)
{
	char *text, *torn = NULL;

	run("set weight aegis/b 9;disable server aegis/a\n");
	text = read_state();
	cr_assert_gt(asprintf(&torn, "%s{\"kind\": 2, \"key\": \"weight aeg", text), 0);
	write_state(torn);
	lab_restart(&lab);
	cr_assert(!exists("state.json.bad"));
	cr_assert_eq(lab_server(&lab, "aegis", "b")->weight, 9);
	cr_assert_eq(lab_server(&lab, "aegis", "a")->admin, SERVER_MAINT);
	free(torn);
	free(text);
}

Test(state, file_shorter_than_its_header_states_is_set_aside)
{
	char *text, *end;

	run("set weight aegis/b 9;disable server aegis/a\n");
	lab_restart(&lab);
	run("set weight aegis/b 9\n"); /* responds once all writes are on disk */
	text = end = read_state();
	for (int line = 0; line < 3; line++)
		end = strchr(end, '\n') + 1;
	*end = '\0';
	expect_set_aside(text);
	free(text);
}

/* Makes writes of the state file fail, or work again. */
static void set_disk_full(bool full)
{
	char path[128], next[128];

	snprintf(path, sizeof(path), "%s/state.json", lab.dir);
	snprintf(next, sizeof(next), "%s/state.json.new", lab.dir);
	if (full) {
		cr_assert_eq(mkdir(next, 0700), 0);
		unlink(path); /* appends fail too */
	} else {
		cr_assert_eq(rmdir(next), 0);
	}
}

static bool is_kept(void *arg)
{
	(void)arg;
	return exists("state.json");
}

Test(state, unsaved_command_applies_with_a_warning)
{
	char *answer;

	run("set weight aegis/b 9\n");
	set_disk_full(true);
	answer = lab_ask(&lab, "set severity-output string;set weight aegis/a 8\n");
	cr_expect(strstr(answer, "[warning]: Applied, but a restart would lose it"), "%s", answer);
	free(answer);
	answer = lab_ask(&lab, "add server aegis/new 10.0.0.9:444\n");
	cr_expect(strstr(answer, "registered"), "%s", answer);
	cr_expect(strstr(answer, "\nApplied, but"), "%s", answer);
	free(answer);
	cr_expect_eq(lab_server(&lab, "aegis", "a")->weight, 8);
	set_disk_full(false);
	answer = lab_ask(&lab, "set weight aegis/a 7\n");
	cr_expect_str_eq(answer, "\n");
	free(answer);
}

Test(state, failed_write_is_retried_without_another_change)
{
	run("set weight aegis/b 9\n");
	set_disk_full(true);
	run("set weight aegis/a 8\n");
	state_tick(lab.control.state);
	set_disk_full(false);
	state_tick(lab.control.state);
	lab_run_until(&lab, is_kept, NULL);
	lab_restart(&lab);
	cr_assert_eq(lab_server(&lab, "aegis", "a")->weight, 8);
	cr_assert_eq(lab_server(&lab, "aegis", "b")->weight, 9);
}

Test(state, failed_write_is_retried_at_exit)
{
	run("set weight aegis/b 9\n");
	set_disk_full(true);
	run("set weight aegis/a 8\n");
	set_disk_full(false);
	lab_restart(&lab);
	cr_assert_eq(lab_server(&lab, "aegis", "a")->weight, 8);
}

Test(state, file_is_rewritten_whole_after_a_failed_append)
{
	char path[128];

	run("set weight aegis/b 9\n");
	snprintf(path, sizeof(path), "%s/state.json", lab.dir);
	unlink(path); /* the next append finds no file */
	run("set weight aegis/a 8\n");
	run("set maxconn server aegis/a 7\n");
	lab_restart(&lab);
	cr_assert_eq(lab_server(&lab, "aegis", "b")->weight, 9);
	cr_assert_eq(lab_server(&lab, "aegis", "a")->weight, 8);
	cr_assert_eq(lab_server(&lab, "aegis", "a")->max_connections, 7);
}

/* --- what files replace, on several nodes --- */

/* Removes the local entries from the state file, as on a node that got the items from others. */
static void forget_here(void)
{
	char *text, *others, *to;

	run("set weight aegis/a 3\n"); /* responds once all writes are on disk */
	text = read_state();
	to = others = calloc(1, strlen(text) + 64);
	to += sprintf(to, "{\"version\": 2, \"node\": \"lab\", \"lines\": 0}\n");
	strtok(text, "\n");
	for (char *line = strtok(NULL, "\n"); line; line = strtok(NULL, "\n"))
		if (strncmp(line, "{\"here\"", 7) != 0)
			to += sprintf(to, "%s\n", line);
	write_state(others);
	free(others);
	free(text);
}

Test(state, new_node_ignores_overrides_that_a_file_replaced)
{
	run("set weight aegis/b 9;disable server aegis/b;disable server aegis/a\n");
	lab_reconfigure(&lab, "name = \"b\"", "name = \"c\"");
	lab_reconfigure(&lab, "weight = 5", "weight = 7");
	forget_here();
	lab_restart(&lab);
	cr_expect_eq(lab_server(&lab, "aegis", "b")->weight, 7);
	cr_expect_eq(lab_server(&lab, "aegis", "b")->admin, SERVER_READY);
	cr_expect_eq(lab_server(&lab, "aegis", "a")->admin, SERVER_MAINT, "of which no file spoke");
}

/* Stores the item that `node` publishes when its configuration changes the weight of server b. */
static void replace_weight_of_b(uint64_t node)
{
	struct item item;

	cr_assert(cluster_item_find(
		lab.control.cluster, CLUSTER_ITEM_SERVER, span_str("weight aegis/b"), &item));
	item.value = span_str(SERVER_REPLACED);
	item.stamp++;
	item.node = node;
	cr_assert(cluster_item_load(lab.control.cluster, &item));
	overrides_apply_all(lab.control.overrides);
	set_disk_full(true); /* items that are loaded are written with the whole file */
	run("set weight aegis/a 3\n");
	set_disk_full(false);
	state_tick(lab.control.state);
	lab_run_until(&lab, is_kept, NULL);
}

Test(state, override_replaced_elsewhere_lasts_until_the_local_file_changes)
{
	run("set weight aegis/b 9\n");
	replace_weight_of_b(77);
	for (int round = 0; round < 2; round++) {
		for (int s = 0; s < 10; s++)
			overrides_tick(lab.control.overrides);
		cr_assert_eq(lab_server(&lab, "aegis", "b")->weight, 9);
		lab_restart(&lab);
	}
	lab_reconfigure(&lab, "weight = 5", "weight = 7");
	cr_assert_eq(lab_server(&lab, "aegis", "b")->weight, 7);
	lab_reconfigure(&lab, "weight = 5", "weight = 5");
	cr_assert_eq(lab_server(&lab, "aegis", "b")->weight, 5);
}

Test(state, override_replaced_by_an_equal_configuration_ends)
{
	run("set weight aegis/b 9\n");
	replace_weight_of_b(cluster_self(lab.control.cluster));
	cluster_set_digest(lab.control.cluster, lab.config->digest, 0);
	overrides_tick(lab.control.overrides);
	cr_assert_eq(lab_server(&lab, "aegis", "b")->weight, 9, "digests may be under way");
	for (int s = 0; s < 10; s++)
		overrides_tick(lab.control.overrides);
	cr_assert_eq(lab_server(&lab, "aegis", "b")->weight, 5);
	lab_restart(&lab);
	cr_assert_eq(lab_server(&lab, "aegis", "b")->weight, 5);
}

static void count_item(void *count, const struct item *item)
{
	(void)item;
	cr_assert(lab.control.maintenance, "a subscriber that comes after `state` has been freed");
	++*(unsigned *)count;
}

Test(state, last_save_runs_the_pending_hooks_before_any_subscriber_is_freed)
{
	static const struct cluster_hooks hooks = {.item = count_item};
	struct cluster *cl = lab.control.cluster;
	struct cluster_subscriber subscriber;
	unsigned count = 0;

	cluster_run_hooks(cl);
	cluster_subscribe(cl, &subscriber, &hooks, &count);
	cluster_item_set(cl, CLUSTER_ITEM_ALERT, span_str("first"), span_str("x"));
	cluster_run_hooks(cl); /* schedules a save */
	cluster_item_set(cl, CLUSTER_ITEM_ALERT, span_str("second"), span_str("x"));
	lab_restart(&lab);
	cr_expect_eq(count, 2);
}
