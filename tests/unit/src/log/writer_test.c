#include "log/log.h"
#include "log/sink.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { LINE_BYTES = 999, MANY_LINES = 12000 };

static char events[] = "/tmp/aegislb-writer-test-XXXXXX";
static char requests[] = "/tmp/aegislb-writer-test-XXXXXX";
static char other[] = "/tmp/aegislb-writer-test-XXXXXX";
static const char *_Atomic stalled_path;

size_t __real_log_sink_write(struct log_sink *s, const char *lines, size_t n);
size_t __wrap_log_sink_write(struct log_sink *s, const char *lines, size_t n);
size_t __wrap_log_sink_write(struct log_sink *s, const char *lines, size_t n)
{
	for (const char *path; (path = stalled_path) && s->path && strcmp(s->path, path) == 0;)
		usleep(1000);
	return __real_log_sink_write(s, lines, n);
}

static void set_up(void)
{
	const struct config_log conf = {
		events, LOG_LEVEL_INFO, LOG_FORMAT_TEXT, requests, ACCESS_FORMAT_UNSET};
	const char *what = NULL;

	close(mkstemp(events));
	close(mkstemp(requests));
	close(mkstemp(other));
	cr_assert_eq(log_open(&conf, &what), 0);
	cr_assert_eq(log_start(), 0);
}

static void tear_down(void)
{
	unlink(events);
	unlink(requests);
	unlink(other);
}

TestSuite(log_writer, .init = set_up, .fini = tear_down, .timeout = 60);

/* Counts the lines that contain `text`. Adds up the numbers that follow `text` too, if asked. */
static size_t count(const char *path, const char *text, unsigned long *ret_sum)
{
	FILE *f = fopen(path, "r");
	char line[4096];
	size_t n = 0;

	cr_assert(f);
	while (fgets(line, sizeof(line), f)) {
		const char *at = strstr(line, text);

		n += at != NULL;
		if (at && ret_sum)
			*ret_sum += strtoul(at + strlen(text), NULL, 10);
	}
	fclose(f);
	return n;
}

static const char *long_line(void)
{
	static char line[LINE_BYTES + 1];

	return memset(line, 'x', LINE_BYTES);
}

static void await_idle(bool access)
{
	stalled_path = NULL;
	for (log_tick(); log_write_error(access); log_tick())
		usleep(1000);
}

Test(log_writer, full_access_queue_drops_lines_and_counts_each)
{
	stalled_path = requests;
	for (size_t i = 0; i < MANY_LINES; i++)
		log_access(long_line(), LINE_BYTES);
	log_access_flush();
	cr_expect_str_eq(log_write_error(true), "the storage is stalled or too slow");
	await_idle(true);
	log_close();
	cr_expect_gt(count(requests, "xxx", NULL), 8000);
	cr_expect_eq(count(requests, "xxx", NULL) + log_access_lost(), MANY_LINES);
	cr_expect_eq(count(events, "the access log cannot be written", NULL), 1);
	cr_expect_eq(count(events, "the access log is writable again", NULL), 1);
}

Test(log_writer, full_event_queue_drops_lines_and_reports_their_number)
{
	unsigned long reported = 0;

	stalled_path = events;
	for (size_t i = 0; i < MANY_LINES; i++)
		log_notice("test", "%s", long_line());
	await_idle(false);
	log_notice("test", "the next line");
	log_close();
	count(events, "warning log: ", &reported);
	cr_expect_gt(reported, 0);
	cr_expect_eq(count(events, "xxx", NULL) + reported, MANY_LINES);
}

Test(log_writer, reload_moves_a_log_off_stalled_storage)
{
	const struct config_log conf = {
		events, LOG_LEVEL_INFO, LOG_FORMAT_TEXT, other, ACCESS_FORMAT_UNSET};
	char why[256];

	stalled_path = requests;
	log_access("before", 6);
	cr_assert(log_check(&conf, why, sizeof(why)), "%s", why);
	log_commit(log_prepare(&conf, why, sizeof(why)));
	log_access("after", 5);
	log_access_flush();
	while (count(other, "after", NULL) == 0)
		usleep(1000);
	stalled_path = NULL;
	log_close();
	cr_expect_eq(count(requests, "before", NULL), 1);
}

Test(log_writer, check_of_a_new_log_creates_no_file)
{
	struct config_log conf = {
		events, LOG_LEVEL_INFO, LOG_FORMAT_TEXT, other, ACCESS_FORMAT_UNSET};
	char why[256];

	unlink(other);
	cr_expect(log_check(&conf, why, sizeof(why)));
	cr_expect_eq(access(other, F_OK), -1);
	conf.access = "/nonexistent/access.log";
	cr_expect_not(log_check(&conf, why, sizeof(why)));
	cr_expect_str_eq(why, "log /nonexistent/access.log: No such file or directory");
	log_close();
}
