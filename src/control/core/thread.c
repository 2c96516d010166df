#include "control/core/thread.h"

#include "base/bug.h"

#include <signal.h>

int thread_start(pthread_t *ret, void *(*run)(void *), void *arg)
{
	sigset_t all, before;
	int error;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	error = pthread_create(ret, NULL, run, arg);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	return error;
}

static void *run_job(void *arg)
{
	struct thread_job *job = arg;

	job->_run(job->_arg);
	mailbox_send(job->_mailbox, &job->_mail);
	return NULL;
}

static void on_job_done(struct mail *batch, void *arg)
{
	struct thread_job *job = arg;

	(void)batch;
	pthread_join(job->_thread, NULL);
	job->is_running = false;
	job->_done(job->_arg);
}

bool thread_job_init(struct thread_job *job, struct event_base *base, void (*run)(void *arg),
	void (*done)(void *arg), void *arg)
{
	*job = (struct thread_job){._run = run, ._done = done, ._arg = arg};
	job->_mailbox = mailbox_new(base, on_job_done, job);
	return job->_mailbox != NULL;
}

int thread_job_start(struct thread_job *job)
{
	int error;

	BUG_ON(job->is_running);
	error = thread_start(&job->_thread, run_job, job);
	job->is_running = error == 0;
	return error;
}

bool thread_job_release(struct thread_job *job)
{
	if (job->is_running)
		pthread_join(job->_thread, NULL);
	mailbox_free(job->_mailbox, NULL, NULL);
	return job->is_running;
}
