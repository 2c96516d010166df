#include "config-build.h"

#include "control/core/child.h"

#include "control/core/timer.h"
#include "sandbox/call.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

enum { PIPE_BYTES = 65536 };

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
	if (c->_timeout_ms != CHILD_NO_TIMEOUT)
		timer_add_us(&c->_replied, left_us);
}

static void unwatch(struct child *c)
{
	if (!c->pid && !c->is_starting)
		return;
	event_del(&c->_replied);
	close(c->_call);
	c->pid = 0;
	c->is_starting = false;
}

static void on_exited(struct child *c, int status)
{
	char how[48];

	read_output(c);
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

static void on_timer(struct child *c)
{
	if (is_excused(c)) {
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

static void on_started(struct child *c, int result)
{
	if (result < 0) {
		unwatch(c);
		c->_options.on_start_error(c->_options.arg, -result);
		return;
	}
	c->is_starting = false;
	c->pid = result;
	c->_excused_until = mono_add_ms(mono_now(), CHILD_EXCUSED_MS);
	child_set_timeout(c, c->_timeout_ms);
	if (c->output && event_add(&c->_readable, NULL) < 0)
		child_kill(c);
	if (c->_options.on_start)
		c->_options.on_start(c->_options.arg);
}

static void on_reply_or_timeout(evutil_socket_t fd, short what, void *arg)
{
	struct keeper_reply reply;
	struct child *c = arg;

	if (!keeper_receive(fd, &reply, 0)) {
		if (what & EV_TIMEOUT)
			on_timer(c);
	} else if (c->is_starting || reply.result < 0) {
		on_started(c, reply.result); /* a lost keeper is not the program's failure */
	} else {
		on_exited(c, reply.result);
	}
}

int child_init(struct child *c, struct event_base *base, const struct child_options *options)
{
	*c = (struct child){._options = *options, ._base = base, ._pipe = {-1, -1}};
	if (options->output_max == 0)
		return 0;
	if (pipe2(c->_pipe, O_CLOEXEC) < 0)
		return errno;
	fcntl(c->_pipe[0], F_SETFL, O_NONBLOCK);
	event_assign(&c->_readable, base, c->_pipe[0], EV_READ | EV_PERSIST, on_readable, c);
	c->output = evbuffer_new();
	return c->output ? 0 : ENOMEM;
}

/* A memory file never blocks, and keeps the secrets off the disk. Returns the call, or a negative errno. */
static int send_request(const struct child *c, struct keeper_request *q, const json_t *input)
{
	int payload = -1, call;

	if (input) {
		char *text = json_dumps(input, JSON_COMPACT);

		if (!text)
			return -ENOMEM;
		q->fds[q->n_fds++] = payload = keeper_payload_new(span_str(text));
		explicit_bzero(text, strlen(text));
		free(text);
		if (payload < 0)
			return payload;
	}
	if (c->output)
		q->fds[q->n_fds++] = c->_pipe[1];
	call = keeper_send(q);
	if (payload >= 0)
		close(payload);
	return call;
}

int child_start(
	struct child *c, struct keeper_request request, const json_t *input, uint64_t timeout_ms)
{
	read_output(c);
	if (c->output) {
		evbuffer_drain(c->output, evbuffer_get_length(c->output));
		event_del(&c->_readable); /* on_output() needs the pid */
	}
	c->_call = send_request(c, &request, input);
	if (c->_call < 0)
		return -c->_call;
	c->is_starting = true;
	c->timed_out = false;
	c->_timeout_ms = timeout_ms;
	event_assign(
		&c->_replied, c->_base, c->_call, EV_READ | EV_PERSIST, on_reply_or_timeout, c);
	if (event_add(&c->_replied, NULL) == 0)
		return 0;
	child_stop(c);
	return ENOMEM;
}

void child_set_timeout(struct child *c, uint64_t timeout_ms)
{
	c->_timeout_ms = timeout_ms;
	c->_deadline = mono_add_ms(mono_now(), timeout_ms);
	if (c->pid)
		watch(c);
}

void child_command(const struct child *c, enum keeper_run_command command)
{
	if (c->pid || c->is_starting)
		send(c->_call, &(char){(char)command}, 1, MSG_DONTWAIT | MSG_NOSIGNAL);
}

void child_kill(const struct child *c)
{
	child_command(c, KEEPER_KILL);
}

void child_stop(struct child *c)
{
	child_kill(c);
	unwatch(c);
}

void child_release(struct child *c)
{
	unwatch(c);
	if (c->_pipe[0] < 0)
		return;
	event_del(&c->_readable);
	close(c->_pipe[0]);
	close(c->_pipe[1]);
	if (c->output)
		evbuffer_free(c->output);
}
