#include "control/core/storage/storage.h"

#include "control/core/event_log.h"
#include "control/core/file_poller.h"
#include "control/core/problems/problems.h"
#include "control/core/store/store.h"
#include "log/log.h"
#include "sandbox/watchdog.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
	STALLED_MS = 250,
	REPORT_MS = 5000, /* longer than a backup freezes a file system */
};

struct storage {
	struct storage_deps deps;
	struct list watches;
	struct mono logged_since; /* the start of the stall that was logged; zero: none */

	/* The test touches the configuration file and state_dir. */
	struct thread_job test;
	struct storage_watch test_watch;
	char *file, *state_dir;
	int tested_error; /* owner: the thread, while it runs */
	int state_dir_error;
};

/* The access that has been waiting longest. */
struct wait {
	const char *path;
	struct mono since; /* zero: none */
};

static void keep_longer(struct wait *longest, const char *path, struct mono since)
{
	if (since.us != 0 && (longest->since.us == 0 || since.us < longest->since.us))
		*longest = (struct wait){path, since};
}

static struct wait longest_wait(const struct storage *st)
{
	const struct config_log *log = &st->deps.process->config->log;
	struct wait longest = {0};

	keep_longer(&longest, log->target, log_busy_since(false));
	keep_longer(&longest, log->access, log_busy_since(true));
	keep_longer(&longest, st->state_dir, store_busy_since(st->deps.store));
	list_for_each (it, &st->watches) {
		const struct storage_watch *w = container_of(it, struct storage_watch, _node);

		keep_longer(&longest, w->path, thread_job_busy_since(w->job));
	}
	return longest;
}

static unsigned long long waited_ms(struct mono since)
{
	return since.us ? mono_diff_us(since, mono_now()) / 1000 : 0;
}

bool storage_is_stalled(const struct storage *st)
{
	return waited_ms(longest_wait(st).since) >= STALLED_MS;
}

/* --- the test --- */

static void run_test(void *arg)
{
	struct storage *st = arg;
	char missing[PATH_MAX];

	st->test_watch.path = st->file;
	(void)!access(st->file, F_OK);
	st->test_watch.path = st->state_dir;
	st->tested_error = access(st->state_dir, W_OK | X_OK) < 0 ? errno : 0;
	/* A frozen file system blocks only writes. This waits like one, but fails without using the disk. */
	snprintf(missing, sizeof(missing), "%s/freeze-test", st->state_dir);
	rmdir(missing);
}

static void on_tested(void *arg)
{
	struct storage *st = arg;

	st->state_dir_error = st->tested_error;
}

int storage_state_dir_error(const struct storage *st)
{
	return st->state_dir_error;
}

/* A child asks at half of its timeout too. The test that starts then has an answer at the timeout. */
static bool excuses(void *arg)
{
	struct storage *st = arg;

	if (!st->test.is_running)
		thread_job_start(&st->test);
	return storage_is_stalled(st);
}

struct child_excuse storage_excuse(struct storage *st)
{
	return (struct child_excuse){excuses, st};
}

/* --- reporting --- */

/* Every file waits for a stopped keeper, which is no fault of the storage. */
static bool is_reported(const struct storage *st, struct wait w)
{
	return waited_ms(w.since) >= REPORT_MS &&
	       (st->logged_since.us != 0 || !watchdog_is_keeper_stopped());
}

void storage_tick(struct storage *st, struct file_poller *poller)
{
	struct wait w = longest_wait(st);
	bool is_stalled = is_reported(st, w);

	if (is_stalled && st->logged_since.us == 0) {
		st->logged_since = w.since;
		log_warning("storage", "%s has not responded for %llu s; clients are still served",
			w.path, waited_ms(w.since) / 1000);
		event_log_add(st->deps.event_log, "storage: %s does not respond", w.path);
	} else if (!is_stalled && st->logged_since.us != 0) {
		log_notice("storage", "the storage responds again after %llu s",
			waited_ms(st->logged_since) / 1000);
		event_log_add(st->deps.event_log, "storage: responds again");
		st->logged_since.us = 0;
	}
	if (!st->test.is_running)
		file_poller_add(poller, &st->test);
}

PROBLEM_KIND(storage_stalled, PROBLEM_WARNING,
	"A file of the node [has not responded](operation.md#stalled-storage) for 5 s.",
	"Check the disk, the file server or a running backup.");

void storage_report_problems(const struct storage *st, struct problems *list)
{
	struct wait w = longest_wait(st);

	if (is_reported(st, w))
		problems_add(list, &problem_storage_stalled, NULL,
			"the storage of %s has not responded for %llu s, which delays logs, "
			"reloads and commands; check the disk, the file server or a running backup",
			w.path, waited_ms(w.since) / 1000);
}

/* --- life --- */

void storage_watch(struct storage *st, struct storage_watch *watch)
{
	list_add_tail(&st->watches, &watch->_node);
}

void storage_unwatch(struct storage_watch *watch)
{
	if (watch->_node.next)
		list_del(&watch->_node);
}

struct storage *storage_new(const struct storage_deps *deps)
{
	struct storage *st = calloc(1, sizeof(*st));

	if (!st || !thread_job_init(&st->test, deps->base, run_test, on_tested, st)) {
		free(st);
		return NULL;
	}
	st->deps = *deps;
	st->file = strdup(deps->process->config->file);
	st->state_dir = strdup(deps->process->config->state_dir);
	if (!st->file || !st->state_dir) {
		storage_free(st);
		return NULL;
	}
	list_init(&st->watches);
	st->test_watch.job = &st->test;
	storage_watch(st, &st->test_watch);
	run_test(st);
	on_tested(st);
	return st;
}

void storage_free(struct storage *st)
{
	thread_job_release(&st->test);
	free(st->file);
	free(st->state_dir);
	free(st);
}
