#include "control/discovery/containers_reader.h"

#include "base/bug.h"
#include "base/list.h"
#include "control/core/thread.h"
#include "control/discovery/docker_json.h"
#include "control/discovery/inspect.h"
#include "mailbox/mailbox.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* Owned by the control thread, except while the reader thread runs it. */
struct job {
	struct mail mail;
	struct mailbox *back;
	struct expo text;
	struct config_docker settings;
	struct docker_engine engine;
	atomic_bool cancel;
	bool is_running;
	const char *why;
	struct containers *result;
};

struct containers_reader {
	struct mailbox *mailbox;
	containers_read_cb *done;
	void *arg;
	pthread_t thread;
	struct job job;
};

static void *read_list(void *arg)
{
	struct job *job = arg;
	json_t *list = docker_json_list(job->text.buf, job->text.len);

	expo_release(&job->text);
	expo_init(&job->text);
	job->why = "GET /containers/json: the response is not a list of containers, or is too long";
	if (list && !inspect_containers(list, &job->engine, &job->cancel))
		job->why = "GET /containers/ID/json: no response";
	else if (list)
		job->result = containers_read(list, &job->settings);
	if (job->result)
		job->result->is_uninspected = job->engine.is_podman && job->engine.is_denied;
	json_decref(list);
	mailbox_send(job->back, &job->mail);
	return NULL;
}

static struct containers *end_job(struct containers_reader *r)
{
	struct containers *result = r->job.result;

	expo_release(&r->job.text);
	r->job.is_running = false;
	r->job.result = NULL;
	return result;
}

static void on_read(struct mail *batch, void *arg)
{
	struct containers_reader *r = arg;

	(void)batch; /* the one job */
	pthread_join(r->thread, NULL);
	r->done(r->arg, end_job(r), r->job.why);
}

int containers_reader_begin(struct containers_reader *r, struct expo *text,
	const struct config_docker *settings, const struct docker_engine *engine)
{
	int error = ENOMEM;

	BUG_ON(containers_reader_is_busy(r));
	r->job.text = *text;
	r->job.settings = *settings;
	r->job.engine = *engine;
	expo_init(text);
	r->job.is_running = true;
	if (!r->job.text.failed)
		error = thread_start(&r->thread, read_list, &r->job);
	if (error)
		end_job(r);
	return error;
}

bool containers_reader_is_busy(const struct containers_reader *r)
{
	return r->job.is_running;
}

struct containers_reader *containers_reader_new(
	struct event_base *base, containers_read_cb *done, void *arg)
{
	struct containers_reader *r = calloc(1, sizeof(*r));

	if (!r)
		return NULL;
	r->done = done;
	r->arg = arg;
	r->mailbox = mailbox_new(base, on_read, r);
	r->job.back = r->mailbox;
	expo_init(&r->job.text);
	if (r->mailbox)
		return r;
	free(r);
	return NULL;
}

void containers_reader_free(struct containers_reader *r)
{
	if (!r)
		return;
	if (containers_reader_is_busy(r)) {
		r->job.cancel = true;
		pthread_join(r->thread, NULL);
		containers_free(end_job(r));
	}
	mailbox_free(r->mailbox, NULL, NULL);
	free(r);
}
