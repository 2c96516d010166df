#include "control/core/thread.h"

#include "base/bug.h"

#include <stdatomic.h>

static void *run_job(void *arg)
{
	struct thread_job *job = arg;

	job->_run(job->_arg);
	if (atomic_exchange(&job->_is_claimed, true))
		job->_discard(job->_arg);
	else
		mailbox_send(job->_mailbox, &job->_mail);
	return NULL;
}

void thread_job_run(struct thread_job *job)
{
	job->_run(job->_arg);
	job->_is_claimed = true;
}

void thread_job_complete(struct thread_job *job)
{
	job->is_running = false;
	job->_done(job->_arg);
}

static void on_job_done(struct mail *batch, void *arg)
{
	struct thread_job *job = arg;

	(void)batch;
	pthread_join(job->_thread, NULL);
	job->_has_thread = false;
	thread_job_complete(job);
}

bool thread_job_init(struct thread_job *job, struct event_base *base, void (*run)(void *arg),
	void (*done)(void *arg), void *arg)
{
	*job = (struct thread_job){._run = run, ._done = done, ._arg = arg};
	job->_mailbox = mailbox_new(base, on_job_done, job);
	return job->_mailbox != NULL;
}

void thread_job_queue(struct thread_job *job)
{
	BUG_ON(job->is_running);
	job->is_running = true;
	job->_is_claimed = false;
	job->_started = mono_now();
}

int thread_job_start_queued(struct thread_job *job)
{
	int error = thread_start(&job->_thread, run_job, job);

	job->_has_thread = error == 0;
	return error;
}

int thread_job_start(struct thread_job *job)
{
	int error;

	thread_job_queue(job);
	error = thread_job_start_queued(job);
	job->is_running = error == 0;
	return error;
}

bool thread_job_release(struct thread_job *job)
{
	if (job->_has_thread)
		pthread_join(job->_thread, NULL);
	mailbox_free(job->_mailbox, NULL, NULL);
	return job->is_running;
}

bool thread_job_abandon(struct thread_job *job, void (*discard)(void *arg))
{
	struct mailbox *mailbox = job->_mailbox;
	pthread_t thread = job->_thread;

	BUG_ON(job->is_running && !job->_has_thread);
	job->_discard = discard;
	if (!job->is_running || atomic_exchange(&job->_is_claimed, true)) {
		thread_job_release(job);
		return false;
	}
	pthread_detach(thread); /* `job` may be freed already */
	mailbox_free(mailbox, NULL, NULL);
	return true;
}

struct mono thread_job_busy_since(const struct thread_job *job)
{
	return job->is_running && !job->_is_claimed ? job->_started : (struct mono){0};
}
