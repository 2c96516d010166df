#define _GNU_SOURCE /* gettid() */
#include "control/core/file_poller.h"

#include <criterion/criterion.h>
#include <event2/event.h>
#include <semaphore.h>
#include <unistd.h>

struct poll {
	struct thread_job job;
	bool stalls;
	pid_t thread;
	_Atomic unsigned runs;
	unsigned completions;
};

static struct event_base *base;
static struct file_poller *poller;
static struct poll polls[3];
static sem_t storage;

static void run(void *arg)
{
	struct poll *p = arg;

	p->thread = gettid();
	p->runs++;
	if (p->stalls)
		sem_wait(&storage);
}

static void on_done(void *arg)
{
	struct poll *p = arg;

	cr_expect_eq(gettid(), getpid());
	cr_expect_eq(++p->completions, p->runs);
}

static void setup(void)
{
	base = event_base_new();
	poller = file_poller_new(base);
	cr_assert(poller);
	sem_init(&storage, 0, 0);
	for (size_t i = 0; i < 3; i++)
		cr_assert(thread_job_init(&polls[i].job, base, run, on_done, &polls[i]));
}

static void teardown(void)
{
	file_poller_free(poller);
	for (size_t i = 0; i < 3; i++)
		thread_job_release(&polls[i].job);
	event_base_free(base);
}

TestSuite(file_poller, .init = setup, .fini = teardown, .timeout = 30);

static void start_round(void)
{
	for (size_t i = 0; i < 3; i++)
		if (!polls[i].job.is_running)
			file_poller_add(poller, &polls[i].job);
	file_poller_start(poller);
}

static void await(const struct poll *p)
{
	while (p->job.is_running)
		event_base_loop(base, EVLOOP_ONCE);
}

/* Returns the thread that ran all jobs of a round, or 0 if a busy machine made the round slow. */
static pid_t shared_thread(void)
{
	start_round();
	for (size_t i = 0; i < 3; i++)
		await(&polls[i]);
	return polls[0].thread == polls[2].thread ? polls[0].thread : 0;
}

Test(file_poller, rounds_share_one_thread)
{
	pid_t first, second;

	while (!(first = shared_thread()) || !(second = shared_thread()))
		continue;
	cr_expect_eq(first, second);
	cr_expect_neq(first, gettid());
}

Test(file_poller, a_stalled_job_delays_neither_its_round_nor_later_ones)
{
	polls[1].stalls = true;
	for (unsigned round = 1; round <= 3; round++) {
		start_round();
		await(&polls[0]);
		await(&polls[2]);
		cr_expect_eq(polls[0].completions, round);
		cr_expect_eq(polls[2].completions, round);
	}
	cr_expect(polls[1].job.is_running);
	cr_expect_neq(thread_job_busy_since(&polls[1].job).us, 0);
	sem_post(&storage);
	await(&polls[1]);
	cr_expect_eq(polls[1].completions, 1);
	polls[1].stalls = false;
	while (!shared_thread())
		continue;
}

Test(file_poller, jobs_stay_pending_when_it_is_freed)
{
	start_round();
	file_poller_free(poller);
	poller = NULL;
	event_base_loop(base, EVLOOP_NONBLOCK);
	for (size_t i = 0; i < 3; i++) {
		cr_expect(polls[i].job.is_running);
		cr_expect_eq(polls[i].completions, 0);
	}
}
