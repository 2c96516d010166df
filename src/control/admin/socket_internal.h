/* Creates and removes a listening UNIX socket. The file has its final mode from the moment it
 * appears. */
#ifndef CONTROL_ADMIN_SOCKET_INTERNAL_H
#define CONTROL_ADMIN_SOCKET_INTERNAL_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>
#include <sys/un.h>

struct admin_socket {
	int fd;
	char path[sizeof(((struct sockaddr_un *)0)->sun_path)];
	dev_t device; /* with `inode`, identifies the file */
	ino_t inode;
};

enum admin_socket_status {
	ADMIN_SOCKET_OK,
	ADMIN_SOCKET_NO_DIRECTORY = -1,
	ADMIN_SOCKET_REFUSED = -2,
};

/* Listens on `path`. Replaces only a stale socket. Returns an enum
 * admin_socket_status. */
int admin_socket_open(
	struct admin_socket *s, const char *path, unsigned mode, char *why, size_t why_size);

/* Takes ownership of a socket that already listens on `path`. */
int admin_socket_adopt(
	struct admin_socket *s, const char *path, int fd, char *why, size_t why_size);

/* Closes the socket and removes its file, unless that has been replaced. */
void admin_socket_close(struct admin_socket *s);

#endif
