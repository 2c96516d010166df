#include "sandbox/relay.h"

#include "base/mono.h"
#include "base/thread_setup.h"
#include "net/fdpass.h"
#include "sandbox/filter.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

static int ends[2], target;
static bool is_running;
static unsigned n_unconfirmed;

/* Confirms its start and each message with one byte. syscall() hides the descriptors from TSan, which
 * assumes a single table. */
static void *run(void *arg)
{
	unsigned char error =
		thread_unshare_descriptors(ends[1], target) ? filter_install_for_relay() : errno;
	char message[2048];
	long n;

	(void)arg;
	while (syscall(SYS_write, ends[1], &error, 1) == 1 && !error &&
		(n = syscall(SYS_read, ends[1], message, sizeof(message))) > 0)
		syscall(SYS_write, target, message, n);
	return NULL;
}

int relay_start(int socket)
{
	int error = -fdpass_pair(ends);
	unsigned char result = ECOMM;
	pthread_t thread;

	if (error) {
		close(socket);
		return error;
	}
	target = socket;
	error = thread_start_named(&thread, "notify", run, NULL);
	if (!error) {
		recv(ends[0], &result, 1, 0);
		error = result;
		if (error)
			pthread_join(thread, NULL);
	}
	close(socket);
	close(ends[1]);
	if (error)
		close(ends[0]);
	is_running = !error;
	return error;
}

bool relay_send(const char *message, unsigned wait_ms)
{
	struct mono end = mono_add_ms(mono_now(), wait_ms);
	char byte;

	if (!is_running)
		return false;
	n_unconfirmed += send(ends[0], message, strlen(message), MSG_DONTWAIT | MSG_NOSIGNAL) > 0;
	while (n_unconfirmed > 0) {
		struct mono now = mono_now();

		if (recv(ends[0], &byte, 1, MSG_DONTWAIT) == 1)
			n_unconfirmed--;
		else if (mono_reached(now, end))
			break;
		else
			poll(&(struct pollfd){ends[0], POLLIN, 0}, 1,
				(int)(mono_diff_us(now, end) / 1000) + 1);
	}
	return true;
}
