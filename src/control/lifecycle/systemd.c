#include "control/lifecycle/systemd.h"

#include "base/mono.h"
#include "sandbox/relay.h"

#include <inttypes.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

enum { PATIENCE_MS = 100 }; /* blocking delays heartbeats */

/* Returns false if no notification socket is set. A leading '@' means an abstract socket. */
static bool read_address(struct sockaddr_un *ret, socklen_t *ret_len)
{
	const char *name = getenv("NOTIFY_SOCKET");
	size_t n = name ? strlen(name) : 0;

	if (n < 2 || n >= sizeof(ret->sun_path) || (name[0] != '/' && name[0] != '@'))
		return false;
	*ret = (struct sockaddr_un){.sun_family = AF_UNIX};
	memcpy(ret->sun_path, name, n);
	if (name[0] == '@')
		ret->sun_path[0] = '\0';
	*ret_len = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + n);
	return true;
}

int notify_connect(void)
{
	static const struct timeval patience = {0, PATIENCE_MS * 1000};
	struct sockaddr_un to;
	socklen_t len;
	int fd = read_address(&to, &len) ? socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0) : -1;

	if (fd < 0)
		return -1;
	setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof(patience));
	if (connect(fd, (struct sockaddr *)&to, len) == 0)
		return fd;
	close(fd);
	return -1;
}

/* Waits briefly for a busy service manager, but never blocks on a stuck one. */
static void send_state(const char *state, int flags)
{
	int fd;

	if (relay_send(state, flags & MSG_DONTWAIT ? 0 : PATIENCE_MS))
		return;
	fd = notify_connect();
	if (fd < 0)
		return;
	send(fd, state, strlen(state), MSG_NOSIGNAL | flags);
	close(fd);
}

/* Once the process stops or has a successor, READY=1 and RELOADING=1 would misreport the service. */
static bool retired;

void notify_ready(void)
{
	if (!retired)
		send_state("READY=1", 0);
}

void notify_reloading(void)
{
	char state[64];

	if (retired)
		return;
	snprintf(state, sizeof(state), "RELOADING=1\nMONOTONIC_USEC=%llu",
		(unsigned long long)mono_now().us);
	send_state(state, 0);
}

void notify_status(const char *line)
{
	char state[1200];

	snprintf(state, sizeof(state), "STATUS=%.*s", (int)strcspn(line, "\n"), line);
	send_state(state, 0);
}

void notify_successor(int pid)
{
	char state[32];

	retired = true;
	snprintf(state, sizeof(state), "MAINPID=%d", pid);
	send_state(state, 0);
}

void notify_stopping(void)
{
	retired = true;
	send_state("STOPPING=1", 0);
}

void notify_extend_timeout(uint64_t ms)
{
	char state[64];

	snprintf(state, sizeof(state), "EXTEND_TIMEOUT_USEC=%" PRIu64, ms * 1000);
	send_state(state, 0);
}

void notify_failure(void)
{
	send_state("WATCHDOG=trigger", 0);
}

void notify_relay(const char *state)
{
	send_state(state, 0);
}

void notify_watchdog(void)
{
	send_state("WATCHDOG=1", MSG_DONTWAIT); /* the next one comes in a second */
}
