#include "control/core/launch.h"

#include "base/spawn.h"
#include "control/core/thread.h"

#include <errno.h>
#include <event2/event.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

struct launch {
	struct thread_job job;
	struct event_base *base;
	launch_done *done;
	void *arg;

	/* owner: the thread, while it runs */
	char **argv, **env;
	int streams[3];
	pid_t pid;
	int error;

	/* for a thread that outlives its owner */
	bool must_kill;
	int output;
};

/* Copies a NULL-terminated array of strings into one allocation. */
static char **copy_strings(char *const strings[])
{
	size_t n = 0, bytes = 0;
	char **copy, *to;

	for (; strings[n]; n++)
		bytes += strlen(strings[n]) + 1;
	copy = malloc((n + 1) * sizeof(*copy) + bytes);
	if (!copy)
		return NULL;
	to = (char *)(copy + n + 1);
	for (size_t i = 0; i < n; i++) {
		copy[i] = to;
		to = stpcpy(to, strings[i]) + 1;
	}
	copy[n] = NULL;
	return copy;
}

static void release_arguments(struct launch *l)
{
	if (l->streams[STDIN_FILENO] >= 0)
		close(l->streams[STDIN_FILENO]);
	free(l->argv);
	free(l->env);
}

static void run(void *arg)
{
	struct launch *l = arg;

	l->error = spawn_program(l->argv, l->env, l->streams, &l->pid);
	if (l->error)
		l->pid = 0;
	release_arguments(l);
}

static void on_done(void *arg)
{
	struct launch *l = arg;

	l->done(l->arg, l->pid, l->error);
}

struct launch *launch_new(struct event_base *base, launch_done *done, void *arg)
{
	struct launch *l = malloc(sizeof(*l));

	if (!l)
		return NULL;
	*l = (struct launch){.base = base, .done = done, .arg = arg};
	if (thread_job_init(&l->job, base, run, on_done, l))
		return l;
	free(l);
	return NULL;
}

int launch_start(struct launch *l, char *const argv[], char *const env[], const int streams[3])
{
	int error;

	memcpy(l->streams, streams, sizeof(l->streams));
	l->argv = copy_strings(argv);
	l->env = copy_strings(env);
	error = l->argv && l->env ? thread_job_start(&l->job) : ENOMEM;
	if (error)
		release_arguments(l);
	return error;
}

static void on_killed(evutil_socket_t pidfd, short what, void *arg)
{
	(void)what;
	waitpid((pid_t)(intptr_t)arg, NULL, WNOHANG);
	if (pidfd >= 0)
		close(pidfd);
}

/* A process on stalled storage survives SIGKILL until the stall ends. */
void launch_kill(struct event_base *base, pid_t pid)
{
	static const struct timeval without_pidfd = {1, 0};
	int pidfd = spawn_pidfd(pid);
	void *arg = (void *)(intptr_t)pid;

	kill(-pid, SIGKILL);
	if (pidfd < 0)
		event_base_once(base, -1, EV_TIMEOUT, on_killed, arg, &without_pidfd);
	else if (event_base_once(base, pidfd, EV_READ, on_killed, arg, NULL) < 0)
		close(pidfd);
}

static void destroy(struct launch *l)
{
	if (l->output >= 0)
		close(l->output);
	free(l);
}

/* Runs on the thread. */
static void discard(void *arg)
{
	struct launch *l = arg;

	if (l->pid && l->must_kill) {
		kill(-l->pid, SIGKILL);
		waitpid(l->pid, NULL, 0);
	}
	destroy(l);
}

void launch_free(struct launch *l, bool must_kill, int output)
{
	bool was_running = l && l->job.is_running;

	if (!l) {
		if (output >= 0)
			close(output);
		return;
	}
	l->must_kill = must_kill;
	l->output = output;
	if (thread_job_abandon(&l->job, discard))
		return;
	if (was_running && l->pid && must_kill)
		launch_kill(l->base, l->pid);
	destroy(l);
}
