#include "config-build.h"

#include "sandbox/syslog_relay.h"

#include "base/thread_setup.h"
#include "sandbox/call.h"
#include "sandbox/filter.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/sockios.h>
#include <poll.h>
#include <stdatomic.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { FLUSH_MS = 1000, POLL_MS = 2 };

static int queue[2] = {-1, -1}, target = -1, call = -1;
static int start_error;
static bool is_required, is_used;
/* Without close_range(), the thread cannot hide the socket from the others, so the keeper sends the lines. */
static atomic_bool owns_socket;
static struct {
	_Atomic uint64_t lines;
	atomic_int error;
	atomic_bool is_failing;
} losses[2];

/* --- the thread; syscall() hides its descriptors from TSan, which assumes a single table --- */

static int confine(void)
{
	unsigned last = (unsigned)MAX(queue[1], MAX(target, call));

	owns_socket = syscall(CALL_CLOSE_RANGE, last + 1, ~0U, 2 /* CLOSE_RANGE_UNSHARE */) == 0;
	for (int fd = STDERR_FILENO + 1; owns_socket && fd < (int)last; fd++)
		if (fd != queue[1] && fd != target && fd != call)
			syscall(SYS_close, fd);
	return filter_install_for_relay();
}

/* Has the keeper connect the socket, and send the bytes if there are several. Returns 0 or an errno. */
static int ask_keeper(const char *bytes, size_t n)
{
	int result = -ECOMM;

	if (syscall(SYS_write, call, bytes, n) > 0)
		syscall(SYS_read, call, &result, sizeof(result));
	return -result;
}

static int reconnect(void)
{
	return ask_keeper("", 1);
}

static int write_datagram(const char *bytes, size_t n)
{
	return syscall(SYS_write, target, bytes, n) < 0 ? errno : 0;
}

static void deliver(const struct syslog_header *h, const char *bytes, size_t n)
{
	int error = owns_socket ? write_datagram(bytes, n) : ask_keeper(bytes, n);
	bool log = h->is_access;

	if (error && owns_socket && (error = reconnect()) == 0)
		error = write_datagram(bytes, n);
	if (error)
		losses[log].error = error;
	losses[log].is_failing = error != 0;
	losses[log].lines += error ? h->weight : 0;
}

/* A message of one byte makes the first connection, which a dead keeper could no longer do. */
static void *run(void *arg)
{
	static struct {
		struct syslog_header header;
		char bytes[SYSLOG_DATAGRAM_MAX];
	} m;
	unsigned char error = (unsigned char)confine();
	bool has_asked = false;
	long n;

	syscall(SYS_write, queue[1], &error, 1);
	while (!error && (n = syscall(SYS_read, queue[1], &m, sizeof(m))) > 0) {
		if (!has_asked)
			reconnect();
		has_asked = true;
		if ((size_t)n > sizeof(m.header))
			deliver(&m.header, m.bytes, (size_t)n - sizeof(m.header));
	}
	return arg;
}

/* --- the control thread --- */

static int start(void)
{
	struct keeper_request q = {.kind = KEEPER_SYSLOG, .n_fds = 1};
	int error = -fdpass_pair(queue);
	unsigned char result = ECOMM;
	struct keeper_reply reply;
	pthread_t thread;

	if (error)
		return error;
	q.fds[0] = target = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (target < 0)
		return errno;
	call = keeper_send(&q);
	if (call < 0)
		return -call;
	keeper_receive(call, &reply, KEEPER_NO_TIMEOUT);
	if (reply.result < 0)
		return -reply.result;
	error = thread_start_named(&thread, "syslog", run, NULL);
	if (error)
		return error;
	recv(queue[0], &result, 1, 0);
	if (result)
		pthread_join(thread, NULL);
	return result;
}

static void close_if_open(int fd)
{
	if (fd >= 0)
		close(fd);
}

void syslog_relay_require(void)
{
	is_required = true;
}

int syslog_relay_start(void)
{
	start_error = start();
	close_if_open(target);
	if (start_error || owns_socket) {
		close_if_open(call);
		close_if_open(queue[1]);
	}
	if (start_error)
		close_if_open(queue[0]);
	return is_required ? start_error : 0;
}

static bool send_mark(void)
{
	return send(queue[0], "", 1, MSG_DONTWAIT | MSG_NOSIGNAL) == 1;
}

int syslog_relay_open(void)
{
	if (start_error) {
		errno = start_error;
		return -1;
	}
	is_used = true;
	send_mark();
	return fcntl(queue[0], F_DUPFD_CLOEXEC, 0);
}

struct syslog_losses syslog_relay_collect(bool is_access)
{
	struct syslog_losses l = {.lines = atomic_exchange(&losses[is_access].lines, 0)};

	l.is_failing = losses[is_access].is_failing;
	l.error = losses[is_access].error;
	return l;
}

/* The thread reads the mark only after it has sent the last line. */
void syslog_relay_flush(void)
{
	bool is_marked = false;
	int unread;

	for (int ms = 0; is_used && ms < FLUSH_MS; ms += POLL_MS) {
		is_marked = is_marked || send_mark();
		if (is_marked && ioctl(queue[0], SIOCOUTQ, &unread) == 0 && unread == 0)
			return;
		poll(NULL, 0, POLL_MS);
	}
}
