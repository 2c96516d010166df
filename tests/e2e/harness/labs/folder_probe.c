/* A library that is preloaded into aegislb-files. A request with the header "If-Probe: ACTION ARGUMENT" makes the
 * confined process attempt that action, and respond with the errno or 0. The proxy passes on only a few
 * headers, among them all that start with "If-". See files_lab.py. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

static int n_requests; /* without the header */

static long closed(long fd)
{
	return fd < 0 ? fd : close((int)fd);
}

static long fork_child(void)
{
	long pid = syscall(SYS_clone, SIGCHLD, 0L, 0L, 0L, 0L);

	if (pid == 0)
		syscall(SYS_exit_group, 0);
	return pid;
}

/* Returns a negative number and sets errno on failure. */
static long attempt(const char *action, char *argument)
{
	char *argv[] = {argument, NULL};
	int number = (int)strtol(argument, NULL, 10);

	if (strcmp(action, "read") == 0)
		return closed(open(argument, O_RDONLY));
	if (strcmp(action, "write") == 0)
		return closed(open(argument, O_WRONLY | O_APPEND));
	if (strcmp(action, "truncate") == 0)
		return closed(open(argument, O_RDONLY | O_TRUNC));
	if (strcmp(action, "create") == 0)
		return closed(open(argument, O_RDONLY | O_CREAT, 0600));
	if (strcmp(action, "unlink") == 0)
		return unlink(argument);
	if (strcmp(action, "socket") == 0)
		return closed(socket(number, SOCK_STREAM, 0));
	if (strcmp(action, "kill") == 0)
		return kill(number, SIGWINCH);
	if (strcmp(action, "F_SETOWN") == 0)
		return fcntl(STDIN_FILENO, F_SETOWN, number);
	if (strcmp(action, "fork") == 0)
		return fork_child();
	if (strcmp(action, "exec") == 0)
		return execve(argument, argv, argv + 1);
	if (strcmp(action, "has_served") == 0) {
		errno = ERANGE;
		return n_requests == number ? 0 : -1;
	}
	abort();
}

ssize_t recv(int fd, void *buffer, size_t size, int flags)
{
	ssize_t n = recvfrom(fd, buffer, size - 1, flags, NULL, NULL);
	char action[16], argument[256], response[64];
	const char *header;

	if (n <= 0)
		return n;
	((char *)buffer)[n] = '\0';
	header = strstr(buffer, "If-Probe:");
	n_requests += !header;
	if (!header || sscanf(header, "%*s %15s %255s", action, argument) != 2)
		return n;
	n = snprintf(response, sizeof(response), "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n%03d",
		attempt(action, argument) < 0 ? errno : 0);
	send(fd, response, (size_t)n, 0);
	errno = EAGAIN;
	return -1;
}
