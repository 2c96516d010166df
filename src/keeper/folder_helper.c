#include "config-build.h"

#include "keeper/folder_helper.h"

#include "base/mono.h"
#include "base/spawn.h"
#include "base/thread_start.h"
#include "net/fdpass.h"
#include "paths/folder.h"
#include "sandbox/sanitizer.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/sockios.h>
#include <poll.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
	HANG_MS = 4000,	 /* less than the interval of health checks */
	KILL_MS = 10000, /* a kill aborts downloads, so storage that is only slow gets more time */
	POLL_MS = 100,
};

struct folder_helper {
	int socket;
	atomic_int n_users; /* the folder, and the thread that waits for the process */
	atomic_int state;
	_Atomic uint64_t unread_since_us; /* when the oldest message in the queue was sent */
};

static void put(struct folder_helper *h)
{
	if (--h->n_users > 0)
		return;
	close(h->socket);
	free(h);
}

/* --- the queue of messages --- */

static bool has_unread(const struct folder_helper *h)
{
	int n_bytes = 0;

	return ioctl(h->socket, SIOCOUTQ, &n_bytes) == 0 && n_bytes > 0;
}

static bool is_older(const struct folder_helper *h, unsigned ms)
{
	return mono_reached(mono_now(), mono_add_ms((struct mono){h->unread_since_us}, ms));
}

/* The helper empties the queue whenever it reads. `fd` may be -1. Returns 0 or a negative errno. */
static int send_message(struct folder_helper *h, int fd)
{
	int error;

	if (!has_unread(h))
		h->unread_since_us = mono_now().us;
	error = fdpass_send(h->socket, "", 1, &fd, fd >= 0);
	return error == -ECONNRESET ? -EPIPE : error;
}

/* --- the process --- */

struct launch {
	const struct folder_helper_setup *setup;
	struct folder_helper *helper;
	int peer, error;
	sem_t done;
};

/* Killing a dismissed helper that hangs closes its connections, so the proxy repeats their requests. */
static enum folder_helper_state await_end(const struct folder_helper *h, pid_t pid)
{
	int status = 0;

	while (!folder_helper_await_exit(h, -1))
		continue;
	while (has_unread(h) && !is_older(h, KILL_MS))
		poll(NULL, 0, POLL_MS);
	if (has_unread(h))
		kill(pid, SIGKILL);
	waitpid(pid, &status, 0);
	return status == 0 || (WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL)
		       ? FOLDER_HELPER_ENDED
		       : FOLDER_HELPER_FAILED;
}

/* The kernel kills a helper when the thread that started it ends, so that thread stays until the exit. */
static void *run(void *arg)
{
	struct launch *l = arg;
	const struct folder_helper_setup s = *l->setup;
	const char *argv[] = {s.program, s.path, s.has_landlock ? "landlock" : "no-landlock", NULL};
	struct folder_helper *h = l->helper;
	pid_t pid;
	int error = spawn_program((char *const *)(uintptr_t)argv, (char *const[]){NULL},
		(int[]){l->peer, s.root, SANITIZER_REPORTS_TO}, &pid);

	l->error = error == ENOENT || error == EACCES ? PATHS_HELPER_MISSING : error;
	sem_post(&l->done);
	if (error)
		return NULL;
	h->state = await_end(h, pid);
	put(h);
	s.on_exit();
	return NULL;
}

/* Returns 0 or an errno. */
static int launch(struct launch *l)
{
	pthread_t thread;
	int error;

	sem_init(&l->done, 0, 0);
	error = thread_start(&thread, run, l);
	if (!error) {
		pthread_detach(thread);
		while (sem_wait(&l->done) < 0)
			continue;
		error = l->error;
	}
	sem_destroy(&l->done);
	return error;
}

int folder_helper_start(const struct folder_helper_setup *setup, struct folder_helper **ret)
{
	struct folder_helper *h = malloc(sizeof(*h));
	int ends[2], error = h ? fdpass_pair(ends) : -ENOMEM;

	if (!error) {
		*h = (struct folder_helper){.socket = ends[0], .n_users = 2};
		fcntl(h->socket, F_SETFL, O_NONBLOCK);
		error = -launch(&(struct launch){.setup = setup, .helper = h, .peer = ends[1]});
		close(ends[1]);
		if (error)
			close(ends[0]);
	}
	if (error)
		free(h);
	else
		*ret = h;
	return error;
}

int folder_helper_connect(struct folder_helper *h)
{
	int ends[2], error;

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends) < 0)
		return -errno;
	error = send_message(h, ends[1]);
	close(ends[1]);
	if (error)
		close(ends[0]);
	return error ? error : ends[0];
}

void folder_helper_await_room(const struct folder_helper *h, int ms)
{
	poll(&(struct pollfd){h->socket, POLLOUT, 0}, 1, ms);
}

/* A dismissal has the same effect on the socket. */
bool folder_helper_await_exit(const struct folder_helper *h, int ms)
{
	return poll(&(struct pollfd){.fd = h->socket}, 1, ms) > 0;
}

bool folder_helper_hangs(struct folder_helper *h)
{
	if (has_unread(h))
		return is_older(h, HANG_MS);
	send_message(h, -1);
	return false;
}

enum folder_helper_state folder_helper_state(const struct folder_helper *h)
{
	return h->state;
}

void folder_helper_dismiss(struct folder_helper *h)
{
	if (!h)
		return;
	send_message(h, -1);
	shutdown(h->socket, SHUT_RDWR);
	put(h);
}
