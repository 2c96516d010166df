#include "config-build.h"

#include "control/core/child.h"

#include "base/spawn.h"
#include "control/core/launch.h"
#include "control/core/timer.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
	PIPE_BYTES = 65536,
	POLL_US = 50000, /* for the exit, when there is no descriptor left for a pidfd */
};

/* Reads one full pipe at most, so that a flood of output cannot stall the loop. */
static void read_output(struct child *c)
{
	char bytes[PIPE_BYTES];
	ssize_t n = c->output ? read(c->_pipe[0], bytes, sizeof(bytes)) : 0;
	size_t size;

	if (n <= 0)
		return;
	evbuffer_add(c->output, bytes, (size_t)n);
	if (c->pid && c->_options.on_output)
		c->_options.on_output(c->_options.arg);
	size = evbuffer_get_length(c->output);
	if (size > c->_options.output_max)
		evbuffer_drain(c->output, size - c->_options.output_max);
}

static void on_readable(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	read_output(arg);
}

static void watch(struct child *c)
{
	uint64_t left_us = mono_diff_us(mono_now(), c->_deadline), half_us = c->_timeout_ms * 500;

	if (c->_options.excuse.applies && left_us > half_us + half_us / 2)
		left_us -= half_us;
	timer_add_us(&c->_exited, c->_pidfd < 0 && left_us > POLL_US ? POLL_US : left_us);
}

static void unwatch(struct child *c)
{
	if (!c->pid)
		return;
	event_del(&c->_exited);
	if (c->_pidfd >= 0)
		close(c->_pidfd);
	c->pid = 0;
}

static bool has_exited(const struct child *c)
{
	siginfo_t info = {0};

	/* WNOWAIT keeps the pid reserved, because on_output() may still kill it. */
	return waitid(P_PID, (id_t)c->pid, &info, WEXITED | WNOHANG | WNOWAIT) < 0 || info.si_pid;
}

static void reap(struct child *c)
{
	int status = -1;
	char how[48];

	read_output(c);
	waitpid(c->pid, &status, WNOHANG);
	unwatch(c);
	if (WIFEXITED(status))
		snprintf(how, sizeof(how), "exited with status %d", WEXITSTATUS(status));
	else
		snprintf(how, sizeof(how), "was killed by signal %d", WTERMSIG(status));
	c->_options.on_exit(c->_options.arg, status, how);
}

static bool is_excused(const struct child *c)
{
	const struct child_excuse *e = &c->_options.excuse;

	return e->applies && !mono_reached(mono_now(), c->_excused_until) && e->applies(e->arg);
}

static void on_exit_or_timeout(evutil_socket_t fd, short what, void *arg)
{
	struct child *c = arg;

	(void)fd;
	(void)what;
	if (has_exited(c)) {
		reap(c);
	} else if (is_excused(c)) {
		child_set_timeout(c, c->_timeout_ms);
	} else if (!mono_reached(mono_now(), c->_deadline)) {
		watch(c);
	} else {
		c->timed_out = true;
		child_kill(c);
		read_output(c);
		child_set_timeout(c, c->_timeout_ms);
		if (c->_options.on_timeout)
			c->_options.on_timeout(c->_options.arg);
	}
}

static void on_started(void *arg, pid_t pid, int error)
{
	struct child *c = arg;

	c->is_starting = false;
	if (error) {
		c->_options.on_start_error(c->_options.arg, error);
		return;
	}
	c->pid = pid;
	c->_excused_until = mono_add_ms(mono_now(), CHILD_EXCUSED_MS);
	c->_pidfd = spawn_pidfd(pid);
	event_assign(&c->_exited, c->_base, c->_pidfd, c->_pidfd < 0 ? 0 : EV_READ,
		on_exit_or_timeout, c);
	child_set_timeout(c, c->_timeout_ms);
	if (c->output && event_add(&c->_readable, NULL) < 0)
		child_kill(c);
}

int child_init(struct child *c, struct event_base *base, const struct child_options *options)
{
	*c = (struct child){._options = *options, ._base = base, ._pipe = {-1, -1}};
	c->_launch = launch_new(base, on_started, c);
	if (!c->_launch)
		return errno ? errno : ENOMEM;
	if (options->output_max == 0)
		return 0;
	if (pipe2(c->_pipe, O_CLOEXEC) < 0)
		return errno;
	fcntl(c->_pipe[0], F_SETFL, O_NONBLOCK);
	event_assign(&c->_readable, base, c->_pipe[0], EV_READ | EV_PERSIST, on_readable, c);
	c->output = evbuffer_new();
	return c->output ? 0 : ENOMEM;
}

int child_start(
	struct child *c, char *const argv[], char *const env[], int input, uint64_t timeout_ms)
{
	const int streams[] = {input < 0 ? -1 : fcntl(input, F_DUPFD_CLOEXEC, 0), c->_pipe[1],
		c->_options.with_stderr ? c->_pipe[1] : -1};
	int error;

	if (input >= 0 && streams[STDIN_FILENO] < 0)
		return errno;
	read_output(c);
	if (c->output) {
		evbuffer_drain(c->output, evbuffer_get_length(c->output));
		event_del(&c->_readable); /* on_output() needs the pid */
	}
	error = launch_start(c->_launch, argv, env ? env : environ, streams);
	c->is_starting = error == 0;
	c->timed_out = false;
	c->_timeout_ms = timeout_ms;
	return error;
}

void child_set_timeout(struct child *c, uint64_t timeout_ms)
{
	c->_timeout_ms = timeout_ms;
	c->_deadline = mono_add_ms(mono_now(), timeout_ms);
	if (c->pid)
		watch(c);
}

void child_kill(const struct child *c)
{
	if (c->pid)
		kill(-c->pid, SIGKILL);
}

void child_stop(struct child *c)
{
	pid_t pid = c->pid;

	c->_must_kill = true;
	unwatch(c);
	if (pid)
		launch_kill(c->_base, pid);
}

void child_release(struct child *c)
{
	unwatch(c);
	launch_free(c->_launch, c->_must_kill, c->_pipe[1]);
	if (c->_pipe[0] < 0)
		return;
	event_del(&c->_readable);
	close(c->_pipe[0]);
	if (c->output)
		evbuffer_free(c->output);
}
