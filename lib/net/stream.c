#define _GNU_SOURCE

#include "net/stream.h"

#include "net/unix_addr.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <unistd.h>

int stream_accept(int listener, struct addr *ret_peer)
{
	struct sockaddr_storage sa;
	socklen_t len = sizeof(sa);
	int fd = accept4(listener, (struct sockaddr *)&sa, &len, SOCK_NONBLOCK | SOCK_CLOEXEC);

	if (fd < 0)
		return -errno;
	*ret_peer = addr_from_sockaddr((struct sockaddr *)&sa);
	return fd;
}

bool stream_can_accept(int listener)
{
	struct pollfd p = {.fd = listener, .events = POLLIN};

	return poll(&p, 1, 0) > 0 && (p.revents & POLLIN);
}

/*
 * Delays the handshake's final ACK until the first data is sent, which is the effect of
 * TCP_DEFER_ACCEPT on a client socket. The option survives a reconnect.
 */
static void acknowledge_with_first_bytes(int fd)
{
	int seconds = 1;

	setsockopt(fd, IPPROTO_TCP, TCP_DEFER_ACCEPT, &seconds, sizeof(seconds));
}

const struct stream_keepalive stream_keepalive_default = {60000, 30000, 9};

void stream_set_keepalive(int fd, const struct stream_keepalive *k)
{
	int idle, interval;

	k = k ? k : &stream_keepalive_default;
	idle = (int)((k->idle_ms + 999) / 1000);
	interval = (int)((k->interval_ms + 999) / 1000);
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle, sizeof(idle));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval, sizeof(interval));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &k->count, sizeof(k->count));
	setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &(int){idle > 0}, sizeof(int));
}

int stream_socket(const struct addr *to)
{
	int fd;

	if (to->family == AF_UNIX)
		return unix_addr_connect(unix_addr_path(to));
	fd = socket(to->family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	return fd < 0 ? -errno : fd;
}

int stream_open(const struct addr *to, unsigned fd_end)
{
	int fd = stream_socket(to);

	if (fd < 0)
		return fd;
	if ((unsigned)fd >= fd_end) {
		close(fd);
		return -EMFILE;
	}
	if (to->family != AF_UNIX) {
		acknowledge_with_first_bytes(fd);
		stream_set_keepalive(fd, NULL);
	}
	return fd;
}

int stream_begin(int fd, const struct source_list *from, uint32_t *turn, const struct addr *to)
{
	int err = to->family == AF_UNIX ? 0 : source_connect(fd, from, turn, to);

	if (err == 0)
		return fd;
	close(fd);
	return err;
}

int stream_connect(const struct addr *to, unsigned fd_end)
{
	int fd = stream_open(to, fd_end);

	return fd < 0 ? fd : stream_begin(fd, &(struct source_list){0}, NULL, to);
}

/* Without quick ACKs, a server that uses Nagle's algorithm would stall 40 ms between two writes. */
void stream_quickack(int fd)
{
	int on = 1;

	setsockopt(fd, IPPROTO_TCP, TCP_QUICKACK, &on, sizeof(on));
}

void stream_limit_unsent(int fd, unsigned bytes)
{
	setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &bytes, sizeof(bytes));
}

bool stream_is_spare(int fd)
{
	int unacknowledged;

	return ioctl(fd, SIOCOUTQ, &unacknowledged) == 0 && unacknowledged == 0;
}

unsigned stream_unacked(int fd)
{
	int n = 0;

	return ioctl(fd, SIOCOUTQ, &n) == 0 && n > 0 ? (unsigned)n : 0;
}

bool stream_disconnect(int fd)
{
	const struct sockaddr nobody = {.sa_family = AF_UNSPEC};

	return connect(fd, &nobody, sizeof(nobody)) == 0;
}

unsigned stream_next_number(int fd)
{
	int copy = fcntl(fd, F_DUPFD_CLOEXEC, 0);

	if (copy < 0)
		return UINT_MAX;
	close(copy);
	return (unsigned)copy;
}

ssize_t stream_recv(int fd, void *buf, size_t n)
{
	ssize_t got = recv(fd, buf, n, 0);

	return got < 0 ? -errno : got;
}

ssize_t stream_send(int fd, const void *buf, size_t n)
{
	ssize_t sent = send(fd, buf, n, MSG_NOSIGNAL);

	return sent < 0 ? -errno : sent;
}

ssize_t stream_send_first(int fd, const void *buf, size_t n)
{
	ssize_t sent = send(fd, buf, n, MSG_NOSIGNAL | MSG_MORE);

	return sent < 0 ? -errno : sent;
}

bool stream_is_over(int fd)
{
	char byte;
	ssize_t n = recv(fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT);

	return n == 0 || (n < 0 && errno != EAGAIN);
}

bool stream_is_silent(int fd)
{
	char byte;

	return recv(fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) < 0 && errno == EAGAIN;
}

bool stream_has_unread(int fd)
{
	int n = 0;

	return ioctl(fd, FIONREAD, &n) == 0 && n > 0;
}

int stream_local(int fd, struct addr *ret)
{
	struct sockaddr_storage sa;
	socklen_t len = sizeof(sa);

	if (getsockname(fd, (struct sockaddr *)&sa, &len) < 0)
		return -errno;
	*ret = addr_from_sockaddr((struct sockaddr *)&sa);
	return 0;
}

int stream_peer(int fd, struct addr *ret)
{
	struct sockaddr_storage sa;
	socklen_t len = sizeof(sa);

	if (getpeername(fd, (struct sockaddr *)&sa, &len) < 0)
		return -errno;
	*ret = addr_from_sockaddr((struct sockaddr *)&sa);
	return 0;
}

void stream_set_nodelay(int fd)
{
	int on = 1;

	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
}

void stream_set_transparent(int fd)
{
	const int on = 1;

	setsockopt(fd, IPPROTO_IP, IP_TRANSPARENT, &on, sizeof(on));
}

void stream_end(int fd)
{
	shutdown(fd, SHUT_WR); /* fails after a reset, which the next read reports */
}

void stream_close(int fd)
{
	close(fd);
}

void stream_reset(int fd)
{
	const struct linger now = {.l_onoff = 1};

	setsockopt(fd, SOL_SOCKET, SO_LINGER, &now, sizeof(now));
	close(fd);
}
