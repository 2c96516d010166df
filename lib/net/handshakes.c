#include "net/handshakes.h"

#include "net/sock_diag.h"

#include <netinet/in.h>
#include <netinet/tcp.h>

enum { NEW_SYN_RECV = 12 }; /* TCP_NEW_SYN_RECV, the state of most handshakes on current kernels */

struct counting {
	const uint16_t *ports;
	size_t n_ports;
	int count;
};

static void count_socket(const struct inet_diag_msg *socket, size_t n, void *arg)
{
	struct counting *c = arg;
	size_t i = 0;

	(void)n;
	while (i < c->n_ports && c->ports[i] != ntohs(socket->id.idiag_sport))
		i++;
	c->count += i < c->n_ports;
}

int handshakes_count(const uint16_t *ports, size_t n)
{
	struct counting c = {ports, n, 0};
	int err = sock_diag_each(
		IPPROTO_TCP, 1u << TCP_SYN_RECV | 1u << NEW_SYN_RECV, count_socket, &c);

	return err < 0 ? err : c.count;
}
