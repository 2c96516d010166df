/*
 * Counts TCP connections that cannot be accepted yet, because the handshake is incomplete or the
 * kernel waits for the first byte (TCP_DEFER_ACCEPT). Closing the listener would reset them.
 *
 * sock_diag(7) walks the kernel's whole connection table, so use this only during shutdown. It
 * needs no privilege. Any thread.
 */
#ifndef NET_HANDSHAKES_H
#define NET_HANDSHAKES_H

#include <stddef.h>
#include <stdint.h>

/* Returns the count for these local ports in this network namespace, or a negative errno. */
int handshakes_count(const uint16_t *ports, size_t n);

#endif
