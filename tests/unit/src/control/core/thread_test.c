#include "control/core/thread.h"

#include <criterion/criterion.h>
#include <event2/event.h>

static struct thread_job job;
static pthread_t control;
static unsigned runs_off_control, completions;

static void run(void *arg)
{
	(void)arg;
	runs_off_control += !pthread_equal(pthread_self(), control);
}

static void on_done(void *arg)
{
	(void)arg;
	cr_expect(pthread_equal(pthread_self(), control));
	if (++completions == 1)
		cr_assert_eq(thread_job_start(&job), 0);
}

static struct event_base *start(void)
{
	struct event_base *base = event_base_new();

	control = pthread_self();
	cr_assert(thread_job_init(&job, base, run, on_done, NULL));
	cr_assert_eq(thread_job_start(&job), 0);
	return base;
}

Test(thread, job_completes_on_the_loop_and_can_restart_there)
{
	struct event_base *base = start();

	while (job.is_running)
		event_base_loop(base, EVLOOP_ONCE);
	cr_expect_eq(runs_off_control, 2);
	cr_expect_eq(completions, 2);
	cr_expect_not(thread_job_release(&job));
	event_base_free(base);
}

Test(thread, release_waits_for_the_run_and_skips_its_callback)
{
	struct event_base *base = start();

	cr_expect(thread_job_release(&job));
	event_base_loop(base, EVLOOP_NONBLOCK);
	cr_expect_eq(runs_off_control, 1);
	cr_expect_eq(completions, 0);
	event_base_free(base);
}
