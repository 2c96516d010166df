#include "config-build.h"

#include "control/security/acme/runner.h"

#include "control/core/child.h"

#include <errno.h>
#include <sodium.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
	LINE_MAX_BYTES = 256 << 10,
	CLEAN_UP_MS = 40000,
	RUN_MS = 900000 + CLEAN_UP_MS, /* the program's own timeout comes first */
};

struct acme_helper {
	struct acme_helper_hooks hooks;
	struct child child;
	int fd; /* a socket to its standard input */
	bool is_cancelled;
};

/* A line always fits into the socket's buffer, because the program reads each before it continues. */
static bool send_line(const struct acme_helper *h, const char *text)
{
	size_t n = strlen(text);

	return send(h->fd, text, n, MSG_DONTWAIT | MSG_NOSIGNAL) == (ssize_t)n &&
	       send(h->fd, "\n", 1, MSG_DONTWAIT | MSG_NOSIGNAL) == 1;
}

static void on_output(void *arg)
{
	struct acme_helper *h = arg;
	char *line;
	size_t n;

	while ((line = evbuffer_readln(h->child.output, &n, EVBUFFER_EOL_LF))) {
		json_t *event = json_loadb(line, n, 0, NULL);

		if (json_is_object(event))
			h->hooks.event(h->hooks.arg, event);
		json_decref(event);
		sodium_memzero(line, n);
		free(line);
	}
	if (evbuffer_get_length(h->child.output) > LINE_MAX_BYTES)
		child_kill(&h->child);
}

static void on_ended(void *arg, int status, const char *how)
{
	struct acme_helper *h = arg;

	(void)status;
	h->hooks.ended(h->hooks.arg, how);
}

static void on_start_error(void *arg, int error)
{
	struct acme_helper *h = arg;

	h->hooks.not_started(h->hooks.arg, error);
}

/* Returns 0 or an errno. */
static int start(struct acme_helper *h, const char *program, const json_t *job)
{
	char *argv[] = {(char *)(uintptr_t)program, NULL}, *line;
	int ends[2], error;

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0)
		return errno;
	h->fd = ends[0];
	line = json_dumps(job, JSON_COMPACT);
	error = line ? child_start(&h->child, argv, NULL, ends[1], RUN_MS) : ENOMEM;
	close(ends[1]);
	if (!error && !send_line(h, line))
		acme_helper_cancel(h);
	if (line)
		sodium_memzero(line, strlen(line));
	free(line);
	return error;
}

struct acme_helper *acme_helper_start(struct event_base *base, const char *program,
	const json_t *job, const struct acme_helper_hooks *hooks)
{
	struct acme_helper *h = malloc(sizeof(*h));
	const struct child_options options = {.output_max = LINE_MAX_BYTES,
		.on_output = on_output,
		.on_exit = on_ended,
		.on_start_error = on_start_error,
		.arg = h};
	int error;

	if (!h)
		return NULL;
	*h = (struct acme_helper){.hooks = *hooks, .fd = -1};
	error = child_init(&h->child, base, &options);
	if (!error)
		error = start(h, program, job);
	if (!error)
		return h;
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
	child_set_timeout(&h->child, CLEAN_UP_MS);
}

void acme_helper_free(struct acme_helper *h)
{
	if (!h)
		return;
	child_release(&h->child);
	if (h->fd >= 0)
		close(h->fd);
	free(h);
}
