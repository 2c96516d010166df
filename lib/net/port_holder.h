/* Finds out which program has bound a port, for error messages. Any thread. */
#ifndef NET_PORT_HOLDER_H
#define NET_PORT_HOLDER_H

#include "net/overlap.h"

enum { PORT_HOLDER_MAX = 128 };

/* Returns " (held by HOLDER)", or "" if no socket conflicts with `addr`. HOLDER is a process if
 * the caller may inspect it, otherwise a systemd unit, otherwise a user id. */
const char *port_holder(const struct addr *addr, bool udp, char buf[PORT_HOLDER_MAX]);

/* Does the same, but skips the caller's own sockets. */
const char *port_holder_except(const struct addr *addr, bool udp, overlap_is_own *is_own,
	const void *arg, char buf[PORT_HOLDER_MAX]);

/* Writes that text for the bound socket with this inode. */
typedef void port_holder_name_fn(uint64_t inode, bool udp, char ret[PORT_HOLDER_MAX]);
port_holder_name_fn port_holder_name;

/* Replaces that step in a process that may not read /proc. Call it before threads start. */
void port_holder_delegate(port_holder_name_fn *name);

#endif
