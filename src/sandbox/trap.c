#include "config-build.h"

#include "sandbox/trap.h"

#include "sandbox/call.h"
#include "sandbox/denials.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <ucontext.h>
#include <unistd.h>

#if defined(__x86_64__) || defined(__aarch64__)

enum {
	FROM_FILTER = 1,      /* SYS_SECCOMP */
	FIRST_NEW_CALL = 424, /* of Linux 5.1. Libraries fall back from such calls after ENOSYS. */
};

static long argument(const mcontext_t *m, int index)
{
#ifdef __x86_64__
	static const int registers[] = {REG_RDI, REG_RSI, REG_RDX, REG_R10, REG_R8};

	return m->gregs[registers[index]];
#else
	return (long)m->regs[index];
#endif
}

static void set_result(mcontext_t *m, long result)
{
#ifdef __x86_64__
	m->gregs[REG_RAX] = result;
#else
	m->regs[0] = (unsigned long)result;
#endif
}

/* The position of each argument, counted from 1. The `at` calls have a directory before each path. */
static const struct file_call {
	int call;
	enum keeper_kind kind;
	int paths[2], flags;
	int fixed_flags;
} file_calls[] = {
	{SYS_openat, KEEPER_OPEN, {2}, 3, 0},
	{SYS_unlinkat, KEEPER_REMOVE, {2}, 3, 0},
	{SYS_renameat, KEEPER_RENAME, {2, 4}, 0, 0},
	{SYS_linkat, KEEPER_LINK, {2, 4}, 0, 0},
#ifdef __x86_64__
	{SYS_open, KEEPER_OPEN, {1}, 2, 0},
	{SYS_unlink, KEEPER_REMOVE, {1}, 0, 0},
	{SYS_rmdir, KEEPER_REMOVE, {1}, 0, AT_REMOVEDIR},
	{SYS_rename, KEEPER_RENAME, {1, 2}, 0, 0},
	{SYS_link, KEEPER_LINK, {1, 2}, 0, 0},
#endif
};

static int deny(int call)
{
	denials_add(call, "");
	return call < FIRST_NEW_CALL ? -EPERM : -ENOSYS;
}

/* The control thread reads these files on its event loop. They stay open, so that it needs no keeper. */
static struct kept_file {
	const char *path;
	int fd;
} kept_files[] = {
	{"/proc/net/dev", -1},
	{"/proc/self/mountinfo", -1},
	{"/proc/sys/kernel/random/boot_id", -1},
	{"/proc/sys/net/bridge/bridge-nf-call-iptables", -1},
	{"/proc/sys/net/bridge/bridge-nf-call-ip6tables", -1},
};

/* The copies share one offset, so only one thread may use them. */
static struct kept_file *find_kept(const struct keeper_request *q)
{
	if (q->kind != KEEPER_OPEN || (q->number & O_ACCMODE) != O_RDONLY)
		return NULL;
	for (size_t i = 0; i < sizeof(kept_files) / sizeof(kept_files[0]); i++)
		if (text_eq(q->args[0], kept_files[i].path) && syscall(SYS_gettid) == getpid())
			return &kept_files[i];
	return NULL;
}

/* The files for bridges come and go with a kernel module. */
static int open_kept(struct kept_file *f, const struct keeper_request *q)
{
	char byte;
	int fd;

	if (f->fd >= 0 && pread(f->fd, &byte, 1, 0) < 0) {
		close(f->fd);
		f->fd = -1;
	}
	if (f->fd < 0)
		f->fd = access(f->path, R_OK) < 0 ? -errno : keeper_ask(q, KEEPER_TIMEOUT_MS);
	if (f->fd < 0)
		return f->fd;
	lseek(f->fd, 0, SEEK_SET);
	fd = fcntl(f->fd, F_DUPFD_CLOEXEC, 0);
	return fd < 0 ? -errno : fd;
}

static int forward(const struct file_call *c, const mcontext_t *m)
{
	struct keeper_request q = {.kind = c->kind,
		.number = c->flags ? (int)argument(m, c->flags - 1) : c->fixed_flags};
	bool has_directories = c->paths[0] > 1;
	struct kept_file *kept;

	for (int i = 0; i < 2 && c->paths[i]; i++) {
		q.args[i] = (const char *)argument(m, c->paths[i] - 1);
		if (!q.args[i])
			return -EFAULT;
		if (has_directories && q.args[i][0] != '/' &&
			(int)argument(m, c->paths[i] - 2) != AT_FDCWD)
			return deny(c->call);
	}
	kept = find_kept(&q);
	if (kept)
		return open_kept(kept, &q);
	/* Such files never wait for storage. */
	if (q.args[0] && (text_starts(q.args[0], "/proc/") || text_starts(q.args[0], "/sys/")))
		return keeper_ask(&q, KEEPER_TIMEOUT_MS);
	return keeper_ask(&q, KEEPER_NO_TIMEOUT);
}

static int emulate(int call, const mcontext_t *m)
{
	for (size_t i = 0; i < sizeof(file_calls) / sizeof(file_calls[0]); i++)
		if (file_calls[i].call == call)
			return forward(&file_calls[i], m);
	/* if_nametoindex() opens such a socket only for an ioctl(), which works on any family. */
	if (call == SYS_socket && (int)argument(m, 0) == AF_UNIX &&
		(int)argument(m, 1) == (SOCK_DGRAM | SOCK_CLOEXEC)) {
		int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);

		return fd < 0 ? -errno : fd;
	}
	return deny(call);
}

static void on_trap(int number, siginfo_t *info, void *context)
{
	mcontext_t *m = &((ucontext_t *)context)->uc_mcontext;
	int error = errno;

	if (info->si_code == FROM_FILTER) {
		set_result(m, emulate(info->si_syscall, m));
	} else {
		signal(number, SIG_DFL);
		raise(number);
	}
	errno = error;
}

int trap_install(void)
{
	struct sigaction action = {.sa_sigaction = on_trap, .sa_flags = SA_SIGINFO | SA_NODEFER};
	sigset_t set;

	for (size_t i = 0; i < sizeof(kept_files) / sizeof(kept_files[0]); i++)
		kept_files[i].fd = open(kept_files[i].path, O_RDONLY | O_CLOEXEC);
	sigemptyset(&set);
	sigaddset(&set, SIGSYS);
	return sigaction(SIGSYS, &action, NULL) < 0 ? errno
						    : pthread_sigmask(SIG_UNBLOCK, &set, NULL);
}

#else

int trap_install(void)
{
	return ENOSYS;
}

#endif
