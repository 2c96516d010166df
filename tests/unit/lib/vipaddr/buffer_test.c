/* In a user namespace SO_RCVBUFFORCE fails. The netlink monitor must still get the largest buffer
 * allowed. Prints TAP. */
#define _GNU_SOURCE
#include "vipaddr/vipaddr.h"

#include "vipaddr/private.h"

#include <libmnl/libmnl.h>
#include <sched.h>
#include <stdio.h>
#include <sys/socket.h>

static int buffer_size(int fd)
{
	int bytes = -1;

	getsockopt(fd, SOL_SOCKET, SO_RCVBUF, &bytes, &(socklen_t){sizeof(bytes)});
	return bytes;
}

static bool has_largest_buffer(int fd)
{
	int before = buffer_size(fd), wanted = 1 << 20;

	return setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &wanted, sizeof(wanted)) == 0 &&
	       before >= buffer_size(fd);
}

int main(void)
{
	const char *what;
	struct vipaddr *v;
	bool ok;

	if (unshare(CLONE_NEWUSER | CLONE_NEWNET) < 0) {
		puts("1..0 # SKIP user namespaces are not available");
		return 0;
	}
	v = vipaddr_open(&what);
	ok = v && has_largest_buffer(mnl_socket_get_fd(v->monitor));
	printf("%s 1 - the monitor buffer is enlarged in a user namespace\n1..1\n",
		ok ? "ok" : "not ok");
	vipaddr_close(v);
	return !ok;
}
