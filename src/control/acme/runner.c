#include "config-build.h"

#include "control/acme/runner.h"

#include "control/core/spawn.h"

#include <errno.h>
#include <event2/buffer.h>
#include <event2/event.h>
#include <signal.h>
#include <sodium.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
	LINE_MAX_BYTES = 256 << 10,
	READS_MAX = 128, /* of 4 KiB each, in one callback */
	CLEAN_UP_S = 40,
	RUN_S = 900 + CLEAN_UP_S, /* the program's own timeout comes first */
};

struct acme_helper {
	struct acme_helper_hooks hooks;
	pid_t pid;
	int fd, pidfd; /* `fd` is both its standard input and its output */
	struct event *readable, *exited;
	struct evbuffer *input;
	bool is_cancelled;
};

/* A line always fits into the socket's buffer, because the program reads each before it goes on. */
static bool send_line(const struct acme_helper *h, const char *text)
{
	size_t n = strlen(text);

	return send(h->fd, text, n, MSG_DONTWAIT | MSG_NOSIGNAL) == (ssize_t)n &&
	       send(h->fd, "\n", 1, MSG_DONTWAIT | MSG_NOSIGNAL) == 1;
}

static void read_events(struct acme_helper *h)
{
	ssize_t got = 1;
	char *line;
	size_t n;

	for (unsigned i = 0; i < READS_MAX && got > 0; i++) {
		char buf[4096];

		got = recv(h->fd, buf, sizeof(buf), MSG_DONTWAIT);
		if (got > 0)
			evbuffer_add(h->input, buf, (size_t)got);
	}
	if (got == 0 || (got < 0 && errno != EAGAIN))
		event_del(h->readable);
	while ((line = evbuffer_readln(h->input, &n, EVBUFFER_EOL_LF))) {
		json_t *event = json_loadb(line, n, 0, NULL);

		if (json_is_object(event))
			h->hooks.event(h->hooks.arg, event);
		json_decref(event);
		sodium_memzero(line, n);
		free(line);
	}
	if (evbuffer_get_length(h->input) > LINE_MAX_BYTES) {
		event_del(h->readable);
		kill(-h->pid, SIGKILL);
	}
}

static void on_readable(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	read_events(arg);
}

static void on_exited(evutil_socket_t fd, short what, void *arg)
{
	struct acme_helper *h = arg;
	char how[64];
	int status = 0;

	(void)fd;
	if (!(what & EV_READ)) {
		kill(-h->pid, SIGKILL);
		event_add(h->exited, NULL);
		return;
	}
	read_events(h);
	waitpid(h->pid, &status, WNOHANG);
	if (WIFSIGNALED(status))
		snprintf(how, sizeof(how), "was killed by signal %d", WTERMSIG(status));
	else
		snprintf(how, sizeof(how), "exited with status %d", WEXITSTATUS(status));
	h->hooks.ended(h->hooks.arg, how);
}

static bool spawn(struct acme_helper *h, const char *program)
{
	char *argv[] = {(char *)(uintptr_t)program, NULL};
	int ends[2], error;

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0)
		return false;
	h->fd = ends[0];
	error = spawn_with_streams(argv, environ, ends[1], ends[1], &h->pid);
	close(ends[1]);
	if (error) {
		h->pid = 0;
		errno = error;
	}
	return !error;
}

static bool watch(struct acme_helper *h, struct event_base *base)
{
	h->pidfd = spawn_pidfd(h->pid);
	if (h->pidfd < 0)
		return false;
	h->input = evbuffer_new();
	h->readable = event_new(base, h->fd, EV_READ | EV_PERSIST, on_readable, h);
	h->exited = event_new(base, h->pidfd, EV_READ, on_exited, h);
	return h->input && h->readable && h->exited && event_add(h->readable, NULL) == 0 &&
	       event_add(h->exited, &(struct timeval){.tv_sec = RUN_S}) == 0;
}

struct acme_helper *acme_helper_start(struct event_base *base, const char *program,
	const json_t *job, const struct acme_helper_hooks *hooks)
{
	struct acme_helper *h = malloc(sizeof(*h));
	char *line = json_dumps(job, JSON_COMPACT);
	int error = ENOMEM;

	if (h)
		*h = (struct acme_helper){.hooks = *hooks, .fd = -1, .pidfd = -1};
	if (h && line) {
		error = spawn(h, program) && watch(h, base) ? 0 : errno;
		if (!error && !send_line(h, line))
			acme_helper_cancel(h);
		sodium_memzero(line, strlen(line));
	}
	free(line);
	if (!error)
		return h;
	if (h && h->pid > 0 && kill(h->pid, SIGKILL) == 0)
		waitpid(h->pid, NULL, 0);
	acme_helper_free(h);
	errno = error;
	return NULL;
}

void acme_helper_confirm(struct acme_helper *h)
{
	if (!send_line(h, "{\"ok\":true}"))
		acme_helper_cancel(h);
}

void acme_helper_cancel(struct acme_helper *h)
{
	if (h->is_cancelled)
		return;
	h->is_cancelled = true;
	shutdown(h->fd, SHUT_WR);
	event_add(h->exited, &(struct timeval){.tv_sec = CLEAN_UP_S});
}

void acme_helper_free(struct acme_helper *h)
{
	if (!h)
		return;
	if (h->readable)
		event_free(h->readable);
	if (h->exited)
		event_free(h->exited);
	if (h->input)
		evbuffer_free(h->input);
	if (h->fd >= 0)
		close(h->fd);
	if (h->pidfd >= 0)
		close(h->pidfd);
	free(h);
}
