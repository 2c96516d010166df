#include "config-build.h"

#include "control/alerts/post.h"

#include "control/core/spawn.h"

#include <errno.h>
#include <event2/event.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

enum { RUN_S = 15 }; /* the program's own timeout is shorter */

struct post {
	pid_t pid; /* 0 once reaped */
	int pidfd, output;
	struct event *ended;
	post_done *done;
	void *arg;
};

static void on_ended(evutil_socket_t fd, short what, void *arg)
{
	struct post *p = arg;
	json_t *response = NULL;
	char text[16384];
	ssize_t n;

	(void)fd;
	if (what & EV_TIMEOUT)
		kill(p->pid, SIGKILL);
	if (waitpid(p->pid, NULL, WNOHANG) == 0)
		return;
	p->pid = 0;
	event_del(p->ended);
	n = pread(p->output, text, sizeof(text), 0);
	if (n > 0)
		response = json_loadb(text, (size_t)n, 0, NULL);
	p->done(p->arg, response);
	json_decref(response);
}

/* Memory files never block, and keep the secrets out of the arguments and off the disk. */
static int spawn(struct post *p, const char *program, const json_t *request)
{
	char *const argv[] = {(char *)(uintptr_t)program, NULL};
	char *text = json_dumps(request, JSON_COMPACT);
	int input = memfd_create("alert", MFD_CLOEXEC), error;

	p->output = memfd_create("alert-response", MFD_CLOEXEC);
	if (!text || input < 0 || p->output < 0 || pwrite(input, text, strlen(text), 0) < 0)
		error = errno;
	else
		error = spawn_with_streams(argv, environ, input, p->output, &p->pid);
	if (input >= 0)
		close(input);
	free(text);
	return error;
}

struct post *post_start(struct event_base *base, const char *program, const json_t *request,
	post_done *done, void *arg)
{
	static const struct timeval limit = {RUN_S, 0};
	struct post *p = malloc(sizeof(*p));
	int error;

	if (!p)
		return NULL;
	*p = (struct post){.pidfd = -1, .output = -1, .done = done, .arg = arg};
	error = spawn(p, program, request);
	if (!error) {
		p->pidfd = spawn_pidfd(p->pid);
		if (p->pidfd >= 0)
			p->ended = event_new(base, p->pidfd, EV_READ | EV_PERSIST, on_ended, p);
		if (p->ended && event_add(p->ended, &limit) == 0)
			return p;
		error = errno;
	}
	post_free(p);
	errno = error;
	return NULL;
}

void post_free(struct post *p)
{
	if (!p)
		return;
	if (p->ended)
		event_free(p->ended);
	if (p->pid > 0) {
		kill(p->pid, SIGKILL);
		waitpid(p->pid, NULL, 0);
	}
	if (p->pidfd >= 0)
		close(p->pidfd);
	if (p->output >= 0)
		close(p->output);
	free(p);
}
