#include "control/core/store/store.h"

#include "base/mono.h"

#include <criterion/criterion.h>
#include <event2/event.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

static char dir[] = "/tmp/aegislb-store-test.XXXXXX";
static struct event_base *base;
static struct store *store;

static void begin(void)
{
	cr_assert(mkdtemp(dir));
	base = event_base_new();
	store = store_new(base, dir);
	cr_assert(store);
}

static void end(void)
{
	char command[64];

	store_free(store);
	event_base_free(base);
	snprintf(command, sizeof(command), "rm -rf %s", dir);
	cr_assert_eq(system(command), 0);
}

TestSuite(store, .init = begin, .fini = end);

/* Returns the file's contents, or NULL if it is missing. The caller frees them. */
static char *held(const char *name)
{
	char path[128], *text = calloc(1, 4096);
	FILE *f;

	snprintf(path, sizeof(path), "%s/%s", dir, name);
	f = fopen(path, "r");
	if (!f) {
		free(text);
		return NULL;
	}
	cr_assert_lt(fread(text, 1, 4095, f), 4095);
	fclose(f);
	return text;
}

static void expect(const char *name, const char *expected)
{
	char *text = held(name);

	cr_assert(text, "%s was not written", name);
	cr_expect_str_eq(text, expected);
	free(text);
}

static void on_saved(void *arg)
{
	++*(unsigned *)arg;
}

static void run_until(const unsigned *calls, unsigned n)
{
	struct mono limit = mono_add_ms(mono_now(), 10000);
	struct timeval short_wait = {0, 1000};

	while (*calls < n) {
		cr_assert(!mono_reached(mono_now(), limit), "nothing was kept in ten seconds");
		event_base_loopexit(base, &short_wait);
		event_base_dispatch(base);
	}
}

Test(store, waiter_is_called_once_the_file_is_written)
{
	unsigned calls = 0;
	struct store_waiter w = {.cb = on_saved, .arg = &calls};

	store_write(store, "a", strdup("one"));
	cr_assert(store_wait(store, &w));
	run_until(&calls, 1);
	expect("a", "one");
	cr_expect_not(store_wait(store, &w), "nothing is under way");
}

Test(store, bytes_may_contain_zeros)
{
	unsigned calls = 0;
	struct store_waiter w = {.cb = on_saved, .arg = &calls};
	char *bytes;

	store_write_bytes(store, "a", memcpy(malloc(3), "x\0y", 3), 3);
	cr_assert(store_wait(store, &w));
	run_until(&calls, 1);
	bytes = held("a");
	cr_expect_arr_eq(bytes, "x\0y\0", 4);
	free(bytes);
}

Test(store, many_files_with_long_names_are_all_written)
{
	unsigned calls = 0;
	struct store_waiter w = {.cb = on_saved, .arg = &calls};
	char names[40][64];

	for (int i = 0; i < 40; i++) {
		snprintf(
			names[i], sizeof(names[i]), "the-state-of-the-subsystem-with-number-%d", i);
		store_write(store, names[i], strdup(names[i]));
	}
	cr_assert(store_wait(store, &w));
	run_until(&calls, 1);
	for (int i = 0; i < 40; i++)
		expect(names[i], names[i]);
}

Test(store, last_write_wins)
{
	unsigned calls = 0;
	struct store_waiter w = {.cb = on_saved, .arg = &calls};
	char text[16];

	for (int i = 0; i < 100; i++) {
		snprintf(text, sizeof(text), "%d", i);
		store_write(store, i % 2 ? "odd" : "even", strdup(text));
	}
	cr_assert(store_wait(store, &w));
	run_until(&calls, 1);
	expect("odd", "99");
	expect("even", "98");
}

/* Records how often the second waiter had been called when the first one was. */
struct worker_command {
	unsigned first, second, second_at_first;
};

static void on_first(void *arg)
{
	struct worker_command *o = arg;

	o->first++;
	o->second_at_first = o->second;
}

Test(store, waiter_does_not_wait_for_later_writes)
{
	struct worker_command o = {.second_at_first = 9};
	struct store_waiter w1 = {.cb = on_first, .arg = &o};
	struct store_waiter w2 = {.cb = on_saved, .arg = &o.second};

	store_write(store, "a", strdup("1"));
	cr_assert(store_wait(store, &w1));
	store_write(store, "a", strdup("2"));
	cr_assert(store_wait(store, &w2));
	run_until(&o.second, 1);
	cr_expect_eq(o.first, 1);
	cr_expect_eq(o.second_at_first, 0);
	expect("a", "2");
}

Test(store, cancelled_waiter_is_not_called)
{
	unsigned calls = 0, others = 0;
	struct store_waiter w = {.cb = on_saved, .arg = &calls};
	struct store_waiter other = {.cb = on_saved, .arg = &others};
	struct store_waiter idle = {0};

	store_write(store, "a", strdup("1"));
	cr_assert(store_wait(store, &w));
	cr_assert(store_wait(store, &other));
	store_cancel(&w);
	store_cancel(&idle);
	run_until(&others, 1);
	cr_expect_eq(calls, 0);
}

Test(store, free_completes_pending_writes)
{
	store_write(store, "a", strdup("1"));
	store_write(store, "a", strdup("2"));
	store_write(store, "b", strdup("3"));
	store_free(store);
	store = NULL;
	expect("a", "2");
	expect("b", "3");
}

Test(store, failed_write_still_calls_the_waiter)
{
	unsigned calls = 0;
	struct store_waiter w = {.cb = on_saved, .arg = &calls};
	char path[128];

	snprintf(path, sizeof(path), "%s/a.new", dir);
	cr_assert_eq(mkdir(path, 0700), 0);
	store_write(store, "a", strdup("1"));
	cr_assert(store_wait(store, &w));
	run_until(&calls, 1);
	cr_expect_null(held("a"));
	cr_assert_eq(rmdir(path), 0);
	store_write(store, "a", strdup("2"));
	cr_assert(store_wait(store, &w));
	run_until(&calls, 2);
	expect("a", "2");
}

Test(store, files_are_private_and_no_temporary_file_remains)
{
	struct stat st;
	char path[128];

	cr_assert_eq(store_write_now(dir, "a", "1"), 0);
	expect("a", "1");
	cr_expect_null(held("a.new"));
	snprintf(path, sizeof(path), "%s/a", dir);
	cr_assert_eq(stat(path, &st), 0);
	cr_expect_eq(st.st_mode & 0777, 0600);
	cr_expect_eq(store_write_now("/nonexistent", "a", "1"), 2 /* ENOENT */);
}

Test(store, appends_and_writes_keep_their_order)
{
	store_write(store, "f", strdup("one\n"));
	store_append(store, "f", strdup("two\n"));
	store_append(store, "f", strdup("three\n"));
	store_free(store);
	store = store_new(base, dir);
	expect("f", "one\ntwo\nthree\n");
	store_append(store, "f", strdup("four\n"));
	store_write(store, "f", strdup("anew\n"));
	store_append(store, "f", strdup("behind\n"));
	store_free(store);
	store = store_new(base, dir);
	expect("f", "anew\nbehind\n");
}

Test(store, append_to_a_missing_file_fails_until_it_is_written)
{
	unsigned calls = 0;
	struct store_waiter w = {.cb = on_saved, .arg = &calls};

	store_append(store, "g", strdup("lost\n"));
	cr_assert(store_wait(store, &w));
	run_until(&calls, 1);
	cr_assert_eq(store_error(store, "g"), ENOENT);
	cr_assert(!held("g"));
	store_write(store, "g", strdup("whole\n"));
	cr_assert(store_wait(store, &w));
	run_until(&calls, 2);
	cr_assert_eq(store_error(store, "g"), 0);
	expect("g", "whole\n");
}

static void update(const char *text, const char *tail)
{
	unsigned calls = 0;
	struct store_waiter w = {.cb = on_saved, .arg = &calls};

	store_update(store, "f", strdup(text), strdup(tail));
	store_thaw(store);
	cr_assert(store_wait(store, &w));
	run_until(&calls, 1);
}

Test(store, update_appends_until_the_file_would_double)
{
	update("first", "+0");
	update("whole", "+1");
	update("whole", "+2");
	expect("f", "first+1+2");
	update("whole", "+3");
	expect("f", "whole");
}

Test(store, queued_updates_keep_every_tail_and_a_queued_replacement)
{
	update("first", "");
	store_freeze(store);
	store_update(store, "f", strdup("second"), strdup("+1"));
	update("the third", "+2");
	expect("f", "first+1+2");
	store_freeze(store);
	store_write(store, "f", strdup("fourth"));
	update("the fifth", "+3");
	expect("f", "the fifth");
}

Test(store, update_replaces_a_file_that_another_program_has_touched)
{
	static const char *const changes[] = {
		"rm f", ": >f", "cp f g; mv g f", "ln f backup", "mv f target; ln -s target f"};
	char command[128];

	for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++) {
		update("whole", "");
		snprintf(command, sizeof(command), "cd %s && { %s; }", dir, changes[i]);
		cr_assert_eq(system(command), 0);
		update("whole", "+");
		expect("f", "whole");
	}
	expect("backup", "whole");
	expect("target", "whole");
}

Test(store, failed_update_leaves_the_file_and_the_next_one_replaces_it)
{
	struct rlimit before;

	update("first", "");
	signal(SIGXFSZ, SIG_IGN);
	getrlimit(RLIMIT_FSIZE, &before);
	setrlimit(RLIMIT_FSIZE, &(struct rlimit){6, before.rlim_max});
	update("the second", "+1");
	setrlimit(RLIMIT_FSIZE, &before);
	cr_expect_eq(store_error(store, "f"), EFBIG);
	expect("f", "first");
	update("the third", "+2");
	expect("f", "the third");
}
