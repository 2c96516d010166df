#include "sandbox/watchdog.h"

#include "base/thread_setup.h"

#include <poll.h>
#include <string.h>
#include <unistd.h>

enum { CHECK_MS = 1000, MISSES_MAX = 10 };

static struct watchdog_target target = {.kill_pipe = -1, .stat = -1};
static atomic_uint n_misses;

void watchdog_set_target(struct watchdog_target keeper)
{
	if (target.kill_pipe >= 0)
		close(target.kill_pipe);
	if (target.stat >= 0)
		close(target.stat);
	target = keeper;
}

static bool waits_for_cpu_or_storage(void)
{
	char text[64] = "";
	const char *name_end;

	if (target.stat < 0 || pread(target.stat, text, sizeof(text) - 3, 0) <= 0)
		return false;
	name_end = strrchr(text, ')');
	return name_end && (name_end[2] == 'R' || name_end[2] == 'D');
}

/* Counts checks instead of time, so a pause of both processes is one miss at most. It has a thread of its own,
 * because the start and the exit wait for the keeper outside the event loop. */
static void *run(void *arg)
{
	unsigned before = *target.heartbeats;
	struct pollfd exited = {.fd = target.kill_pipe};
	int ready;

	while ((ready = poll(&exited, 1, CHECK_MS)) <= 0) {
		unsigned now = *target.heartbeats;

		if (ready < 0) { /* as with a descriptor limit of 0 */
			sleep(1);
		} else if (now != before || waits_for_cpu_or_storage()) {
			n_misses = 0;
		} else if (++n_misses == MISSES_MAX) {
			(void)!write(target.kill_pipe, "", 1);
			break;
		}
		before = now;
	}
	return arg;
}

int watchdog_start(void)
{
	pthread_t thread;
	int error = thread_start_named(&thread, "watchdog", run, NULL);

	return error ? error : pthread_detach(thread);
}

bool watchdog_is_keeper_stopped(void)
{
	return n_misses > 0;
}

bool watchdog_has_killed_keeper(void)
{
	return n_misses == MISSES_MAX;
}
