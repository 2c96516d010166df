#include "control/core/file_poller.h"

#include "base/bug.h"
#include "base/thread_setup.h"
#include "control/core/timer.h"

#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>

enum { SLOW_MS = 20 }; /* the longest that one job delays another */

struct jobs {
	struct thread_job *all[FILE_POLLER_JOBS_MAX];
	size_t n;
};

struct file_poller {
	/* owner: control */
	struct jobs waiting;
	bool is_busy; /* from the start of a round until its mail arrives */
	size_t n_completed;
	struct event *slow;
	pthread_t thread;

	struct jobs round; /* constant while `is_busy` */
	/* A job of the round belongs to whoever moves `n_taken` past it. */
	_Atomic size_t n_taken, n_finished;
	_Atomic bool must_exit;
	sem_t started;
	struct mailbox *mailbox;
	struct mail mail;
};

static void *run(void *arg)
{
	struct file_poller *p = arg;

	while (!p->must_exit) {
		if (sem_wait(&p->started) < 0 || p->must_exit)
			continue;
		for (size_t i; (i = p->n_taken++) < p->round.n; p->n_finished++)
			thread_job_run(p->round.all[i]);
		mailbox_send(p->mailbox, &p->mail);
	}
	return NULL;
}

static void append(struct jobs *jobs, struct thread_job *job)
{
	BUG_ON(jobs->n == FILE_POLLER_JOBS_MAX);
	jobs->all[jobs->n++] = job;
}

static void complete_finished(struct file_poller *p)
{
	while (p->n_completed < p->n_finished)
		thread_job_complete(p->round.all[p->n_completed++]);
}

/* A job for which no thread can be started waits for the next round. */
static void start_separately(struct file_poller *p)
{
	struct jobs jobs = p->waiting;

	p->waiting.n = 0;
	for (size_t i = 0; i < jobs.n; i++)
		if (thread_job_start_queued(jobs.all[i]) != 0)
			append(&p->waiting, jobs.all[i]);
}

static void on_slow(evutil_socket_t fd, short what, void *arg)
{
	struct file_poller *p = arg;

	(void)fd;
	(void)what;
	for (size_t i = atomic_exchange(&p->n_taken, p->round.n); i < p->round.n; i++)
		append(&p->waiting, p->round.all[i]);
	start_separately(p);
	complete_finished(p);
}

static void on_round_done(struct mail *batch, void *arg)
{
	struct file_poller *p = arg;

	(void)batch;
	evtimer_del(p->slow);
	complete_finished(p);
	p->is_busy = false;
}

void file_poller_add(struct file_poller *p, struct thread_job *job)
{
	thread_job_queue(job);
	append(&p->waiting, job);
}

void file_poller_start(struct file_poller *p)
{
	if (p->waiting.n == 0)
		return;
	if (p->is_busy || timer_add_ms(p->slow, SLOW_MS) < 0) {
		start_separately(p);
		return;
	}
	p->round = p->waiting;
	p->waiting.n = 0;
	p->n_taken = p->n_finished = p->n_completed = 0;
	p->is_busy = true;
	sem_post(&p->started);
}

static void release(struct file_poller *p)
{
	event_free_if(p->slow);
	mailbox_free(p->mailbox, NULL, NULL);
	sem_destroy(&p->started);
	free(p);
}

struct file_poller *file_poller_new(struct event_base *base)
{
	struct file_poller *p = calloc(1, sizeof(*p));

	if (!p)
		return NULL;
	sem_init(&p->started, 0, 0);
	p->slow = evtimer_new(base, on_slow, p);
	p->mailbox = mailbox_new(base, on_round_done, p);
	if (p->slow && p->mailbox && thread_start_named(&p->thread, "file poller", run, p) == 0)
		return p;
	release(p);
	return NULL;
}

void file_poller_free(struct file_poller *p)
{
	if (!p)
		return;
	p->n_taken = p->round.n;
	p->must_exit = true;
	sem_post(&p->started);
	pthread_join(p->thread, NULL);
	release(p);
}
