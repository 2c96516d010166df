/* Uses UNIX sockets for the serving process. It never gets one that could reach another path: a stream
 * socket that is not connected yet, or any datagram socket. */
#include "keeper/requests.h"
#include "keeper/status_socket.h"
#include "net/port_holder.h"
#include "net/unix_addr.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

/* A worker keeps its call, because a new one costs more than the connect. After an idle second, the call
 * ends and frees this thread. */
int serve_connect(struct keeper_call *call)
{
	struct policy *p = &call->keeper->policy;
	char path[UNIX_ADDR_PATH_MAX + 2];
	int result;

	if (!policy_has(p, NEED_SOCKET, call->request.args[0]))
		return KEEPER_DENIED;
	result = keeper_pass(call, unix_addr_connect(call->request.args[0]));
	if (call->is_on_last_thread)
		return result;
	setsockopt(call->socket, SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){1, 0},
		sizeof(struct timeval));
	call->keeper->n_awaited--;
	while (keeper_reply(call, result, span_str(""))) {
		ssize_t n = recv(call->socket, path, sizeof(path) - 1, 0);

		path[n > 0 ? n : 0] = '\0';
		if (n <= 0 || !policy_has(p, NEED_SOCKET, path))
			break;
		result = keeper_pass(call, unix_addr_connect(path));
	}
	call->keeper->n_awaited++;
	return -ECOMM;
}

/* Replies each time that the result of sending changes. */
int serve_syslog(struct keeper_call *call)
{
	static const struct sockaddr_un to = {.sun_family = AF_UNIX, .sun_path = "/dev/log"};
	int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0), reported = 0;
	char line[65536];

	if (fd < 0)
		return -errno;
	for (;;) {
		ssize_t n = recv(call->socket, line, sizeof(line), 0);
		int result = 0;

		if (n < 0 && errno == ECONNRESET) /* it comes ahead of the last lines */
			continue;
		if (n <= 0)
			break;
		if (sendto(fd, line, (size_t)n, 0, (const struct sockaddr *)&to, sizeof(to)) < 0)
			result = -errno;
		if (result != reported)
			keeper_reply(call, result, span_str(""));
		reported = result;
	}
	close(fd);
	return -ECOMM;
}

int serve_port_holder(struct keeper_call *call)
{
	char text[PORT_HOLDER_MAX];

	port_holder_name(
		strtoull(call->request.args[0], NULL, 10), call->request.number != 0, text);
	keeper_reply(call, 0, span_str(text));
	return 0;
}

int serve_status_listen(struct keeper_call *call)
{
	return keeper_pass(
		call, status_socket_listen(call->keeper->status_socket, call->keeper->status_mode));
}

int serve_status_test(struct keeper_call *call)
{
	return status_socket_is_served(call->keeper->status_socket);
}

int serve_start_failure(struct keeper_call *call)
{
	status_socket_save_failure(call->keeper->status_socket, call->request.args[0]);
	return 0;
}
