/* A preloaded library that makes a worker thread attempt one action before it accepts a connection. The request and
 * the result are in the file MAILBOX, which is mapped before the daemon installs its filter. See sandbox_lab.py. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/io_uring.h>
#include <linux/openat2.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#ifndef MAILBOX
#define MAILBOX "mailbox"
#endif

enum { IDLE, REQUESTED, RUNNING };

static struct {
	atomic_uchar state;
	unsigned char error;
	char action[256], first[256], second[256];
} * mailbox;

static __typeof__(accept4) *next_accept4;

static void *idle(void *arg)
{
	sigset_t all;

	sigfillset(&all);
	sigsuspend(&all);
	return arg;
}

__attribute__((constructor)) static void start_thread(void)
{
	pthread_t thread;

	if (getenv("PROBE_THREAD") && pthread_create(&thread, NULL, idle, NULL) != 0)
		abort();
}

__attribute__((constructor)) static void map_mailbox(void)
{
	int fd = open(MAILBOX, O_RDWR);

	mailbox = mmap(NULL, sizeof(*mailbox), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	if (fd < 0 || mailbox == MAP_FAILED)
		abort();
	close(fd);
	next_accept4 = dlsym(RTLD_NEXT, "accept4");
}

static int error_of(long result)
{
	return result < 0 ? errno : 0;
}

static int close_opened(long fd)
{
	return fd < 0 ? errno : close((int)fd);
}

/* Connects the socket to `path` or sends a datagram there, and closes it. */
static int reach(int fd, const char *path, bool is_stream)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	const struct sockaddr *to = (const struct sockaddr *)&address;
	int error;

	if (fd < 0)
		return errno;
	snprintf(address.sun_path, sizeof(address.sun_path), "%s", path);
	error = error_of(is_stream ? connect(fd, to, sizeof(address))
				   : sendto(fd, "x", 1, 0, to, sizeof(address)));
	close(fd);
	return error;
}

static int half_of_pair(void)
{
	int pair[2];

	if (socketpair(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0, pair) < 0)
		return -1;
	close(pair[1]);
	return pair[0];
}

static int bind_half_of_pair(const char *path)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int pair[2], error;

	if (socketpair(AF_UNIX, SOCK_STREAM, 0, pair) < 0)
		abort();
	snprintf(address.sun_path, sizeof(address.sun_path), "%s", path);
	error = error_of(bind(pair[0], (struct sockaddr *)&address, sizeof(address)));
	close(pair[0]);
	close(pair[1]);
	return error;
}

static int set_owner(pid_t pid)
{
	int fd = socket(AF_INET, SOCK_STREAM, 0), error;

	if (fd < 0)
		abort();
	error = error_of(fcntl(fd, F_SETOWN, pid));
	close(fd);
	return error;
}

static int read_memory(pid_t pid, const char *address)
{
	char byte;
	struct iovec local = {&byte, 1};
	unsigned long remote[2] = {strtoul(address, NULL, 16), 1};

	return error_of(syscall(SYS_process_vm_readv, pid, &local, 1L, remote, 1L, 0L));
}

static int fork_child(void)
{
	pid_t pid = fork();

	if (pid < 0)
		return errno;
	if (pid == 0)
		syscall(SYS_exit_group, 0);
	waitpid(pid, NULL, 0);
	return 0;
}

static int spawn(char *argv[])
{
	pid_t pid;
	int error = posix_spawn(&pid, argv[0], NULL, NULL, argv, argv + 1);

	if (error == 0)
		waitpid(pid, NULL, 0);
	return error;
}

static bool is(const char *action)
{
	return strcmp(mailbox->action, action) == 0;
}

static int attempt_on_process(pid_t pid, const char *address)
{
	if (is("kill"))
		return error_of(kill(pid, SIGWINCH));
	if (is("tgkill"))
		return error_of(syscall(SYS_tgkill, pid, pid, SIGWINCH));
	if (is("F_SETOWN"))
		return set_owner(pid);
	if (is("process_vm_readv"))
		return read_memory(pid, address);
	if (is("ptrace"))
		return error_of(ptrace(PTRACE_SEIZE, pid, NULL, NULL));
	abort();
}

/* Returns 0 or an errno value. */
static int attempt(char *first, const char *second)
{
	char *argv[] = {first, NULL};

	if (is("read"))
		return close_opened(open(first, O_RDONLY | O_CLOEXEC));
	if (is("write"))
		return close_opened(open(first, O_WRONLY | O_APPEND | O_CLOEXEC));
	if (is("create"))
		return close_opened(open(first, O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
	if (is("openat2"))
		return close_opened(syscall(SYS_openat2, AT_FDCWD, first, &(struct open_how){0},
			sizeof(struct open_how)));
	if (is("rename"))
		return error_of(rename(first, second));
	if (is("link"))
		return error_of(link(first, second));
	if (is("symlink"))
		return error_of(symlink(first, second));
	if (is("unlink"))
		return error_of(unlink(first));
	if (is("chmod"))
		return error_of(chmod(first, 0600));
	if (is("connect"))
		return reach(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0), first, true);
	if (is("send"))
		return reach(socket(AF_UNIX, SOCK_DGRAM, 0), first, false);
	if (is("send_cloexec"))
		return reach(socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0), first, false);
	if (is("send_from_pair"))
		return reach(half_of_pair(), first, false);
	if (is("bind"))
		return bind_half_of_pair(first);
	if (is("O_ASYNC"))
		return error_of(fcntl(STDIN_FILENO, F_SETFL, O_ASYNC));
	if (is("fork"))
		return fork_child();
	if (is("spawn"))
		return spawn(argv);
	if (is("exec")) /* of an empty file, so that the daemon survives if the call is allowed */
		return execve(first, argv, argv + 1) < 0 && errno != ENOEXEC ? errno : 0;
	if (is("io_uring"))
		return close_opened(syscall(SYS_io_uring_setup, 1, &(struct io_uring_params){0}));
	return attempt_on_process((pid_t)strtol(first, NULL, 10), second);
}

int accept4(int fd, __SOCKADDR_ARG addr, socklen_t *addr_len, int flags)
{
	unsigned char expected = REQUESTED;
	char thread[16] = "";

	if (mailbox->state == REQUESTED && prctl(PR_GET_NAME, thread) == 0 &&
		strncmp(thread, "worker ", 7) == 0 &&
		atomic_compare_exchange_strong(&mailbox->state, &expected, RUNNING)) {
		mailbox->error = (unsigned char)attempt(mailbox->first, mailbox->second);
		mailbox->state = IDLE;
	}
	return next_accept4(fd, addr, addr_len, flags);
}
