/* Usage: without_landlock fail|off|kill PROGRAM [ARGUMENT...]
 * Runs a program under a filter that makes Landlock's calls fail, as on Linux 5.10 or on a kernel that was booted
 * without it, or that kills for them, as the unit of release 0.6.0 does in systemd 252. */
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

enum { FIRST_CALL = 444, LAST_CALL = 446 }; /* the same on all architectures */

int main(int argc, char *argv[])
{
	if (argc < 3)
		return 64;

	unsigned error = strcmp(argv[1], "off") == 0 ? EOPNOTSUPP : ENOSYS;
	struct sock_filter code[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
		BPF_JUMP(BPF_JMP | BPF_JGE, FIRST_CALL, 0, 2),
		BPF_JUMP(BPF_JMP | BPF_JGT, LAST_CALL, 1, 0),
		BPF_STMT(BPF_RET, strcmp(argv[1], "kill") == 0 ? SECCOMP_RET_KILL_PROCESS
							       : SECCOMP_RET_ERRNO | error),
		BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
	};
	struct sock_fprog program = {sizeof(code) / sizeof(code[0]), code};

	if (prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) == 0 &&
		prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0)
		execvp(argv[2], argv + 2);
	perror("without_landlock");
	return 71;
}
