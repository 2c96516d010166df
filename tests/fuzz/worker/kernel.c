#include "config-build.h"

#include "kernel.h"

#include "base/bug.h"
#include "machine.h"

#include <errno.h>
#include <linux/sockios.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <poll.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/socket.h>

enum { FD_FIRST = 256, FILES_MAX = 256 }; /* lower descriptors are real */

struct file {
	enum file_kind { FILE_CLOSED, FILE_SOCKET, FILE_LISTENER, FILE_PIPE, FILE_EVENT } kind;
	struct tcp *tcp;       /* NULL: not connected */
	struct evbuffer *pipe; /* owned by the end that reads */
	bool owns_pipe;
	uint16_t port;
	bool is_signaled;
	struct epoll_event watch; /* no events: not registered */
	uint64_t woken;		  /* the position in epoll's ready list; 0: not in it */
};

static struct {
	struct file files[FILES_MAX];
	int n_files; /* the rest have never been open */
	struct tcp tcps[KERNEL_TCP_MAX];
	size_t n_tcps;
	uint64_t wakes, sleep_ms;
	void (*on_connect)(struct tcp *t);
} k;

static int fail(int error)
{
	errno = error;
	return -1;
}

/* --- descriptors --- */

/* Aborts if the worker uses a descriptor that it has closed. */
static struct file *file_of(int fd)
{
	BUG_ON(fd < FD_FIRST || fd >= FD_FIRST + FILES_MAX);
	BUG_ON(k.files[fd - FD_FIRST].kind == FILE_CLOSED);
	return &k.files[fd - FD_FIRST];
}

static int lowest_free(void)
{
	int i = 0;

	while (i < k.n_files && k.files[i].kind != FILE_CLOSED)
		i++;
	BUG_ON(i == FILES_MAX);
	return i;
}

static int open_file(struct file f)
{
	int i = lowest_free();

	k.files[i] = f;
	k.n_files = MAX(k.n_files, i + 1);
	return FD_FIRST + i;
}

static void wake(int fd, uint32_t events)
{
	struct file *f = fd ? file_of(fd) : NULL;

	k.sleep_ms = 0;
	if (f && !f->woken && f->watch.events & events)
		f->woken = ++k.wakes;
}

static struct tcp *first_waiting(int listener)
{
	for (size_t i = 0; i < k.n_tcps; i++)
		if (k.tcps[i].listener == listener)
			return &k.tcps[i];
	return NULL;
}

static void detach(struct tcp *t)
{
	t->fd = t->listener = 0;
	t->worker_has_ended = true;
	k.sleep_ms = 0;
}

WRAP(int, close, int fd)
{
	struct file *f;

	if (fd < FD_FIRST)
		return __real_close(fd);
	f = file_of(fd);
	if (f->tcp)
		detach(f->tcp);
	for (struct tcp *t; (t = first_waiting(fd));)
		detach(t);
	if (f->owns_pipe)
		evbuffer_free(f->pipe);
	*f = (struct file){0};
	return 0;
}

WRAP(unsigned, stream_next_number, int fd)
{
	file_of(fd);
	return (unsigned)(FD_FIRST + lowest_free());
}

void kernel_start(void (*on_connect)(struct tcp *t))
{
	memset(&k, 0, sizeof(k));
	k.on_connect = on_connect;
}

void kernel_stop(void)
{
	for (size_t i = 0; i < k.n_tcps; i++) {
		evbuffer_free(k.tcps[i].to_worker);
		evbuffer_free(k.tcps[i].from_worker);
	}
}

unsigned kernel_descriptors(void)
{
	unsigned n = 0;

	for (int i = 0; i < k.n_files; i++)
		n += k.files[i].kind != FILE_CLOSED;
	return n;
}

unsigned kernel_connections(void)
{
	unsigned n = 0;

	for (size_t i = 0; i < k.n_tcps; i++)
		n += k.tcps[i].fd && !(k.tcps[i].peer_has_ended && k.tcps[i].worker_has_ended);
	return n;
}

/* --- the other end --- */

static struct tcp *new_tcp(struct addr remote, struct addr local)
{
	if (k.n_tcps == KERNEL_TCP_MAX)
		return NULL;
	k.sleep_ms = 0;
	k.tcps[k.n_tcps] = (struct tcp){local, remote, evbuffer_new(), evbuffer_new(),
		.window = KERNEL_WINDOW, .state = TCP_OPEN, .sent_at_us = machine.now_us};
	return &k.tcps[k.n_tcps++];
}

int kernel_listen(uint16_t port)
{
	for (int i = 0; i < k.n_files; i++)
		if (k.files[i].port == port)
			k.files[i].port = 0;
	return open_file((struct file){FILE_LISTENER, .port = port});
}

struct tcp *kernel_dial(struct addr from, struct addr to)
{
	for (int i = 0; i < k.n_files; i++) {
		struct tcp *t = k.files[i].port == to.port ? new_tcp(from, to) : NULL;

		if (t) {
			t->listener = FD_FIRST + i;
			wake(t->listener, EPOLLIN);
			return t;
		}
	}
	return NULL;
}

struct tcp *kernel_accepted(struct addr from, struct addr to)
{
	struct tcp *t = new_tcp(from, to);

	if (t)
		t->fd = open_file((struct file){FILE_SOCKET, .tcp = t});
	return t;
}

void tcp_establish(struct tcp *t)
{
	t->state = TCP_OPEN;
	wake(t->fd, EPOLLOUT);
}

void tcp_write(struct tcp *t, struct evbuffer *from, size_t max)
{
	if (t->state == TCP_OPEN && !t->peer_has_ended &&
		evbuffer_remove_buffer(from, t->to_worker, max) > 0)
		wake(t->fd, EPOLLIN);
}

void tcp_read(struct tcp *t, struct evbuffer *to)
{
	if (evbuffer_get_length(t->from_worker) > 0)
		t->sent_at_us = machine.now_us;
	evbuffer_add_buffer(to, t->from_worker);
	if (t->wants_room)
		wake(t->fd, EPOLLOUT);
	t->wants_room = false;
}

void tcp_end(struct tcp *t)
{
	if (t->state != TCP_OPEN || t->peer_has_ended)
		return;
	t->peer_has_ended = true;
	wake(t->fd, UINT32_MAX);
}

void tcp_reset(struct tcp *t)
{
	if (t->state == TCP_FAILED)
		return;
	t->error = t->state == TCP_CONNECTING ? ECONNREFUSED : ECONNRESET;
	t->state = TCP_FAILED;
	wake(t->fd, UINT32_MAX);
}

/* --- connecting --- */

static int put_address(const struct addr *a, struct sockaddr *ret, socklen_t *size)
{
	struct sockaddr_storage sa;
	socklen_t n = addr_to_sockaddr(a, &sa);

	memcpy(ret, &sa, MIN(n, *size));
	*size = n;
	return 0;
}

WRAP(int, socket, int family, int type, int protocol)
{
	(void)protocol;
	if (family != AF_INET || (type & ~(SOCK_NONBLOCK | SOCK_CLOEXEC)) != SOCK_STREAM)
		return fail(EAFNOSUPPORT);
	return machine_is_short() ? fail(EMFILE) : open_file((struct file){.kind = FILE_SOCKET});
}

WRAP(int, connect, int fd, const struct sockaddr *to, socklen_t size)
{
	const struct addr from = {.family = AF_INET, .ip = {127, 0, 0, 1}, .port = 50000};
	struct file *f = file_of(fd);

	(void)size;
	machine_note_call();
	if (to->sa_family == AF_UNSPEC) {
		if (f->tcp)
			detach(f->tcp);
		f->tcp = NULL;
		return 0;
	}
	if (f->tcp)
		return fail(EISCONN);
	f->tcp = new_tcp(addr_from_sockaddr(to), from);
	if (!f->tcp)
		return fail(EADDRNOTAVAIL);
	f->tcp->fd = fd;
	f->tcp->state = TCP_CONNECTING;
	k.on_connect(f->tcp);
	return fail(EINPROGRESS);
}

WRAP(int, accept4, int fd, struct sockaddr *ret, socklen_t *size, int flags)
{
	struct tcp *t;

	(void)flags;
	machine_note_call();
	BUG_ON(file_of(fd)->kind != FILE_LISTENER);
	t = first_waiting(fd);
	if (!t || machine_is_short())
		return fail(t ? EMFILE : EAGAIN);
	put_address(&t->remote, ret, size);
	t->listener = 0;
	t->fd = open_file((struct file){FILE_SOCKET, .tcp = t});
	return t->fd;
}

WRAP(int, getsockname, int fd, struct sockaddr *ret, socklen_t *size)
{
	const struct tcp *t = fd < 0 ? NULL : file_of(fd)->tcp;

	return t ? put_address(&t->local, ret, size) : fail(EBADF);
}

WRAP(int, getpeername, int fd, struct sockaddr *ret, socklen_t *size)
{
	const struct tcp *t = fd < 0 ? NULL : file_of(fd)->tcp;

	return t && t->state == TCP_OPEN ? put_address(&t->remote, ret, size) : fail(ENOTCONN);
}

/* --- data --- */

static int take_error(struct tcp *t)
{
	int error = t->error;

	t->error = 0;
	return error;
}

/* Returns what recv() would. */
static ssize_t begin_read(struct tcp *t, size_t max)
{
	machine_note_call();
	if (!t)
		return fail(ENOTCONN);
	if (evbuffer_get_length(t->to_worker) > 0)
		return (ssize_t)MIN(max, evbuffer_get_length(t->to_worker));
	if (t->peer_has_ended)
		return 0;
	if (t->error)
		return fail(take_error(t));
	return t->state == TCP_FAILED ? 0 : fail(EAGAIN);
}

static size_t room_of(const struct tcp *t)
{
	size_t held = evbuffer_get_length(t->from_worker);

	return t->state == TCP_OPEN && held < t->window ? t->window - held : 0;
}

/* Returns what send() would. */
static ssize_t begin_write(struct tcp *t, size_t n)
{
	machine_note_call();
	if (t && t->error)
		return fail(take_error(t));
	if (!t || t->state == TCP_FAILED || t->worker_has_ended)
		return fail(EPIPE);
	t->wants_room |= n > room_of(t);
	if (t->state == TCP_CONNECTING || (n > 0 && room_of(t) == 0))
		return fail(EAGAIN);
	k.sleep_ms = 0;
	return (ssize_t)MIN(n, room_of(t));
}

WRAP(ssize_t, recv, int fd, void *bytes, size_t max, int flags)
{
	struct tcp *t = file_of(fd)->tcp;
	ssize_t n = begin_read(t, max);

	if (n > 0)
		memcpy(bytes, evbuffer_pullup(t->to_worker, n), (size_t)n);
	if (n > 0 && !(flags & MSG_PEEK))
		evbuffer_drain(t->to_worker, (size_t)n);
	return n;
}

WRAP(ssize_t, send, int fd, const void *bytes, size_t size, int flags)
{
	struct tcp *t = file_of(fd)->tcp;
	ssize_t n = begin_write(t, size);

	(void)flags;
	if (n > 0)
		evbuffer_add(t->from_worker, bytes, (size_t)n);
	return n;
}

WRAP(int, shutdown, int fd, int how)
{
	struct tcp *t = file_of(fd)->tcp;

	BUG_ON(how != SHUT_WR);
	if (!t || t->state == TCP_FAILED)
		return fail(ENOTCONN);
	t->worker_has_ended = true;
	wake(fd, UINT32_MAX);
	return 0;
}

WRAP(int, pipe2, int fds[2], int flags)
{
	(void)flags;
	if (machine_is_short())
		return fail(EMFILE);
	fds[0] = open_file((struct file){FILE_PIPE, .pipe = evbuffer_new(), .owns_pipe = true});
	fds[1] = open_file((struct file){FILE_PIPE, .pipe = file_of(fds[0])->pipe});
	return 0;
}

WRAP(ssize_t, splice, int in, void *in_at, int out, void *out_at, size_t max, unsigned flags)
{
	struct file *from = file_of(in), *to = file_of(out);
	ssize_t n = to->pipe ? begin_read(from->tcp, max) : begin_write(to->tcp, max);

	(void)flags;
	BUG_ON(in_at || out_at);
	if (n <= 0)
		return n;
	return to->pipe ? evbuffer_remove_buffer(from->tcp->to_worker, to->pipe, (size_t)n)
			: evbuffer_remove_buffer(from->pipe, to->tcp->from_worker, (size_t)n);
}

/* --- options --- */

WRAP(int, setsockopt, int fd, int level, int name, const void *value, socklen_t size)
{
	(void)level, (void)name, (void)value, (void)size;
	return fd >= 0 && file_of(fd)->kind == FILE_SOCKET ? 0 : fail(EBADF);
}

WRAP(int, getsockopt, int fd, int level, int name, void *ret, socklen_t *size)
{
	struct tcp *t = fd < 0 ? NULL : file_of(fd)->tcp;
	struct tcp_info info = {.tcpi_rtt = 100, .tcpi_min_rtt = 100};

	if (t && level == SOL_SOCKET && name == SO_ERROR) {
		*(int *)ret = take_error(t);
		return 0;
	}
	if (!t || level != IPPROTO_TCP || name != TCP_INFO)
		return fail(ENOPROTOOPT);
	info.tcpi_last_data_sent = (uint32_t)((machine.now_us - t->sent_at_us) / 1000);
	memcpy(ret, &info, MIN(*size, sizeof(info)));
	return 0;
}

WRAP(int, ioctl, int fd, unsigned long request, int *ret)
{
	const struct tcp *t;

	if (fd < FD_FIRST)
		return __real_ioctl(fd, request, ret);
	t = file_of(fd)->tcp;
	*ret = t ? (int)evbuffer_get_length(request == SIOCOUTQ ? t->from_worker : t->to_worker)
		 : 0;
	return 0;
}

/* --- events --- */

WRAP(int, eventfd, unsigned count, int flags)
{
	(void)flags;
	return open_file((struct file){FILE_EVENT, .is_signaled = count > 0});
}

WRAP(int, eventfd_write, int fd, uint64_t count)
{
	file_of(fd)->is_signaled |= count > 0;
	wake(fd, EPOLLIN);
	return 0;
}

WRAP(int, eventfd_read, int fd, uint64_t *ret)
{
	*ret = file_of(fd)->is_signaled;
	file_of(fd)->is_signaled = false;
	return *ret ? 0 : fail(EAGAIN);
}

/* Follows Linux's tcp_poll(). */
static uint32_t readiness(int fd)
{
	const struct file *f = file_of(fd);
	struct tcp *t = f->tcp;
	uint32_t events = 0;

	if (f->kind != FILE_SOCKET)
		return f->is_signaled || first_waiting(fd) ? EPOLLIN : 0;
	if (!t)
		return EPOLLOUT | EPOLLHUP;
	if (t->state == TCP_FAILED || (t->peer_has_ended && t->worker_has_ended))
		return EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLHUP | (t->error ? EPOLLERR : 0);
	if (t->peer_has_ended)
		events |= EPOLLIN | EPOLLRDHUP;
	if (evbuffer_get_length(t->to_worker) > 0)
		events |= EPOLLIN;
	if (room_of(t) > 0 || t->worker_has_ended)
		return events | EPOLLOUT;
	t->wants_room = true;
	return events;
}

WRAP(int, poll, struct pollfd *p, nfds_t n, int timeout_ms)
{
	if (n != 1 || p->fd < FD_FIRST)
		return __real_poll(p, n, timeout_ms);
	p->revents = readiness(p->fd) & EPOLLIN ? POLLIN : 0;
	return p->revents != 0;
}

WRAP(int, epoll_ctl, int epoll, int op, int fd, const struct epoll_event *e)
{
	struct file *f = file_of(fd);

	(void)epoll;
	BUG_ON((op == EPOLL_CTL_ADD) != (f->watch.events == 0));
	if (op == EPOLL_CTL_ADD && machine_is_short())
		return fail(ENOMEM);
	f->watch = op == EPOLL_CTL_DEL ? (struct epoll_event){0} : *e;
	f->woken = 0;
	wake(fd, UINT32_MAX);
	return 0;
}

/* Returns the descriptor that was woken first, but not after `last`, or 0. */
static int first_woken(uint64_t last)
{
	int fd = 0;

	for (int i = 0; i < k.n_files; i++)
		if (k.files[i].woken && k.files[i].woken <= last) {
			last = k.files[i].woken;
			fd = FD_FIRST + i;
		}
	return fd;
}

WRAP(int, epoll_wait, int epoll, struct epoll_event *ret, int max, int timeout_ms)
{
	uint64_t last = k.wakes;
	int n = 0;

	(void)epoll;
	for (int fd; n < max && (fd = first_woken(last));) {
		struct file *f = file_of(fd);
		uint32_t events = readiness(fd) & (f->watch.events | EPOLLERR | EPOLLHUP);

		f->woken = events && !(f->watch.events & EPOLLET) ? ++k.wakes : 0;
		if (events)
			ret[n++] = (struct epoll_event){events, f->watch.data};
	}
	k.sleep_ms = n > 0 ? 0 : timeout_ms < 0 ? UINT64_MAX : (uint64_t)timeout_ms;
	if (k.sleep_ms == 0)
		machine_note_call();
	return n;
}

uint64_t kernel_sleep_ms(void)
{
	return k.sleep_ms;
}
