#include "config-build.h"

#include "ctl/checker.h"

#include "base/spawn.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <stdbool.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

static bool find_daemon(char ret[PATH_MAX])
{
	static const char *const names[] = {"aegislb", "../sbin/aegislb"};
	char self[PATH_MAX] = "";
	const char *folder =
		readlink("/proc/self/exe", self, sizeof(self) - 1) > 0 ? dirname(self) : NULL;

	for (size_t i = 0; folder && i < sizeof(names) / sizeof(names[0]); i++)
		if (snprintf(ret, PATH_MAX, "%s/%s", folder, names[i]) < PATH_MAX &&
			access(ret, X_OK) == 0)
			return true;
	return false;
}

int checker_run(const char *option, const char *file, const int streams[3])
{
	char program[PATH_MAX], action[32], path[PATH_MAX];
	char *argv[] = {program, action, (char[]){"-f"}, path, NULL};
	int status = -1;
	pid_t pid;

	snprintf(action, sizeof(action), "%s", option);
	snprintf(path, sizeof(path), "%s", file);
	if (!find_daemon(program) || spawn_program(argv, environ, streams, &pid) != 0)
		return -1;
	while (waitpid(pid, &status, 0) < 0 && errno == EINTR)
		continue;
	return status;
}

FILE *checker_file(void)
{
	int fd = memfd_create("checker", MFD_CLOEXEC);
	FILE *file = fd < 0 ? NULL : fdopen(fd, "w+");

	if (fd >= 0 && !file)
		close(fd);
	return file;
}
