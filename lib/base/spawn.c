#include "config-build.h"

#include "base/spawn.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

int spawn_close_from(posix_spawn_file_actions_t *files, int first)
{
#ifdef HAVE_POSIX_SPAWN_FILE_ACTIONS_ADDCLOSEFROM_NP
	return posix_spawn_file_actions_addclosefrom_np(files, first);
#else
	/* For musl. A descriptor that another thread opens after this is closed by O_CLOEXEC. */
	DIR *dir = opendir("/proc/thread-self/fd");
	const struct dirent *entry;
	int error = 0;

	if (!dir)
		return errno;
	while (!error && (entry = readdir(dir)) != NULL) {
		int fd = (int)strtol(entry->d_name, NULL, 10);

		if (fd >= first)
			error = posix_spawn_file_actions_addclose(files, fd);
	}
	closedir(dir);
	return error;
#endif
}

int spawn_program(char *const argv[], char *const env[], const int streams[3], pid_t *ret_pid)
{
	posix_spawn_file_actions_t files;
	posix_spawnattr_t attr;
	sigset_t all, none;
	int error = 0;

	sigfillset(&all);
	sigemptyset(&none);
	posix_spawn_file_actions_init(&files);
	for (int fd = STDIN_FILENO; !error && fd <= STDERR_FILENO; fd++)
		error = streams[fd] >= 0 ? posix_spawn_file_actions_adddup2(&files, streams[fd], fd)
					 : posix_spawn_file_actions_addopen(
						   &files, fd, "/dev/null", O_RDWR, 0);
	if (!error)
		error = spawn_close_from(&files, STDERR_FILENO + 1);
	posix_spawnattr_init(&attr);
	posix_spawnattr_setflags(
		&attr, POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
	posix_spawnattr_setpgroup(&attr, 0);
	posix_spawnattr_setsigmask(&attr, &none);
	posix_spawnattr_setsigdefault(&attr, &all);
	if (!error)
		error = posix_spawn(ret_pid, argv[0], &files, &attr, argv, env);
	posix_spawnattr_destroy(&attr);
	posix_spawn_file_actions_destroy(&files);
	return error;
}

static void close_if(int fd, int flags, int kept)
{
	if (fd > STDERR_FILENO && fd != kept && fcntl(fd, F_GETFD) == flags)
		close(fd);
}

void spawn_close_with_flags(int flags, int kept)
{
	DIR *dir = opendir("/proc/self/fd");

	for (int fd = 0, end = dir ? 0 : getdtablesize(); fd < end; fd++)
		close_if(fd, flags, kept);
	if (!dir)
		return;
	for (const struct dirent *entry; (entry = readdir(dir));) {
		int fd = (int)strtol(entry->d_name, NULL, 10);

		if (fd != dirfd(dir))
			close_if(fd, flags, kept);
	}
	closedir(dir);
}

int spawn_pidfd(pid_t pid)
{
	return (int)syscall(SYS_pidfd_open, pid, 0);
}
