/* Leaves the cause of a failed start where an operator looks: in the status line of `systemctl
 * status`, and in a file next to the status socket, which aegisctl prints. */
#ifndef DAEMON_START_FAILURE_H
#define DAEMON_START_FAILURE_H

#include <stdbool.h>

/* `is_port_taken` adds advice to `why`. Errors are ignored. No file is written while another daemon serves the socket. */
void start_failure_report(const char *socket_path, const char *why, bool is_port_taken);

/* Removes the file after a successful start. */
void start_failure_clear(const char *socket_path);

#endif
