/* Uses UNIX sockets for the serving process. It never gets one that could reach another path: a stream
 * socket that is not connected yet, or any datagram socket. */
#include "keeper/requests.h"
#include "keeper/status_socket.h"
#include "net/port_holder.h"
#include "net/unix_addr.h"
#include "sandbox/syslog_relay.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

int serve_connect(struct keeper_call *call)
{
	if (!policy_has(&call->keeper->policy, NEED_SOCKET, call->request.args[0]))
		return KEEPER_DENIED;
	/* After a delay, connections that nobody waits for would fill the server's listen backlog. */
	if (poll(&(struct pollfd){.fd = call->socket}, 1, 0) > 0)
		return -ECANCELED;
	return keeper_pass(call, unix_addr_connect(call->request.args[0]));
}

/* Connects the socket and replies, for each message on the call. After the first, it also connects each second,
 * so that a restarted syslog daemon gets the line about the keeper's death. A message of several bytes is
 * a line to send. */
int serve_syslog(struct keeper_call *call)
{
	static const struct sockaddr_un to = {.sun_family = AF_UNIX, .sun_path = "/dev/log"};
	struct pollfd asked = {.fd = call->socket, .events = POLLIN};
	char line[SYSLOG_DATAGRAM_MAX];

	call->keeper->n_awaited--;
	keeper_reply(call, 0, span_str(""));
	for (int wait_ms = -1;; wait_ms = 1000) {
		bool is_asked = poll(&asked, 1, wait_ms) > 0;
		ssize_t n = is_asked ? recv(call->socket, line, sizeof(line), 0) : 0, result;

		if (is_asked && n <= 0)
			break;
		result = connect(call->request.fds[0], (const struct sockaddr *)&to, sizeof(to));
		if (result == 0 && n > 1)
			result = send(call->request.fds[0], line, (size_t)n, MSG_NOSIGNAL);
		if (is_asked)
			keeper_reply(call, result < 0 ? -errno : 0, span_str(""));
	}
	call->keeper->n_awaited++;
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
