#include "config-build.h"

#include "control/cluster/socket.h"

#include "net/sockopt.h"
#include "seal/seal.h"
#include "vipaddr/vipaddr.h"

#include <errno.h>
#include <linux/filter.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/ip.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
	BATCH = 32,
	BATCHES = 4, /* per loop iteration; takes well under a millisecond */
	ROOM = 1536, /* larger than any valid datagram, to detect oversized ones */
	BUFFER = 4 << 20,
	BACKLOG = 4096,	    /* a burst of forwarded requests opens many connections */
	SHED_BATCHES = 512, /* enough to empty the buffer, but bounded under a flood */
};

struct cluster_socket {
	int fds[CLUSTER_SOCKET_FDS];
	struct mono shed_at[CLUSTER_SOCKET_FDS]; /* 0: the last read emptied it */
	uint64_t shed;
	struct mmsghdr messages[BATCH];
	struct iovec pieces[BATCH];
	struct sockaddr_storage from[BATCH];
	uint8_t room[BATCH][ROOM];
};

/* --- opening --- */

static int failed(int fd, const char *what, const char **ret_what)
{
	int error = errno;

	*ret_what = what;
	if (fd >= 0)
		close(fd);
	errno = error;
	return -1;
}

/* Gives heartbeats queueing priority. Disables fragmentation regardless of the reported path
 * MTU, which could be forged. */
static void set_quality(int fd, int family)
{
	if (family == AF_INET) {
		sockopt_set(fd, IPPROTO_IP, IP_TOS, IPTOS_CLASS_CS6);
		sockopt_set(fd, IPPROTO_IP, IP_MTU_DISCOVER, IP_PMTUDISC_PROBE);
	} else {
		sockopt_set(fd, IPPROTO_IPV6, IPV6_TCLASS, IPTOS_CLASS_CS6);
		sockopt_set(fd, IPPROTO_IPV6, IPV6_MTU_DISCOVER, IPV6_PMTUDISC_PROBE);
	}
	sockopt_set(fd, SOL_SOCKET, SO_PRIORITY, 6);
}

/* Requests a buffer for one second of a flood, or the largest permitted size. */
static void set_buffer(int fd)
{
	if (!sockopt_set(fd, SOL_SOCKET, SO_RCVBUFFORCE, BUFFER))
		sockopt_set(fd, SOL_SOCKET, SO_RCVBUF, BUFFER);
}

/* Datagrams that wait for an ARP reply count against the send buffer. One silent neighbor can fill the
 * default size, and would stop the heartbeats to all others. */
static void enlarge_send_buffer(int fd)
{
	socklen_t n = sizeof(int);
	int size = 0;

	getsockopt(fd, SOL_SOCKET, SO_SNDBUF, &size, &n);
	if (size < BUFFER && !sockopt_set(fd, SOL_SOCKET, SO_SNDBUFFORCE, BUFFER))
		sockopt_set(fd, SOL_SOCKET, SO_SNDBUF, BUFFER);
}

/* The first socket shares the port only after binding, so a second daemon is refused. */
static int open_udp(const struct addr *at, bool is_first, const char **ret_what)
{
	struct sockaddr_storage sa;
	socklen_t len = addr_to_sockaddr(at, &sa);
	int fd = socket(at->family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return failed(fd, "socket", ret_what);
	set_buffer(fd);
	enlarge_send_buffer(fd);
	set_quality(fd, at->family);
	if (!is_first && !sockopt_set(fd, SOL_SOCKET, SO_REUSEPORT, 1))
		return failed(fd, "SO_REUSEPORT", ret_what);
	if (bind(fd, (struct sockaddr *)&sa, len) < 0)
		return failed(fd, "bind", ret_what);
	if (is_first && !sockopt_set(fd, SOL_SOCKET, SO_REUSEPORT, 1))
		return failed(fd, "SO_REUSEPORT", ret_what);
	return fd;
}

/* Steers datagrams to sockets by their flags. The first socket is the default. */
static int sort_datagrams(int fd, const char **ret_what)
{
	struct sock_filter code[] = {
		BPF_STMT(BPF_LD | BPF_B | BPF_ABS, SEAL_FLAGS_AT),
		BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, SEAL_FLAG_MAY_WAIT, 0, 1),
		BPF_STMT(BPF_RET | BPF_K, CLUSTER_SOCKET_WAITING),
		BPF_STMT(BPF_RET | BPF_K, CLUSTER_SOCKET_PROMPT),
	};
	const struct sock_fprog program = {sizeof(code) / sizeof(code[0]), code};

	if (setsockopt(fd, SOL_SOCKET, SO_ATTACH_REUSEPORT_CBPF, &program, sizeof(program)) == 0)
		return fd;
	return failed(fd, "SO_ATTACH_REUSEPORT_CBPF", ret_what);
}

bool cluster_socket_udp(const struct addr *at, int ret[CLUSTER_SOCKET_FDS], const char **ret_what)
{
	int prompt = open_udp(at, true, ret_what), waiting;

	if (prompt < 0)
		return false;
	waiting = open_udp(at, false, ret_what);
	if (waiting >= 0)
		waiting = sort_datagrams(waiting, ret_what);
	if (waiting < 0) {
		failed(prompt, *ret_what, ret_what);
		return false;
	}
	ret[CLUSTER_SOCKET_PROMPT] = prompt;
	ret[CLUSTER_SOCKET_WAITING] = waiting;
	return true;
}

int cluster_socket_tcp(const struct addr *at, const char **ret_what)
{
	struct sockaddr_storage sa;
	socklen_t len = addr_to_sockaddr(at, &sa);
	int fd = socket(at->family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return failed(fd, "socket", ret_what);
	if (!sockopt_set(fd, SOL_SOCKET, SO_REUSEADDR, 1))
		return failed(fd, "SO_REUSEADDR", ret_what);
	if (bind(fd, (struct sockaddr *)&sa, len) < 0)
		return failed(fd, "bind", ret_what);
	if (listen(fd, BACKLOG) < 0)
		return failed(fd, "listen", ret_what);
	return fd;
}

void cluster_socket_announce(const uint8_t mapped_ip[16])
{
	const char *what;
	struct vipaddr *v = vipaddr_open(&what);
	struct vipaddr_link link;
	struct vipaddr_ip ip;

	memcpy(ip.bytes, mapped_ip, sizeof(ip.bytes));
	if (v && vipaddr_is_local(&ip) &&
		vipaddr_link_by_index(v, vipaddr_interface_for(&ip), &link) == 0)
		vipaddr_announce(v, &ip, &link);
	vipaddr_close(v);
}

/* --- life --- */

struct cluster_socket *cluster_socket_new(const int fds[CLUSTER_SOCKET_FDS])
{
	struct cluster_socket *s = calloc(1, sizeof(*s));

	if (!s)
		return NULL;
	memcpy(s->fds, fds, sizeof(s->fds));
	for (unsigned i = 0; i < BATCH; i++) {
		s->pieces[i] = (struct iovec){s->room[i], ROOM};
		s->messages[i].msg_hdr.msg_iov = &s->pieces[i];
		s->messages[i].msg_hdr.msg_iovlen = 1;
		s->messages[i].msg_hdr.msg_name = &s->from[i];
		s->messages[i].msg_hdr.msg_namelen = sizeof(s->from[i]);
	}
	return s;
}

void cluster_socket_free(struct cluster_socket *s)
{
	if (!s)
		return;
	for (unsigned i = 0; i < CLUSTER_SOCKET_FDS; i++)
		close(s->fds[i]);
	free(s);
}

/* --- datagrams --- */

/* Returns the number received; fewer than BATCH means the queue is empty. Also consumes any
 * pending ICMP error. */
static unsigned receive_batch(struct cluster_socket *s, int fd)
{
	int n;

	do
		n = recvmmsg(fd, s->messages, BATCH, MSG_DONTWAIT, NULL);
	while (n < 0 && errno == EINTR);
	return n > 0 ? (unsigned)n : 0;
}

/* Drops a standing queue (as in CoDel, RFC 8289). Otherwise every challenge would be answered
 * after its nonce had expired. The protocol repairs the loss. */
static void drop_backlog(struct cluster_socket *s, enum cluster_socket_which which, struct mono now)
{
	unsigned n = BATCH;

	if (s->shed_at[which].us == 0)
		s->shed_at[which] = mono_add_ms(now, CLUSTER_SOCKET_BEHIND_MS);
	if (!mono_reached(now, s->shed_at[which]))
		return;
	s->shed_at[which].us = 0;
	for (unsigned batch = 0; batch < SHED_BATCHES && n == BATCH; batch++) {
		n = receive_batch(s, s->fds[which]);
		s->shed += n;
	}
}

bool cluster_socket_receive(struct cluster_socket *s, enum cluster_socket_which which,
	struct mono now, cluster_socket_cb *cb, void *arg)
{
	unsigned n = BATCH;

	for (unsigned batch = 0; batch < BATCHES && n == BATCH; batch++) {
		n = receive_batch(s, s->fds[which]);
		for (unsigned i = 0; i < n; i++) {
			struct addr from = addr_from_sockaddr((struct sockaddr *)&s->from[i]);

			s->messages[i].msg_hdr.msg_namelen = sizeof(s->from[i]);
			cb(arg, &from, span_of(s->room[i], s->messages[i].msg_len));
		}
	}
	if (n == BATCH)
		drop_backlog(s, which, now);
	else
		s->shed_at[which].us = 0;
	return n == BATCH;
}

bool cluster_socket_send(
	struct cluster_socket *s, const struct addr *to, struct span datagram, bool reached)
{
	int flags = MSG_DONTWAIT | MSG_NOSIGNAL | (reached ? MSG_CONFIRM : 0);
	struct sockaddr_storage sa;
	socklen_t len = addr_to_sockaddr(to, &sa);

	return sendto(s->fds[CLUSTER_SOCKET_PROMPT], datagram.p, datagram.n, flags,
		       (struct sockaddr *)&sa, len) == (ssize_t)datagram.n;
}

uint64_t cluster_socket_dropped(const struct cluster_socket *s)
{
	uint64_t dropped = s->shed;

	for (unsigned i = 0; i < CLUSTER_SOCKET_FDS; i++) {
		uint32_t memory[SK_MEMINFO_VARS] = {0};
		socklen_t n = sizeof(memory);

		if (getsockopt(s->fds[i], SOL_SOCKET, SO_MEMINFO, memory, &n) == 0)
			dropped += memory[SK_MEMINFO_DROPS];
	}
	return dropped;
}
