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
