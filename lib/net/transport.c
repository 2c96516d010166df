#include "net/transport.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <stddef.h>
#include <sys/socket.h>

bool transport_read(int fd, struct transport *ret)
{
	struct tcp_info info;
	socklen_t len = sizeof(info);

	if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) < 0 ||
		len < offsetof(struct tcp_info, tcpi_segs_in) || info.tcpi_rtt == 0)
		return false;
	*ret = (struct transport){info.tcpi_rtt, info.tcpi_segs_out, info.tcpi_total_retrans};
	return true;
}

uint32_t transport_silent_ms(int fd)
{
	struct tcp_info info;
	socklen_t len = sizeof(info);

	if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) < 0)
		return UINT32_MAX;
	return info.tcpi_last_data_sent;
}

enum transport_delivery transport_read_delivery(int fd, uint32_t silent_ms)
{
	enum { TRIES_MIN = 3, SYN_BYTES = 1 };
	struct tcp_info info = {0};
	socklen_t len = sizeof(info);

	if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) < 0 ||
		(info.tcpi_unacked == 0 && info.tcpi_notsent_bytes == 0))
		return TRANSPORT_DELIVERED;
	/* A listener whose backlog fills during the handshake ignores the first bytes. */
	if (info.tcpi_bytes_acked <= SYN_BYTES || info.tcpi_last_ack_recv < silent_ms)
		return TRANSPORT_PENDING;
	if (info.tcpi_probes >= TRIES_MIN)
		return TRANSPORT_UNANSWERED;
	/* A peer that lacks memory drops retransmissions, but responds to each. */
	if (info.tcpi_retransmits >= TRIES_MIN &&
		info.tcpi_last_ack_recv > info.tcpi_last_data_sent)
		return TRANSPORT_UNANSWERED;
	return TRANSPORT_PENDING;
}

void transport_limit_unread(int fd)
{
	enum { NEAR_US = 250, BUFFER_BYTES = 512 << 10 }; /* enough for 10 Gbit/s */
	struct tcp_info info = {.tcpi_min_rtt = UINT32_MAX};
	int bytes;

	if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof(info)}) < 0 ||
		info.tcpi_min_rtt > NEAR_US ||
		getsockopt(fd, SOL_SOCKET, SO_RCVBUF, &bytes, &(socklen_t){sizeof(bytes)}) < 0)
		return;
	/* A buffer that shrinks drops data for which the peer already has a window. */
	if (bytes < BUFFER_BYTES)
		bytes = BUFFER_BYTES;
	/* The kernel doubles the value, and the window's clamp does not follow the buffer. */
	setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &(int){bytes / 2}, sizeof(int));
	setsockopt(fd, IPPROTO_TCP, TCP_WINDOW_CLAMP, &bytes, sizeof(bytes));
}
