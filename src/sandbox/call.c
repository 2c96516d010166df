#include "sandbox/call.h"

#include "base/mono.h"
#include "sandbox/denials.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

/* Global, because a signal handler needs it. */
static int to_keeper = -1;

void keeper_set_socket(int fd)
{
	to_keeper = fd;
	if (fd < 0)
		return;
	fcntl(fd, F_SETFL, O_NONBLOCK);
	setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &(int){1 << 20}, sizeof(int));
}

int keeper_socket(void)
{
	return to_keeper;
}

int keeper_send_within(const struct keeper_request *q, int timeout_ms)
{
	struct pollfd room = {.fd = to_keeper, .events = POLLOUT};
	char bytes[KEEPER_REQUEST_MAX];
	size_t n = keeper_request_encode(q, bytes);
	int ends[2], error = n > 0 ? fdpass_pair(ends) : -ENAMETOOLONG;

	if (error < 0)
		return error;
	do
		error = fdpass_send(to_keeper, bytes, n,
			(const int[]){ends[1], q->fds[0], q->fds[1]}, 1 + q->n_fds);
	while (error == -EAGAIN && poll(&room, 1, timeout_ms) != 0);
	close(ends[1]);
	if (error == 0)
		return ends[0];
	close(ends[0]);
	return error == -ETOOMANYREFS ? -EMFILE : -ECOMM;
}

int keeper_send(const struct keeper_request *q)
{
	return keeper_send_within(q, 0);
}

bool keeper_receive(int call, struct keeper_reply *ret, int timeout_ms)
{
	struct mono end =
		timeout_ms < 0 ? MONO_NEVER : mono_add_ms(mono_now(), (unsigned)timeout_ms);
	struct fdpass_message *m = &ret->_message;
	int error;

	do
		error = fdpass_receive(call, m, timeout_ms);
	while (error == -EAGAIN && !mono_reached(mono_now(), end));
	/* If the keeper left a command unread, the kernel reports a reset ahead of the last reply. */
	if (error == -EPIPE)
		error = fdpass_receive(call, m, 0);
	ret->result = error == -EMSGSIZE ? -EMFILE : -ECOMM;
	ret->fd = m->n_fds > 0 ? m->fds[0] : -1;
	ret->bytes = span_str("");
	if (error < 0)
		return error != -EAGAIN;
	memcpy(&ret->result, m->bytes, sizeof(int));
	ret->bytes = span_of(m->bytes + sizeof(int), m->n_bytes - sizeof(int));
	if (ret->result == KEEPER_DENIED) {
		denials_add(DENIAL_BY_KEEPER, (const char *)ret->bytes.p);
		ret->result = -EPERM;
	}
	return true;
}

int keeper_ask(const struct keeper_request *q, int timeout_ms)
{
	struct keeper_reply reply;
	int call = keeper_send_within(q, timeout_ms);

	if (call < 0)
		return call;
	keeper_receive(call, &reply, timeout_ms);
	close(call);
	return reply.fd >= 0 ? reply.fd : reply.result;
}
