#include "config-build.h"

#include "acme/dns/hook.h"

#include "acme/text.h"
#include "base/spawn.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

enum { HOOK_SECONDS = 120, EXIT_CHECK_MS = 20, TAIL_MAX = 800, READS_MAX = 64 };

struct child {
	pid_t pid;
	int output; /* -1 after its end */
	size_t size;
	char tail[TAIL_MAX + 4096];
};

/* Returns 0 or an error number. */
static int start(char *const argv[], struct child *child)
{
	int ends[2], error;

	if (pipe2(ends, O_CLOEXEC) != 0)
		return errno;
	fcntl(ends[0], F_SETFL, O_NONBLOCK);
	error = spawn_program(argv, environ, (const int[]){-1, ends[1], ends[1]}, &child->pid);
	close(ends[1]);
	if (error)
		close(ends[0]);
	else
		child->output = ends[0];
	return error;
}

/* Reads the available output, and keeps its end. */
static void read_output(struct child *c)
{
	for (int i = 0; i < READS_MAX && c->output >= 0; i++) {
		ssize_t n = read(c->output, c->tail + c->size, sizeof(c->tail) - c->size);

		if (n < 0)
			return;
		if (n == 0) {
			close(c->output);
			c->output = -1;
		}
		c->size += (size_t)n;
		if (c->size > TAIL_MAX) {
			memmove(c->tail, c->tail + c->size - TAIL_MAX, TAIL_MAX);
			c->size = TAIL_MAX;
		}
	}
}

static bool await_exit(struct channel *ch, struct child *c, const char *command, int *status)
{
	const struct mono deadline = mono_add_ms(mono_now(), HOOK_SECONDS * 1000ULL);
	bool ok = true;

	while (ok && waitpid(c->pid, status, WNOHANG) == 0) {
		ok = channel_poll(
			ch, &(struct pollfd){.fd = c->output, .events = POLLIN}, 1, EXIT_CHECK_MS);
		read_output(c);
		if (ok && mono_reached(mono_now(), deadline))
			ok = fail(&ch->failure, FAILURE_DNS, "%s did not finish within %d s",
				command, HOOK_SECONDS);
	}
	if (!ok) {
		kill(-c->pid, SIGKILL);
		waitpid(c->pid, status, 0);
	}
	read_output(c);
	if (c->output >= 0)
		close(c->output);
	return ok;
}

bool hook_run(struct channel *ch, const char *program, const char *action, const char *name,
	const char *value)
{
	AUTO_STRING path = text_format("%s", program);
	AUTO_STRING verb = text_format("%s", action);
	AUTO_STRING fqdn = text_format("%s.", name);
	AUTO_STRING content = text_format("%s", value);
	AUTO_STRING command = text_format("%s %s %s", program, action, fqdn);
	struct child child = {.output = -1};
	int status = 0, error = start((char *[]){path, verb, fqdn, content, NULL}, &child);

	if (error || child.pid <= 0)
		return fail(&ch->failure, FAILURE_CONFIG, "cannot run %s: %s", program,
			strerror(error));
	if (!await_exit(ch, &child, command, &status))
		return false;
	if (WIFEXITED(status) && WEXITSTATUS(status) == 0)
		return true;
	while (child.size > 0 && (unsigned char)child.tail[child.size - 1] <= ' ')
		child.size--;
	return fail(&ch->failure, FAILURE_DNS, "%s %s %d%s%.*s", command,
		WIFEXITED(status) ? "exited with status" : "was killed by signal",
		WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status), child.size ? ": " : "",
		(int)child.size, child.tail);
}
