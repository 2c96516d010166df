#define _GNU_SOURCE /* strptime */

#include "log/log.h"
#include "log/sink.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <syslog.h>
#include <time.h>
#include <unistd.h>

static char path[] = "/tmp/aegislb-log-test-XXXXXX";
static char access_path[] = "/tmp/aegislb-log-test-XXXXXX";
static char content[8192];

static void setup(void)
{
	close(mkstemp(path));
	close(mkstemp(access_path));
}

static void teardown(void)
{
	log_close();
	unlink(path);
	unlink(access_path);
}

static void open_log(enum config_log_level level, enum config_log_format format)
{
	struct config_log conf = {path, level, format, access_path, ACCESS_FORMAT_UNSET};
	const char *what = NULL;

	cr_assert_eq(log_open(&conf, &what), 0);
}

static const char *read_file(const char *from)
{
	FILE *f = fopen(from, "r");
	size_t n = fread(content, 1, sizeof(content) - 1, f);

	content[n] = '\0';
	fclose(f);
	return content;
}

TestSuite(log, .init = setup, .fini = teardown);

Test(log, a_line_has_time_level_area_and_message)
{
	const char *line;

	open_log(LOG_LEVEL_INFO, LOG_FORMAT_TEXT);
	log_notice("health", "aegis/aegis-02 is %s", "DOWN");
	line = read_file(path);
	cr_assert_eq(line[23], 'Z');
	cr_assert_str_eq(line + 24, " notice health: aegis/aegis-02 is DOWN\n");
}

Test(log, below_the_level_nothing_is_written)
{
	open_log(LOG_LEVEL_WARNING, LOG_FORMAT_TEXT);
	log_notice("health", "quiet");
	cr_assert_str_empty(read_file(path));
}

Test(log, a_message_cannot_forge_a_second_line)
{
	open_log(LOG_LEVEL_INFO, LOG_FORMAT_TEXT);
	log_info("admin", "name %s", "a\n2026 error x: forged\x7f");
	cr_assert_not_null(strstr(read_file(path), "name a\\x0a2026 error x: forged\\x7f\n"));
	cr_assert_eq(strchr(content, '\n'), content + strlen(content) - 1);
}

Test(log, an_overlong_message_is_cut_and_its_line_still_ends)
{
	char *big = malloc(100000);

	memset(big, 'x', 99999);
	big[99999] = '\0';
	open_log(LOG_LEVEL_INFO, LOG_FORMAT_TEXT);
	log_info("a", "%s", big);
	log_info("b", "next");
	read_file(path);
	cr_assert_lt(strlen(content), 4096);
	cr_assert_not_null(strstr(content, "x\n"));
	cr_assert_not_null(strstr(content, " info b: next\n"));
	free(big);
}

Test(log, json_lines_hold_the_same_fields_even_for_bytes_that_are_not_utf8)
{
	json_t *o;

	open_log(LOG_LEVEL_INFO, LOG_FORMAT_JSON);
	log_error("admin", "bad \xff \"quoted\"");
	o = json_loads(read_file(path), 0, NULL);
	cr_assert_not_null(o);
	cr_assert_str_eq(json_string_value(json_object_get(o, "level")), "error");
	cr_assert_str_eq(json_string_value(json_object_get(o, "area")), "admin");
	cr_assert_str_eq(json_string_value(json_object_get(o, "message")), "bad \\xff \"quoted\"");
	cr_assert_not_null(json_object_get(o, "time"));
	json_decref(o);
}

/* Sets up stderr as systemd does, with a file in place of the journal socket. */
static void open_journal(enum config_log_format format)
{
	struct config_log conf = {"stderr", LOG_LEVEL_INFO, format, "stderr", ACCESS_FORMAT_UNSET};
	const char *what = NULL;
	char stream[64];
	struct stat st;

	cr_assert_eq(dup2(open(path, O_WRONLY | O_APPEND), STDERR_FILENO), STDERR_FILENO);
	cr_assert_eq(fstat(STDERR_FILENO, &st), 0);
	snprintf(stream, sizeof(stream), "%llu:%llu", (unsigned long long)st.st_dev,
		(unsigned long long)st.st_ino);
	setenv("JOURNAL_STREAM", stream, 1);
	cr_assert_eq(log_open(&conf, &what), 0);
}

Test(log, journal_gets_the_level_prefix_and_no_time)
{
	open_journal(LOG_FORMAT_TEXT);
	log_error("a", "b");
	cr_assert_str_eq(read_file(path), "<3>error a: b\n");
}

Test(log, journal_gets_the_level_prefix_in_json)
{
	open_journal(LOG_FORMAT_JSON);
	log_warning("a", "b");
	cr_assert_eq(strncmp(read_file(path), "<4>{", 4), 0);
	cr_assert_eq(content[strlen(content) - 1], '\n');
}

Test(log, the_access_log_has_no_levels_in_the_journal_either)
{
	open_journal(LOG_FORMAT_TEXT);
	log_access("one", 3);
	log_access_flush();
	cr_assert_str_eq(read_file(path), "one\n");
}

Test(log, reopening_follows_a_rotated_file)
{
	char moved[64];

	open_log(LOG_LEVEL_INFO, LOG_FORMAT_TEXT);
	log_info("a", "before");
	snprintf(moved, sizeof(moved), "%s.1", path);
	cr_assert_eq(rename(path, moved), 0);
	log_reopen();
	log_info("a", "after");
	cr_assert_not_null(strstr(read_file(path), "after"));
	cr_assert_null(strstr(content, "before"));
	cr_assert_not_null(strstr(read_file(moved), "before"));
	unlink(moved);
}

Test(log, failed_reopen_is_reported)
{
	char dir[] = "/tmp/aegislb-log-test-XXXXXX", file[64];
	struct config_log conf = {path, LOG_LEVEL_INFO, LOG_FORMAT_TEXT, file, ACCESS_FORMAT_UNSET};
	const char *what = NULL;

	cr_assert(mkdtemp(dir));
	snprintf(file, sizeof(file), "%s/access.log", dir);
	cr_assert_eq(log_open(&conf, &what), 0);
	log_reopen();
	cr_expect(strstr(read_file(path), " notice log: log files were reopened\n"));
	cr_assert_eq(truncate(path, 0), 0);
	unlink(file);
	rmdir(dir);
	log_reopen();
	cr_expect(strstr(read_file(path), "access.log cannot be reopened"), "%s", content);
	cr_expect_not(strstr(content, "were reopened"), "%s", content);
}

Test(log, access_lines_reach_their_file_with_the_flush)
{
	open_log(LOG_LEVEL_INFO, LOG_FORMAT_TEXT);
	cr_assert(log_access_enabled());
	log_access("one", 3);
	log_access("two", 3);
	cr_assert_str_empty(read_file(access_path));
	log_access_flush();
	cr_assert_str_eq(read_file(access_path), "one\ntwo\n");
}

Test(log, a_file_that_cannot_be_opened_is_named)
{
	struct config_log conf = {"/nonexistent/dir/log", LOG_LEVEL_INFO, LOG_FORMAT_TEXT, "off",
		ACCESS_FORMAT_UNSET};
	const char *what = NULL;

	cr_assert_eq(log_open(&conf, &what), ENOENT);
	cr_assert_str_eq(what, "/nonexistent/dir/log");
}

/* --- started as root, with a directory that a user owns --- */

enum { USER = 65534, GROUP = 65533 };
static char users_dir[] = "/tmp/aegislb-log-test-XXXXXX";
static char users_log[64];

static int open_users_log(void)
{
	struct config_log conf = {
		"stderr", LOG_LEVEL_INFO, LOG_FORMAT_TEXT, users_log, ACCESS_FORMAT_UNSET};
	const char *what = NULL;

	return log_open(&conf, &what);
}

static void make_users_dir(void)
{
	cr_assert(mkdtemp(users_dir));
	snprintf(users_log, sizeof(users_log), "%s/access.log", users_dir);
	if (chown(users_dir, USER, GROUP) < 0)
		cr_skip_test("only root has other users' directories");
}

static void remove_users_dir(void)
{
	log_close();
	unlink(users_log);
	rmdir(users_dir);
}

TestSuite(log_of_user, .init = make_users_dir, .fini = remove_users_dir);

Test(log_of_user, link_to_a_root_only_file_is_not_followed)
{
	char dir[] = "/tmp/aegislb-log-test-XXXXXX", file[64];

	cr_assert(mkdtemp(dir));
	snprintf(file, sizeof(file), "%s/file", dir);
	cr_assert_eq(symlink(file, users_log), 0);
	cr_expect_neq(open_users_log(), 0, "none is made there");
	close(open(file, O_CREAT | O_WRONLY, 0600));
	cr_expect_neq(open_users_log(), 0);
	unlink(file);
	cr_expect_eq(rmdir(dir), 0);
}

Test(log_of_user, new_file_belongs_to_the_directory_owner)
{
	struct stat st;

	cr_assert_eq(open_users_log(), 0);
	cr_assert_eq(stat(users_log, &st), 0);
	cr_expect_eq(st.st_uid, USER);
	cr_expect_eq(st.st_gid, GROUP);
	cr_expect_eq(geteuid(), 0);
	cr_expect_eq(chown(users_log, 0, 0), 0, "root has its rights back");
}

Test(log_of_user, file_from_an_earlier_run_as_root_is_appended_to)
{
	close(open(users_log, O_CREAT | O_WRONLY, 0600));
	cr_assert_eq(open_users_log(), 0);
	log_access("one", 3);
	log_access_flush();
	cr_expect_str_eq(read_file(users_log), "one\n");
}

Test(log, time_is_rfc_3339_in_utc_with_milliseconds)
{
	char buf[LOG_TIME_MAX];

	cr_assert_str_eq(log_time(1795452065123456, buf), "2026-11-23T16:41:05.123Z");
}

/* --- full or failing targets --- */

/* Redirects stderr to a pipe that is not read, and returns the read end. */
static int stderr_to_full_pipe(int *ret_saved)
{
	int ends[2];

	cr_assert_eq(pipe(ends), 0);
	cr_assert_eq(fcntl(ends[0], F_SETFL, O_NONBLOCK), 0);
	*ret_saved = dup(STDERR_FILENO);
	dup2(ends[1], STDERR_FILENO);
	close(ends[1]);
	return ends[0];
}

static void open_stderr(const char *access)
{
	struct config_log conf = {
		"stderr", LOG_LEVEL_INFO, LOG_FORMAT_TEXT, access, ACCESS_FORMAT_UNSET};
	const char *what = NULL;

	cr_assert_eq(log_open(&conf, &what), 0);
}

Test(log, stalled_reader_does_not_block_and_drops_are_reported, .timeout = 10)
{
	int saved, end = stderr_to_full_pipe(&saved);
	ssize_t n;

	open_stderr("off");
	for (int i = 0; i < 2000; i++)
		log_info("a", "line %d, of some length, so that the pipe is full soon", i);
	while (read(end, content, sizeof(content) - 1) > 0)
		;
	log_info("a", "after");
	n = read(end, content, sizeof(content) - 1);
	dup2(saved, STDERR_FILENO);
	content[n] = '\0';
	cr_assert_not_null(strstr(content, " warning log: "));
	cr_assert_not_null(strstr(content, " log lines were dropped: the log reader"));
	cr_assert_not_null(strstr(content, " info a: after\n"));
	close(end);
}

Test(log, access_log_failure_and_recovery_are_reported, .timeout = 10)
{
	struct config_log conf = {
		path, LOG_LEVEL_INFO, LOG_FORMAT_TEXT, "/dev/full", ACCESS_FORMAT_UNSET};
	const char *what = NULL;

	cr_assert_eq(log_open(&conf, &what), 0);
	for (int i = 0; i < 3; i++) {
		log_access("one", 3);
		log_access("two", 3);
		log_access_flush();
	}
	read_file(path);
	cr_assert_not_null(strstr(content, "2 lines dropped so far: No space left on device"));
	cr_assert_null(strstr(content, "4 lines"), "once a minute");
	cr_assert_eq(log_access_lost(), 6);
}

Test(log, named_pipe_without_a_reader_does_not_block, .timeout = 10)
{
	int end;

	unlink(access_path);
	cr_assert_eq(mkfifo(access_path, 0600), 0);
	open_log(LOG_LEVEL_INFO, LOG_FORMAT_TEXT);
	log_reopen();
	log_access("one", 3);
	log_access_flush();
	end = open(access_path, O_RDONLY | O_NONBLOCK);
	cr_assert_eq(read(end, content, sizeof(content)), 4);
	cr_expect_eq(memcmp(content, "one\n", 4), 0);
	close(end);
}

/* Limits the file size, so that writes are first short and then fail, as on a full disk. */
static void bound_files(rlim_t bytes)
{
	struct rlimit limit = {bytes, RLIM_INFINITY};

	signal(SIGXFSZ, SIG_IGN);
	cr_assert_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
}

Test(log, drops_after_a_partial_line_are_reported_with_their_cause, .timeout = 10)
{
	int saved, end = stderr_to_full_pipe(&saved);
	ssize_t n;

	open_stderr(access_path);
	bound_files(6);
	log_access("one", 3);
	log_access("two", 3);
	log_access_flush();
	n = read(end, content, sizeof(content) - 1);
	dup2(saved, STDERR_FILENO);
	cr_assert_gt(n, 0);
	content[n] = '\0';
	cr_expect(strstr(content, "1 lines dropped so far: File too large"), "%s", content);
	close(end);
}

Test(log, the_event_log_names_the_cause_after_a_torn_line_too)
{
	open_log(LOG_LEVEL_INFO, LOG_FORMAT_TEXT);
	bound_files(60);
	log_info("a", "this one is longer than what the file still takes");
	bound_files(RLIM_INFINITY);
	log_info("a", "after");
	cr_expect(strstr(read_file(path), " 1 log lines were dropped: File too large\n"), "%s",
		content);
}

Test(log, partial_line_is_terminated_in_its_own_file)
{
	FILE *f = fopen(access_path, "w");
	char moved[64];

	fputs("half a li", f);
	fclose(f);
	open_log(LOG_LEVEL_INFO, LOG_FORMAT_TEXT);
	log_access("one", 3);
	log_access_flush();
	cr_expect_str_eq(read_file(access_path), "half a li\none\n");
	bound_files(16);
	log_access("two", 3);
	log_access_flush();
	bound_files(RLIM_INFINITY);
	snprintf(moved, sizeof(moved), "%s.1", access_path);
	cr_assert_eq(rename(access_path, moved), 0);
	log_reopen();
	log_access("three", 5);
	log_access_flush();
	cr_expect_str_eq(read_file(moved), "half a li\none\ntw");
	cr_expect_str_eq(read_file(access_path), "three\n");
	unlink(moved);
}

/* poll() promises room for PIPE_BUF bytes, no more. */
Test(log_sink, long_line_does_not_block_on_a_slow_reader, .timeout = 10)
{
	static char line[5 * PIPE_BUF + 1], page[PIPE_BUF];
	int ends[2];
	struct log_sink sink = {.kind = LOG_SINK_FD};

	cr_assert_eq(pipe(ends), 0);
	sink.fd = ends[1];
	memset(line, 'x', sizeof(line));
	line[PIPE_BUF - 1] = '\n';
	while (log_sink_write(&sink, line, PIPE_BUF) == 0)
		;
	cr_assert_eq(read(ends[0], page, sizeof(page)), PIPE_BUF);
	line[PIPE_BUF - 1] = 'x';
	line[sizeof(line) - 1] = '\n';
	cr_expect_eq(log_sink_write(&sink, line, sizeof(line)), 1);
	cr_expect(sink.torn);

	/* The next message starts on a new line. */
	for (int i = 0; i < 16; i++)
		cr_assert_eq(read(ends[0], page, sizeof(page)), PIPE_BUF);
	cr_expect_eq(log_sink_write(&sink, line, sizeof(line)), 0);
	cr_expect_not(sink.torn);
	cr_assert_eq(read(ends[0], page, 2), 2);
	cr_expect_eq(memcmp(page, "\nx", 2), 0);
	close(ends[0]);
	close(ends[1]);
}

/* --- syslog --- */

static struct sockaddr_un daemon_at = {.sun_family = AF_UNIX};

ssize_t __real_sendmsg(int fd, const struct msghdr *message, int flags);
ssize_t __wrap_sendmsg(int fd, const struct msghdr *message, int flags);

/* Redirects /dev/log to the test's own socket. */
ssize_t __wrap_sendmsg(int fd, const struct msghdr *message, int flags)
{
	const struct sockaddr_un *to = message->msg_name;
	struct msghdr ours = *message;

	cr_assert_str_eq(to->sun_path, "/dev/log");
	ours.msg_name = &daemon_at;
	return __real_sendmsg(fd, &ours, flags);
}

static int start_daemon(void)
{
	int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK, 0);

	snprintf(daemon_at.sun_path, sizeof(daemon_at.sun_path), "%s.socket", path);
	unlink(daemon_at.sun_path);
	cr_assert_eq(bind(fd, (struct sockaddr *)&daemon_at, sizeof(daemon_at)), 0);
	return fd;
}

static void stop_daemon(int fd)
{
	close(fd);
	unlink(daemon_at.sun_path);
}

static void open_syslog(enum config_log_format format)
{
	struct config_log conf = {"syslog", LOG_LEVEL_INFO, format, "syslog", ACCESS_FORMAT_UNSET};
	const char *what = NULL;

	cr_assert_eq(log_open(&conf, &what), 0);
}

/* Returns the next syslog message without its header, after checking the priority. */
static const char *received(int fd, int priority)
{
	ssize_t n = recv(fd, content, sizeof(content) - 1, 0);
	char begin[16], who[32];
	const char *rest;
	struct tm tm;

	cr_assert_gt(n, 0, "%s", strerror(errno));
	content[n] = '\0';
	snprintf(begin, sizeof(begin), "<%d>", LOG_DAEMON | priority);
	snprintf(who, sizeof(who), " aegislb[%d]: ", (int)getpid());
	cr_assert_eq(strncmp(content, begin, strlen(begin)), 0, "%s", content);
	rest = strptime(content + strlen(begin), "%b %e %T", &tm);
	cr_assert(rest && strncmp(rest, who, strlen(who)) == 0, "%s", content);
	return rest + strlen(who);
}

Test(log, syslog_gets_the_tag_and_priority)
{
	int fd = start_daemon();

	open_syslog(LOG_FORMAT_TEXT);
	log_warning("health", "aegis/aegis-02 is %s", "DOWN");
	cr_expect_str_eq(received(fd, LOG_WARNING), "health: aegis/aegis-02 is DOWN");
	log_access("one", 3);
	log_access("two", 3);
	log_access_flush();
	cr_expect_str_eq(received(fd, LOG_INFO), "one");
	cr_expect_str_eq(received(fd, LOG_INFO), "two");
	stop_daemon(fd);
}

Test(log, syslog_supports_the_json_format)
{
	int fd = start_daemon();

	open_syslog(LOG_FORMAT_JSON);
	log_warning("health", "DOWN");
	cr_expect(strstr(received(fd, LOG_WARNING),
		"Z\",\"level\":\"warning\",\"area\":\"health\",\"message\":\"DOWN\"}"));
	stop_daemon(fd);
}

Test(log, stalled_syslog_daemon_does_not_block, .timeout = 10)
{
	int fd = start_daemon();

	open_syslog(LOG_FORMAT_TEXT);
	for (int i = 0; i < 2000; i++)
		log_info("a", "line %d", i);
	while (recv(fd, content, sizeof(content), 0) > 0)
		;
	log_info("a", "after");
	cr_expect(strstr(
		received(fd, LOG_WARNING), " log lines were dropped: the log reader was too slow"));
	cr_expect_str_eq(received(fd, LOG_INFO), "a: after");
	stop_daemon(fd);
}

Test(log, restarted_syslog_daemon_is_found)
{
	int fd = start_daemon();

	open_syslog(LOG_FORMAT_TEXT);
	log_info("a", "before");
	stop_daemon(fd);
	log_info("a", "nobody is there");
	fd = start_daemon();
	log_info("a", "after");
	cr_expect_str_eq(received(fd, LOG_WARNING),
		"log: 1 log lines were dropped: No such file or directory");
	cr_expect_str_eq(received(fd, LOG_INFO), "a: after");
	stop_daemon(fd);
}
