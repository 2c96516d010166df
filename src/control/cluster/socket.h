/* The cluster's UDP port. Reads are batched and bounded, so that a flood cannot starve the
 * control loop.
 *
 * Two sockets share the port. The kernel steers datagrams marked SEAL_FLAG_MAY_WAIT to the
 * second, which is read only when the loop wakes for another reason (doc/internals/decisions/018). */
#ifndef CONTROL_CLUSTER_SOCKET_H
#define CONTROL_CLUSTER_SOCKET_H

#include "base/mono.h"
#include "base/span.h"
#include "net/addr.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Half the shortest lifetime of a challenge nonce. */
enum { CLUSTER_SOCKET_BEHIND_MS = 500 };

struct cluster_socket;

enum cluster_socket_which {
	CLUSTER_SOCKET_PROMPT, /* wakes the loop */
	CLUSTER_SOCKET_WAITING,
	CLUSTER_SOCKET_FDS
};

/* Open non-blocking sockets bound to `at`. On failure (false or -1) errno is set and *ret_what
 * names the call. */
bool cluster_socket_udp(const struct addr *at, int ret[CLUSTER_SOCKET_FDS], const char **ret_what);
int cluster_socket_tcp(const struct addr *at, const char **ret_what);

/* Announces this node's address by ARP or neighbour discovery. If the machine has replaced another
 * one, the members would otherwise send to the old MAC address for up to a minute. Does nothing
 * without CAP_NET_RAW. */
void cluster_socket_announce(const uint8_t mapped_ip[16]);

/* Takes ownership of `fds` on success. */
struct cluster_socket *cluster_socket_new(const int fds[CLUSTER_SOCKET_FDS]);

/* Accepts NULL. */
void cluster_socket_free(struct cluster_socket *s);

typedef void cluster_socket_cb(void *arg, const struct addr *from, struct span datagram);

/* Passes up to a few hundred datagrams to `cb`, and returns whether more may be queued. Drops a
 * backlog that has lasted CLUSTER_SOCKET_BEHIND_MS. */
bool cluster_socket_receive(struct cluster_socket *s, enum cluster_socket_which which,
	struct mono now, cluster_socket_cb *cb, void *arg);

/* Sends a datagram; treat false as packet loss. `reached` confirms that the peer is reachable,
 * which spares the kernel a neighbour lookup. */
bool cluster_socket_send(
	struct cluster_socket *s, const struct addr *to, struct span datagram, bool reached);

/* Returns the number of datagrams lost to a full buffer or a backlog. */
uint64_t cluster_socket_dropped(const struct cluster_socket *s);

#endif
