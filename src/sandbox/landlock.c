#include "config-build.h"

#include "sandbox/landlock.h"

#include "sandbox/filter.h"

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

/* From <linux/landlock.h>, which older build systems lack. */
enum { RULE_PATH_BENEATH = 1, READ_FILE = 1 << 2, READ_DIR = 1 << 3 };

/* The rights of the first version. The system call filter covers those that came later. */
enum { ALL_RIGHTS = (1 << 13) - 1 };

struct __attribute__((packed)) path_beneath {
	uint64_t allowed;
	int32_t directory;
};

int landlock_allow_only_reading(int directory)
{
	const uint64_t handled = ALL_RIGHTS;
	const struct path_beneath rule = {READ_FILE | READ_DIR, directory};
	int rules = (int)syscall(CALL_LANDLOCK_CREATE, &handled, sizeof(handled), 0), error = 0;

	if (rules < 0)
		return errno;
	if (syscall(CALL_LANDLOCK_ADD, rules, RULE_PATH_BENEATH, &rule, 0) < 0 ||
		syscall(CALL_LANDLOCK_RESTRICT, rules, 0) < 0)
		error = errno;
	close(rules);
	return error;
}

int landlock_try(void)
{
	pid_t pid = fork();
	int status;

	if (pid == 0) {
		prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
		prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
		_exit(landlock_allow_only_reading(open("/", O_PATH | O_CLOEXEC)));
	}
	/* If the test cannot run, a helper that fails is better than one without its rules. */
	if (pid < 0 || waitpid(pid, &status, 0) != pid)
		return 0;
	return WIFEXITED(status) ? WEXITSTATUS(status) : EPERM;
}
