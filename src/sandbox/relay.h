/* Sends datagrams to the service manager from inside the sandbox.
 *
 * A UNIX datagram socket can send to any path, so the other threads must not hold one. The keeper cannot
 * send in their place, because systemd's default accepts only the main process. One thread therefore has the
 * socket in a descriptor table of its own, under a filter that allows only read() and write(). */
#ifndef SANDBOX_RELAY_H
#define SANDBOX_RELAY_H

#include <stdbool.h>

/* Starts the thread, and takes the connected socket. Call it before filter_install(). Returns 0 or an errno. */
int relay_start(int socket);

/* Sends a message, and waits up to `wait_ms` until it has left. Returns false if there is no relay.
 * Control thread only. */
bool relay_send(const char *message, unsigned wait_ms);

#endif
