/* Resets TCP connections through sock_diag(7), like `ss --kill`. */
#include "vipaddr/private.h"

#include <errno.h>
#include <linux/inet_diag.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>

enum { REQUEST_BYTES = 256 };

struct reset {
	struct mnl_socket *dump, *destroy;
	int count, max, error;
};

static struct nlmsghdr *start_request(uint8_t *buf, uint16_t type, uint16_t flags, uint8_t family)
{
	struct nlmsghdr *request = mnl_nlmsg_put_header(buf);
	struct inet_diag_req_v2 *body = mnl_nlmsg_put_extra_header(request, sizeof(*body));

	request->nlmsg_type = type;
	request->nlmsg_flags = NLM_F_REQUEST | flags;
	body->sdiag_family = family;
	body->sdiag_protocol = IPPROTO_TCP;
	/* The states in which the peer may still wait for data. */
	body->idiag_states = 1 << TCP_ESTABLISHED | 1 << TCP_CLOSE_WAIT | 1 << TCP_FIN_WAIT1 |
			     1 << TCP_FIN_WAIT2 | 1 << TCP_LAST_ACK;
	return request;
}

static int reset_one(const struct nlmsghdr *message, void *arg)
{
	_Alignas(struct nlmsghdr) uint8_t buf[REQUEST_BYTES];
	const struct inet_diag_msg *found = mnl_nlmsg_get_payload(message);
	struct nlmsghdr *request = start_request(buf, SOCK_DESTROY, NLM_F_ACK, found->idiag_family);
	struct reset *r = arg;
	int err;

	/* A closed socket whose FIN was acknowledged has nothing left to deliver. */
	if (found->idiag_state == TCP_FIN_WAIT2 && found->idiag_inode == 0)
		return MNL_CB_OK;
	((struct inet_diag_req_v2 *)mnl_nlmsg_get_payload(request))->id = found->id;
	err = vipaddr_exchange(r->destroy, 1, request, NULL, NULL);
	r->count += err == 0;
	if (err != -ENOENT && err != -ESTALE) /* these closed meanwhile */
		r->error = err;
	return r->error == 0 && r->count < r->max ? MNL_CB_OK : MNL_CB_STOP;
}

/* The kernel applies the filter. An IPv4 condition also matches mapped addresses. */
static int reset_family(struct reset *r, const struct vipaddr_ip *ip, uint8_t family)
{
	_Alignas(struct nlmsghdr) uint8_t buf[REQUEST_BYTES];
	struct nlmsghdr *request = start_request(buf, SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, family);
	uint8_t size = vipaddr_ip_is_v4(ip) ? 4 : 16;
	struct inet_diag_hostcond local = {
		.family = size == 4 ? AF_INET : AF_INET6, .prefix_len = size * 8, .port = -1};
	uint8_t n = (uint8_t)(sizeof(struct inet_diag_bc_op) + sizeof(local) + size);
	struct inet_diag_bc_op op = {.code = INET_DIAG_BC_S_COND, .yes = n, .no = n + 4};
	uint8_t filter[sizeof(op) + sizeof(local) + 16];
	int err;

	memcpy(filter, &op, sizeof(op));
	memcpy(filter + sizeof(op), &local, sizeof(local));
	memcpy(filter + n - size, ip->bytes + 16 - size, size);
	mnl_attr_put(request, INET_DIAG_REQ_BYTECODE, n, filter);
	err = vipaddr_exchange(r->dump, family, request, reset_one, r);
	return err ? err : r->error;
}

int vipaddr_reset_connections(const struct vipaddr_ip *ip, int max)
{
	struct reset r = {.max = max,
		.dump = mnl_socket_open2(NETLINK_SOCK_DIAG, SOCK_CLOEXEC | SOCK_NONBLOCK),
		.destroy = mnl_socket_open2(NETLINK_SOCK_DIAG, SOCK_CLOEXEC | SOCK_NONBLOCK)};
	int err = r.dump && r.destroy ? reset_family(&r, ip, AF_INET6) : -errno;

	if (err == 0 && r.count < max && vipaddr_ip_is_v4(ip))
		err = reset_family(&r, ip, AF_INET);
	if (r.dump)
		mnl_socket_close(r.dump);
	if (r.destroy)
		mnl_socket_close(r.destroy);
	return err ? err : r.count;
}
