#include "config-build.h"

#include "net/sockopt.h"
#include "net/udp.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/udp.h>
#include <stdalign.h>
#include <stdlib.h>
#include <unistd.h>

enum {
	MESSAGE_MAX = 65536,
	SEND_MAX = 65000,
	SOCKET_BUFFER = 4 << 20,
	CONTROL_BYTES = 128,
};

/* Without CAP_NET_ADMIN, net.core.rmem_max and wmem_max cap the size. */
static void enlarge_buffer(int fd, int forced, int capped)
{
	if (!sockopt_set(fd, SOL_SOCKET, forced, SOCKET_BUFFER))
		sockopt_set(fd, SOL_SOCKET, capped, SOCKET_BUFFER);
}

int udp_open(int family)
{
	int fd = socket(family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return -errno;
	sockopt_set(fd, IPPROTO_UDP, UDP_GRO, 1);
	enlarge_buffer(fd, SO_RCVBUFFORCE, SO_RCVBUF);
	enlarge_buffer(fd, SO_SNDBUFFORCE, SO_SNDBUF);
	return fd;
}

int udp_connect(const struct addr *to)
{
	struct sockaddr_storage sa;
	socklen_t len = addr_to_sockaddr(to, &sa);
	int fd = udp_open(to->family), error;

	if (fd < 0 || connect(fd, (struct sockaddr *)&sa, len) == 0)
		return fd;
	error = errno;
	close(fd);
	return -error;
}

static bool set_listener_options(int fd, const struct addr *addr)
{
	if (!sockopt_set(fd, IPPROTO_IP, IP_FREEBIND, 1) ||
		!sockopt_set(fd, IPPROTO_IP, IP_MTU_DISCOVER, IP_PMTUDISC_PROBE))
		return false;
	if (addr->family == AF_INET)
		return sockopt_set(fd, IPPROTO_IP, IP_PKTINFO, 1);
	return sockopt_set(fd, IPPROTO_IPV6, IPV6_V6ONLY, !addr_is_any(addr)) &&
	       sockopt_set(fd, IPPROTO_IPV6, IPV6_RECVPKTINFO, 1) &&
	       sockopt_set(fd, IPPROTO_IPV6, IPV6_MTU_DISCOVER, IPV6_PMTUDISC_PROBE);
}

/* Returns the socket, or -1. */
static int open_bound(const struct addr *addr, bool shared, struct listener_fd_error *ret_error)
{
	struct sockaddr_storage sa;
	socklen_t len = addr_to_sockaddr(addr, &sa);
	int fd = udp_open(addr->family);

	if (fd < 0) {
		*ret_error = (struct listener_fd_error){"UDP socket", -fd};
		return -1;
	}
	if (!set_listener_options(fd, addr) || !sockopt_set(fd, SOL_SOCKET, SO_REUSEPORT, shared))
		*ret_error = (struct listener_fd_error){"UDP socket options", errno};
	else if (bind(fd, (struct sockaddr *)&sa, len) < 0)
		*ret_error = (struct listener_fd_error){"UDP bind", errno};
	else
		return fd;
	close(fd);
	return -1;
}

/* Without `is_beside`, the first bind is exclusive, so that it fails if another program has the port. */
static bool open_all(const struct addr *addr, bool is_beside, int *fds, size_t n,
	struct listener_fd_error *ret_error)
{
	struct addr a = *addr;
	int probe = open_bound(&a, is_beside, ret_error);

	if (probe < 0 && ret_error->number == EAFNOSUPPORT && addr_is_any(&a)) {
		a = (struct addr){.family = AF_INET, .port = addr->port};
		probe = open_bound(&a, is_beside, ret_error);
	}
	if (probe < 0)
		return false;
	close(probe);
	for (size_t i = 0; i < n; i++) {
		fds[i] = open_bound(&a, true, ret_error);
		if (fds[i] < 0) {
			while (i > 0)
				close(fds[--i]);
			return false;
		}
	}
	return true;
}

bool udp_listen(const struct addr *addr, int *fds, size_t n, struct listener_fd_error *ret_error)
{
	return open_all(addr, false, fds, n, ret_error);
}

bool udp_listen_beside(
	const struct addr *addr, int *fds, size_t n, struct listener_fd_error *ret_error)
{
	return open_all(addr, true, fds, n, ret_error);
}

/* A connected socket receives only from its peer, so this connects the socket to itself. That fails only for
 * an address that is not local, which gets no datagrams. */
void udp_give_way(int fd)
{
	struct sockaddr_storage self;
	socklen_t len = sizeof(self);

	if (getsockname(fd, (struct sockaddr *)&self, &len) == 0)
		(void)!connect(fd, (struct sockaddr *)&self, len);
}

struct udp_reader {
	struct mmsghdr headers[UDP_READ_MAX];
	struct {
		struct iovec data;
		struct sockaddr_in6 from;
		alignas(struct cmsghdr) uint8_t control[CONTROL_BYTES];
	} slots[UDP_READ_MAX];
	uint8_t bytes[UDP_READ_MAX][MESSAGE_MAX];
};

static void reset_slot(struct udp_reader *r, int i)
{
	r->slots[i].data = (struct iovec){r->bytes[i], MESSAGE_MAX};
	r->headers[i].msg_hdr = (struct msghdr){
		.msg_name = &r->slots[i].from,
		.msg_namelen = sizeof(r->slots[i].from),
		.msg_iov = &r->slots[i].data,
		.msg_iovlen = 1,
		.msg_control = r->slots[i].control,
		.msg_controllen = CONTROL_BYTES,
	};
}

struct udp_reader *udp_reader_new(void)
{
	struct udp_reader *r = malloc(sizeof(*r));

	for (int i = 0; r && i < UDP_READ_MAX; i++)
		reset_slot(r, i);
	return r;
}

void udp_reader_free(struct udp_reader *r)
{
	free(r);
}

static void read_control(struct cmsghdr *c, struct udp_message *m)
{
	struct in6_pktinfo info6;
	struct in_pktinfo info;
	int segment;

	if (c->cmsg_level == IPPROTO_UDP && c->cmsg_type == UDP_GRO) {
		memcpy(&segment, CMSG_DATA(c), sizeof(segment));
		if (segment > 0)
			m->segment = (size_t)segment;
	} else if (c->cmsg_level == IPPROTO_IPV6 && c->cmsg_type == IPV6_PKTINFO) {
		memcpy(&info6, CMSG_DATA(c), sizeof(info6));
		m->to = addr_from_ipv6(info6.ipi6_addr.s6_addr,
			IN6_IS_ADDR_LINKLOCAL(&info6.ipi6_addr) ? info6.ipi6_ifindex : 0);
	} else if (c->cmsg_level == IPPROTO_IP && c->cmsg_type == IP_PKTINFO) {
		memcpy(&info, CMSG_DATA(c), sizeof(info));
		m->to.family = AF_INET;
		memcpy(m->to.ip, &info.ipi_addr, sizeof(info.ipi_addr));
	}
}

int udp_read(struct udp_reader *r, int fd, struct udp_message ret[UDP_READ_MAX])
{
	int n = recvmmsg(fd, r->headers, UDP_READ_MAX, 0, NULL);

	if (n < 0)
		return -errno;
	for (int i = 0; i < n; i++) {
		struct msghdr *h = &r->headers[i].msg_hdr;

		ret[i] = (struct udp_message){
			.bytes = span_of(r->bytes[i], r->headers[i].msg_len),
			.segment = r->headers[i].msg_len,
		};
		if (h->msg_namelen >= sizeof(struct sockaddr_in))
			ret[i].from = addr_from_sockaddr(h->msg_name);
		for (struct cmsghdr *c = CMSG_FIRSTHDR(h); c; c = CMSG_NXTHDR(h, c))
			read_control(c, &ret[i]);
		reset_slot(r, i);
	}
	return n;
}

void udp_writer_init(struct udp_writer *w, int fd, const struct addr *from, const struct addr *to)
{
	w->fd = fd;
	w->from = from;
	w->to = to;
	w->n = w->bytes = w->segment = 0;
}

static void add_control(struct msghdr *h, int level, int type, const void *data, size_t n)
{
	struct cmsghdr *c = (void *)((uint8_t *)h->msg_control + h->msg_controllen);

	*c = (struct cmsghdr){.cmsg_len = CMSG_LEN(n), .cmsg_level = level, .cmsg_type = type};
	memcpy(CMSG_DATA(c), data, n);
	h->msg_controllen += CMSG_SPACE(n);
}

/* Linux accepts IPv4 addresses and options on a dual-stack socket. */
static void add_source(struct msghdr *h, const struct addr *from)
{
	struct in6_pktinfo info6 = {.ipi6_ifindex = from->scope};
	struct in_pktinfo info = {0};

	if (from->family == AF_INET) {
		memcpy(&info.ipi_spec_dst, from->ip, sizeof(info.ipi_spec_dst));
		add_control(h, IPPROTO_IP, IP_PKTINFO, &info, sizeof(info));
	} else if (from->family == AF_INET6) {
		memcpy(&info6.ipi6_addr, from->ip, sizeof(info6.ipi6_addr));
		add_control(h, IPPROTO_IPV6, IPV6_PKTINFO, &info6, sizeof(info6));
	}
}

/* Joins adjacent parts, which the kernel then copies in one piece. */
static size_t join_parts(const struct iovec *parts, size_t n, struct iovec *ret)
{
	size_t joined = 0;

	for (size_t i = 0; i < n; i++) {
		if (parts[i].iov_len == 0)
			continue;
		if (joined > 0 && (uint8_t *)ret[joined - 1].iov_base + ret[joined - 1].iov_len ==
					  parts[i].iov_base)
			ret[joined - 1].iov_len += parts[i].iov_len;
		else
			ret[joined++] = parts[i];
	}
	return joined;
}

/* Returns 0 or an errno. */
static int send_range(const struct udp_writer *w, size_t first, size_t n)
{
	alignas(struct cmsghdr) uint8_t control[CONTROL_BYTES] = {0};
	struct iovec parts[2 * UDP_SEGMENTS_MAX];
	struct msghdr h = {.msg_iov = parts, .msg_control = control};
	uint16_t segment = (uint16_t)w->segment;
	struct sockaddr_storage to;

	h.msg_iovlen = join_parts(&w->parts[2 * first], 2 * n, parts);
	if (w->to) {
		h.msg_name = &to;
		h.msg_namelen = addr_to_sockaddr(w->to, &to);
	}
	if (w->from)
		add_source(&h, w->from);
	if (n > 1)
		add_control(&h, IPPROTO_UDP, UDP_SEGMENT, &segment, sizeof(segment));
	return sendmsg(w->fd, &h, MSG_NOSIGNAL) < 0 ? errno : 0;
}

/* GSO fails if a segment exceeds the MTU, or if the device cannot compute checksums. */
void udp_flush(struct udp_writer *w)
{
	int error = w->n > 0 ? send_range(w, 0, w->n) : 0;

	if (w->n > 1 && (error == EINVAL || error == EMSGSIZE || error == EIO))
		for (size_t i = 0; i < w->n; i++)
			send_range(w, i, 1);
	w->n = w->bytes = 0;
}

void udp_write(struct udp_writer *w, struct span prefix, struct span payload)
{
	size_t size = prefix.n + payload.n;

	if (w->n > 0 && (w->n == UDP_SEGMENTS_MAX || size > w->segment ||
				w->bytes != w->n * w->segment || w->bytes + size > SEND_MAX))
		udp_flush(w);
	if (w->n == 0)
		w->segment = size;
	if (prefix.n > 0)
		memcpy(w->prefixes[w->n], prefix.p, prefix.n);
	w->parts[2 * w->n] = (struct iovec){w->prefixes[w->n], prefix.n};
	w->parts[2 * w->n + 1] = (struct iovec){(void *)(uintptr_t)payload.p, payload.n};
	w->n++;
	w->bytes += size;
}
