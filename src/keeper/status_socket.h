/* Manages the files at the path of the status socket. In the sandbox, each function has the keeper
 * do the same, and the keeper uses the configured path and mode. */
#ifndef KEEPER_STATUS_SOCKET_H
#define KEEPER_STATUS_SOCKET_H

#include <stdbool.h>

/* Listens on `path`, and replaces only a stale socket. Returns the socket, or a negative errno. */
int status_socket_listen(const char *path, unsigned mode);

/* Tests whether a process listens on `path`. */
bool status_socket_is_served(const char *path);

/* Saves why the daemon has not started, unless another process serves the socket. */
void status_socket_save_failure(const char *path, const char *text);

#endif
