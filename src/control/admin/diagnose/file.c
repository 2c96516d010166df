/* Finds out for `diagnose` whether the configuration file has changed, on a thread. */
#include "control/admin/diagnose/internal.h"

#include "config/lease.h"
#include "config/reader/errors.h"
#include "config/reader/needs.h"
#include "config/reader/text.h"
#include "control/core/process.h"
#include "control/core/storage/storage.h"
#include "control/core/timer.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

enum { WAIT_MS = 2000 };

struct file_comparison {
	struct thread_job job;
	struct event *limit;
	struct command *cmd;
	bool is_complete, is_awaited, has_changed;

	/* owner: the thread, while it runs */
	char *path, *loaded;
	bool differs;
};

static void compare(void *arg)
{
	struct file_comparison *f = arg;
	struct config_needs needs = {0};
	struct config_errors errors = {.needs = &needs};
	struct config_lease *lease;
	struct config_report report = {0};
	struct config_text *now;
	struct stat st;

	if (stat(f->path, &st) < 0 || !S_ISREG(st.st_mode))
		return;
	/* An edited file may have new includes and variables. */
	lease = config_lease_new(KEEPER_LEASE_FROM_FILE, span_str(""));
	if (!lease)
		return;
	needs.variables = lease->variables;
	now = config_text_read(f->path, &errors);
	f->differs = now && strcmp(config_text_source(now), f->loaded) != 0;
	config_text_free(now);
	config_lease_drop(lease);
	textbuf_release(&needs.list);
	config_errors_report(&errors, &report);
	config_report_release(&report);
}

static void complete(struct file_comparison *f)
{
	bool was_awaited = f->is_awaited;

	f->is_complete = true;
	f->is_awaited = false;
	if (was_awaited)
		command_resume(f->cmd);
}

static void on_compared(void *arg)
{
	struct file_comparison *f = arg;

	f->has_changed = f->differs;
	complete(f);
}

static void on_limit(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	complete(arg);
}

static void destroy(void *arg)
{
	struct file_comparison *f = arg;

	free(f->path);
	free(f->loaded);
	free(f);
}

/* Starts nothing on stalled storage, where the threads would pile up. */
struct file_comparison *diagnose_file_start(struct command *cmd)
{
	const struct config *c = cmd->deps->process->config;
	struct file_comparison *f;

	if (!c->text || storage_is_stalled(cmd->deps->storage))
		return NULL;
	f = calloc(1, sizeof(*f));
	if (!f)
		return NULL;
	f->cmd = cmd;
	f->path = strdup(c->file);
	f->loaded = strdup(config_text_source(c->text));
	f->limit = evtimer_new(cmd->deps->base, on_limit, f);
	if (f->path && f->loaded && f->limit && timer_add_ms(f->limit, WAIT_MS) == 0 &&
		thread_job_init(&f->job, cmd->deps->base, compare, on_compared, f) &&
		thread_job_start(&f->job) == 0)
		return f;
	diagnose_file_free(f);
	return NULL;
}

bool diagnose_file_wait(struct file_comparison *f)
{
	if (!f || f->is_complete)
		return false;
	f->is_awaited = f->cmd->waiting = true;
	return true;
}

bool diagnose_file_has_changed(const struct file_comparison *f)
{
	return f && f->has_changed;
}

void diagnose_file_free(struct file_comparison *f)
{
	if (!f)
		return;
	event_free_if(f->limit);
	if (!thread_job_abandon(&f->job, destroy))
		destroy(f);
}
