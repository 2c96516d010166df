#include "base/thread_setup.h"

#include "base/thread_start.h"

#include <semaphore.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

struct naming {
	const char *name;
	void *(*run)(void *);
	void *arg;
	sem_t done;
};

static void *run_named(void *naming)
{
	struct naming *n = naming;
	void *(*run)(void *) = n->run, *arg = n->arg;

	prctl(PR_SET_NAME, n->name, 0, 0, 0);
	sem_post(&n->done);
	return run(arg);
}

int thread_start_named(pthread_t *ret, const char *name, void *(*run)(void *), void *arg)
{
	struct naming n = {.name = name, .run = run, .arg = arg};
	int error;

	sem_init(&n.done, 0, 0);
	error = thread_start(ret, run_named, &n);
	while (!error && sem_wait(&n.done) < 0)
		continue;
	sem_destroy(&n.done);
	return error;
}

#ifndef SYS_close_range
#define SYS_close_range 436
#endif

bool thread_unshare_descriptors(int a, int b)
{
	enum { UNSHARE = 2 /* CLOSE_RANGE_UNSHARE */ };
	int low = MAX(MIN(a, b), STDERR_FILENO), high = MAX(MAX(a, b), STDERR_FILENO);

	if (syscall(SYS_close_range, high + 1, ~0U, UNSHARE) < 0)
		return false;
	/* An empty range is an error without effect. */
	syscall(SYS_close_range, low + 1, high - 1, 0);
	syscall(SYS_close_range, STDERR_FILENO + 1, low - 1, 0);
	return true;
}
