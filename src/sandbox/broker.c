#include "sandbox/broker.h"

#include "net/port_holder.h"
#include "net/unix_addr.h"
#include "paths/guarded.h"
#include "sandbox/call.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

static bool is_on;

/* Only the workers and the control thread connect, and they last as long as the process. */
static _Thread_local int connect_call = -1;

/* Receives the result of a connect, and drops a call that has ended. Returns false after a timeout. */
static bool receive_connection(int *ret)
{
	struct keeper_reply reply;
	bool is_in_time = keeper_receive(connect_call, &reply, KEEPER_TIMEOUT_MS);

	*ret = reply.fd >= 0 ? reply.fd : reply.result;
	if (*ret == -ECOMM) {
		close(connect_call);
		connect_call = -1;
	}
	return is_in_time;
}

static int connect_unix(const char *path)
{
	int result;

	if (connect_call >= 0) {
		send(connect_call, path, strlen(path), MSG_NOSIGNAL);
		if (!receive_connection(&result) || result != -ECOMM)
			return result;
	}
	result = connect_call =
		keeper_send(&(struct keeper_request){.kind = KEEPER_CONNECT, .args = {path}});
	if (connect_call >= 0)
		receive_connection(&result);
	return result;
}

static void name_port_holder(uint64_t inode, bool udp, char ret[PORT_HOLDER_MAX])
{
	struct keeper_reply reply;
	char number[24];
	int call;

	snprintf(number, sizeof(number), "%" PRIu64, inode);
	call = keeper_send(&(struct keeper_request){
		.kind = KEEPER_PORT_HOLDER, .number = udp, .args = {number}});
	if (call < 0)
		return;
	keeper_receive(call, &reply, KEEPER_TIMEOUT_MS);
	snprintf(ret, PORT_HOLDER_MAX, "%s", (const char *)reply.bytes.p);
	close(call);
}

void broker_turn_on(void)
{
	is_on = true;
	unix_addr_delegate(connect_unix);
	port_holder_delegate(name_port_holder);
	guarded_delegate();
}

bool broker_is_on(void)
{
	return is_on;
}
