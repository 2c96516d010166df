#include "config-build.h"

#include "control/core/spawn.h"

#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <sys/syscall.h>
#include <unistd.h>

static void add_stream(posix_spawn_file_actions_t *files, int from, int to, int mode)
{
	if (from >= 0)
		posix_spawn_file_actions_adddup2(files, from, to);
	else
		posix_spawn_file_actions_addopen(files, to, "/dev/null", mode, 0);
}

static int spawn(char *const argv[], char *const env[], const int streams[3], pid_t *ret_pid)
{
	posix_spawn_file_actions_t files;
	posix_spawnattr_t attr;
	sigset_t all, none;
	int error;

	sigfillset(&all);
	sigemptyset(&none);
	posix_spawn_file_actions_init(&files);
	add_stream(&files, streams[0], STDIN_FILENO, O_RDONLY);
	add_stream(&files, streams[1], STDOUT_FILENO, O_WRONLY);
	add_stream(&files, streams[2], STDERR_FILENO, O_WRONLY);
	posix_spawnattr_init(&attr);
	posix_spawnattr_setflags(
		&attr, POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
	posix_spawnattr_setpgroup(&attr, 0);
	posix_spawnattr_setsigmask(&attr, &none);
	posix_spawnattr_setsigdefault(&attr, &all);
	error = posix_spawn(ret_pid, argv[0], &files, &attr, argv, env);
	posix_spawnattr_destroy(&attr);
	posix_spawn_file_actions_destroy(&files);
	return error;
}

int spawn_detached(char *const argv[], char *const env[], pid_t *ret_pid)
{
	return spawn_with_streams(argv, env, -1, -1, ret_pid);
}

int spawn_with_streams(char *const argv[], char *const env[], int in, int out, pid_t *ret_pid)
{
	return spawn(argv, env, (const int[]){in, out, -1}, ret_pid);
}

int spawn_with_output(char *const argv[], char *const env[], int out, pid_t *ret_pid)
{
	return spawn(argv, env, (const int[]){-1, out, out}, ret_pid);
}

int spawn_pidfd(pid_t pid)
{
	return (int)syscall(SYS_pidfd_open, pid, 0);
}
