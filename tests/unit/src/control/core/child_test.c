#include "config-build.h"

#include "../../keeper/fixture.h"
#include "control/core/child.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

enum { OUTPUT_MAX = 8, LONG_MS = 60000 };

static struct event_base *base;
static struct child child;
static char ending[64];
static unsigned timeouts;
static int start_error;
static bool has_no_pidfd, is_excused;

int __real_spawn_pidfd(pid_t pid);
int __wrap_spawn_pidfd(pid_t pid);
int __wrap_spawn_pidfd(pid_t pid)
{
	return has_no_pidfd ? -1 : __real_spawn_pidfd(pid);
}

static void on_timeout(void *arg)
{
	(void)arg;
	timeouts++;
}

static void on_ended(void *arg, int status, const char *how)
{
	(void)arg;
	(void)status;
	snprintf(ending, sizeof(ending), "%s", how);
}

static void on_start_error(void *arg, int error)
{
	(void)arg;
	start_error = error;
}

static bool excuses(void *arg)
{
	(void)arg;
	return is_excused;
}

static void set_up(void)
{
	const struct child_options options = {.output_max = OUTPUT_MAX,
		.on_timeout = on_timeout,
		.on_exit = on_ended,
		.on_start_error = on_start_error,
		.excuse = {excuses, NULL}};

	base = event_base_new();
	cr_assert_eq(child_init(&child, base, &options), 0);
}

static void tear_down(void)
{
	child_release(&child);
	event_base_free(base);
	fixture_keeper_stop();
}

TestSuite(child, .init = set_up, .fini = tear_down);

static void request(enum keeper_kind kind, const char *command)
{
	char id[KEEPER_ID_SIZE];
	const struct keeper_request q = {.kind = kind, .args = {keeper_command_id(command, id)}};

	fixture_keeper_start(kind == KEEPER_RUN_TRACK ? NEED_TRACK : NEED_NOTIFY_PROGRAM, command);
	cr_assert_eq(child_start(&child, q, NULL, LONG_MS), 0);
}

/* Releases the child, and reads its output to the end. That proves that every writer has died. */
static void expect_no_writer(void)
{
	const struct child_options options = {0};
	int output = dup(child._pipe[0]);
	char byte;

	child_release(&child);
	cr_assert_eq(child_init(&child, base, &options), 0);
	fcntl(output, F_SETFL, 0);
	cr_expect_eq(read(output, &byte, 1), 0);
	close(output);
}

static void start(const char *script)
{
	request(KEEPER_RUN_TRACK, script);
	while (child.is_starting)
		event_base_loop(base, EVLOOP_ONCE);
}

static void expect_end(const char *how, const char *output)
{
	char text[2 * OUTPUT_MAX] = "";

	while (child.pid)
		event_base_loop(base, EVLOOP_ONCE);
	evbuffer_copyout(child.output, text, sizeof(text) - 1);
	cr_expect_str_eq(ending, how);
	cr_expect_str_eq(text, output);
}

Test(child, each_run_reports_its_own_status_and_output)
{
	start("printf on; printf e >&2; exit 3");
	expect_end("exited with status 3", "one");
	start("printf two; kill -TERM $$");
	expect_end("was killed by signal 15", "two");
	cr_expect_eq(timeouts, 0);
}

Test(child, only_the_end_of_long_output_is_kept)
{
	start("head -c 300000 /dev/zero; printf 0123456789");
	expect_end("exited with status 0", "23456789");
}

Test(child, timeout_kills_the_whole_process_group, .timeout = 60)
{
	start("sleep 600 & printf x; wait");
	while (evbuffer_get_length(child.output) == 0)
		event_base_loop(base, EVLOOP_ONCE);
	child_set_timeout(&child, 20);
	expect_end("was killed by signal 9", "x");
	cr_expect(child.timed_out && timeouts > 0);
	expect_no_writer();
}

Test(child, exit_is_noticed_without_a_pidfd)
{
	has_no_pidfd = true;
	start("sleep 0.1; printf late");
	expect_end("exited with status 0", "late");
	cr_expect_not(child.timed_out);
}

Test(child, other_descriptors_are_not_inherited)
{
	cr_assert_eq(dup2(STDERR_FILENO, 99), 99);
	start("test -e /proc/self/fd/99");
	expect_end("exited with status 1", "");
}

Test(child, stop_ends_the_process_without_a_callback, .timeout = 60)
{
	pid_t pid;

	start("exec sleep 600");
	pid = child.pid;
	child_stop(&child);
	while (kill(pid, 0) == 0) /* until it is reaped */
		event_base_loop(base, EVLOOP_NONBLOCK);
	cr_expect_eq(child.pid, 0);
	cr_expect_str_empty(ending);
}

Test(child, missing_program_is_an_error)
{
	const struct child_options options = {.on_start_error = on_start_error};

	child_release(&child);
	cr_assert_eq(child_init(&child, base, &options), 0);
	request(KEEPER_RUN_NOTIFY, "/nonexistent");
	while (child.is_starting)
		event_base_loop(base, EVLOOP_ONCE);
	cr_expect_eq(start_error, ENOENT);
	cr_expect_eq(child.pid, 0);
}

Test(child, excused_run_outlasts_its_timeout)
{
	is_excused = true;
	start("sleep 0.2; printf late");
	child_set_timeout(&child, 20);
	expect_end("exited with status 0", "late");
	cr_expect_eq(timeouts, 0);
}

Test(child, stop_during_the_start_kills_the_process, .timeout = 60)
{
	request(KEEPER_RUN_TRACK, "exec sleep 600");
	child_stop(&child);
	expect_no_writer();
}
