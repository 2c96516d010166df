#include "control/failover/mirror/netlink.h"

#include <errno.h>
#include <unistd.h>

enum { REPLY_BYTES = 32768 };

int mirror_netlink_exchange(const struct nlmsghdr *request, mnl_cb_t cb, void *arg)
{
	_Alignas(struct nlmsghdr) uint8_t reply[REPLY_BYTES];
	int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE), error;
	int result = fd >= 0 && send(fd, request, request->nlmsg_len, 0) > 0 ? MNL_CB_OK : -1;

	while (result > 0) {
		ssize_t n = recv(fd, reply, sizeof(reply), 0);

		result = n < 0 ? -1 : mnl_cb_run(reply, (size_t)n, 0, 0, cb, arg);
	}
	error = result < 0 ? errno : 0;
	if (fd >= 0)
		close(fd);
	return error;
}

/* Finds an attribute among the `size` bytes at `first`. */
static const struct nlattr *attribute(const void *first, size_t size, uint16_t type)
{
	const char *end = (const char *)first + size;

	for (const struct nlattr *a = first; mnl_attr_ok(a, (int)(end - (const char *)a));
		a = mnl_attr_next(a))
		if (mnl_attr_get_type(a) == type)
			return a;
	return NULL;
}

const struct nlattr *mirror_netlink_attribute(
	const struct nlmsghdr *message, size_t head_bytes, uint16_t type)
{
	return attribute(mnl_nlmsg_get_payload_offset(message, head_bytes),
		mnl_nlmsg_get_payload_len(message) - head_bytes, type);
}

const struct nlattr *mirror_netlink_nested(const struct nlattr *nest, uint16_t type)
{
	return nest ? attribute(mnl_attr_get_payload(nest), mnl_attr_get_payload_len(nest), type)
		    : NULL;
}
