#include "config-build.h"

#include "keeper/run.h"

#include "base/spawn.h"

#include <errno.h>
#include <linux/capability.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

enum { POLL_MS = 50 }; /* for the exit, when there is no pidfd */

/* --- the start --- */

/* The caller frees the array. */
static char **environment(const char *const *variables)
{
	size_t own = 0, added = 0;
	char **all;

	while (environ[own])
		own++;
	while (variables && variables[added])
		added++;
	all = calloc(added + own + 1, sizeof(*all));
	for (size_t i = 0; all && i < added + own; i++)
		all[i] = i < added ? (char *)(uintptr_t)variables[i] : environ[i - added];
	return all;
}

/* Without root, only ambient capabilities survive exec. This raises them for the calling thread, and
 * returns those that it has changed. */
static uint64_t raise_ambient_capabilities(void)
{
	static const int rights[] = {CAP_NET_BIND_SERVICE, CAP_NET_ADMIN, CAP_NET_RAW, CAP_BPF};
	uint64_t raised = 0;

	for (size_t i = 0; geteuid() != 0 && i < sizeof(rights) / sizeof(rights[0]); i++)
		if (prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_IS_SET, rights[i], 0, 0) == 0 &&
			prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, rights[i], 0, 0) == 0)
			raised |= 1ULL << rights[i];
	return raised;
}

static int spawn_successor(const struct keeper *k, char **env, int handoff, pid_t *ret_pid)
{
	uint64_t raised = raise_ambient_capabilities();
	posix_spawn_file_actions_t files;
	posix_spawnattr_t attr;
	sigset_t none, all;
	int err;

	sigemptyset(&none);
	sigfillset(&all);
	posix_spawn_file_actions_init(&files);
	posix_spawn_file_actions_adddup2(&files, handoff, RUN_HANDOFF_FD);
	/* While exec waits for storage, these copies would keep other calls open. */
	err = spawn_close_from(&files, RUN_HANDOFF_FD + 1);
	posix_spawnattr_init(&attr);
	posix_spawnattr_setflags(&attr, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
	posix_spawnattr_setsigmask(&attr, &none);
	posix_spawnattr_setsigdefault(&attr, &all);
	if (!err)
		err = posix_spawn(ret_pid, k->program, &files, &attr, k->argv, env);
	posix_spawnattr_destroy(&attr);
	posix_spawn_file_actions_destroy(&files);
	/* This thread may start a hook next. */
	for (int right = 0; right < 64; right++)
		if (raised >> right & 1)
			prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_LOWER, right, 0, 0);
	return err;
}

/* Returns 0 or an errno. */
static int start(struct keeper_call *call, const struct run *run, int input, pid_t *ret_pid)
{
	struct keeper_request *q = &call->request;
	int passed = run->has_output || run->is_successor ? q->fds[q->n_fds - 1] : -1,
	    error = ENOMEM;
	char **env = environment(run->variables);

	if (env && run->is_successor)
		error = spawn_successor(call->keeper, env, passed, ret_pid);
	else if (env)
		error = spawn_program((char *const *)(uintptr_t)run->argv, env,
			(const int[]){input, passed, run->with_stderr ? passed : -1}, ret_pid);
	free(env);
	if (passed >= 0) {
		close(passed);
		q->fds[q->n_fds - 1] = -1;
	}
	return error;
}

/* --- standard input --- */

/* A line always fits into the socket's buffer, because the program reads each before it continues. */
static void send_line(int input, const char *text)
{
	size_t n = text ? strlen(text) : 0;

	if (!text || send(input, text, n, MSG_DONTWAIT | MSG_NOSIGNAL) != (ssize_t)n ||
		send(input, "\n", 1, MSG_DONTWAIT | MSG_NOSIGNAL) != 1)
		shutdown(input, SHUT_WR);
}

static void send_input(int input, const struct run *run)
{
	char *line = json_dumps(run->input, JSON_COMPACT);

	send_line(input, line);
	if (!run->keeps_input_open)
		shutdown(input, SHUT_WR);
	if (line)
		explicit_bzero(line, strlen(line));
	free(line);
}

/* --- supervision --- */

/* Returns a command, 0 once the caller has gone, or -1 if there is none yet. */
static int next_command(const struct keeper_call *call, int pidfd)
{
	struct pollfd ready[] = {{call->socket, POLLIN, 0}, {pidfd, POLLIN, 0}};
	unsigned char command = 0;

	poll(ready, 2, pidfd < 0 ? POLL_MS : -1);
	/* A reset comes ahead of the caller's last commands. */
	if (recv(call->socket, &command, 1, MSG_DONTWAIT) < 0 &&
		(errno == EAGAIN || errno == ECONNRESET))
		return -1;
	return command;
}

/* Only this thread reaps the process, so its ID cannot belong to another one at a kill. */
static int supervise(struct keeper_call *call, pid_t pid, pid_t kill_target, int input)
{
	int pidfd = spawn_pidfd(pid), status = 0, command = -1;

	while (command != 0 && command != KEEPER_KILL && waitpid(pid, &status, WNOHANG) == 0) {
		command = next_command(call, pidfd);
		if (command == KEEPER_CONFIRM)
			send_line(input, "{\"ok\":true}");
		else if (command == KEEPER_END_INPUT || command == 0)
			shutdown(input, SHUT_WR);
	}
	if (pidfd >= 0)
		close(pidfd);
	if (command == KEEPER_KILL) {
		kill(kill_target, SIGKILL);
		waitpid(pid, &status, 0);
	} else if (command == 0) { /* the program continues, and may outlive the keeper */
		call->keeper->n_awaited--;
		waitpid(pid, &status, 0);
		call->keeper->n_awaited++;
	}
	return status;
}

int run_program(struct keeper_call *call, const struct run *run)
{
	int input[2] = {-1, -1}, result;
	pid_t pid = 0;

	if (run->input && socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, input) < 0)
		return -errno;
	if (run->input)
		send_input(input[1], run);
	result = -start(call, run, input[0], &pid);
	if (run->input)
		close(input[0]);
	if (result == 0) {
		keeper_reply(call, pid, span_str(""));
		result = supervise(call, pid, run->is_successor ? pid : -pid, input[1]);
	}
	if (run->input)
		close(input[1]);
	return result;
}
