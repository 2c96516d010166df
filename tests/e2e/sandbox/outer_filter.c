/* Usage: outer_filter allow|old|refuse|short PROGRAM [ARGUMENT...]
 * Runs a program under a filter that kills it for seccomp(2), as the unit's filter does in systemd 252. With `refuse`,
 * prctl(PR_SET_SECCOMP) fails, as on a kernel without seccomp. With `short`, it fails for lack of memory.
 * With `old`, close_range(2) is missing, as before Linux 5.9. */
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#define LOW_HALF (__BYTE_ORDER__ == __ORDER_BIG_ENDIAN__ ? 4 : 0)

int main(int argc, char *argv[])
{
	if (argc < 3)
		return 64;

	unsigned error = strcmp(argv[1], "refuse") == 0 ? EINVAL : ENOMEM;
	int is_old = strcmp(argv[1], "old") == 0;
	unsigned verdict = is_old || strcmp(argv[1], "allow") == 0 ? SECCOMP_RET_ALLOW
								   : SECCOMP_RET_ERRNO | error;
	struct sock_filter code[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
		BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_seccomp, 0, 1),
		BPF_STMT(BPF_RET, SECCOMP_RET_KILL_PROCESS),
		BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_close_range, 0, 1),
		BPF_STMT(BPF_RET, is_old ? SECCOMP_RET_ERRNO | ENOSYS : SECCOMP_RET_ALLOW),
		BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_prctl, 0, 3),
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args) + LOW_HALF),
		BPF_JUMP(BPF_JMP | BPF_JEQ, PR_SET_SECCOMP, 0, 1),
		BPF_STMT(BPF_RET, verdict),
		BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
	};
	struct sock_fprog program = {sizeof(code) / sizeof(code[0]), code};

	if (prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) == 0 &&
		prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0)
		execvp(argv[2], argv + 2);
	perror("outer_filter");
	return 71;
}
