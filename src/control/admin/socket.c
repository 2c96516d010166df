#include "control/admin/socket_internal.h"
#include "keeper/status_socket.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

static int refuse(char *why, size_t why_size, const char *path, const char *what)
{
	snprintf(why, why_size, "status.socket: %s: %s", path, what);
	return ADMIN_SOCKET_REFUSED;
}

static const char *error_text(int error)
{
	switch (error) {
	case EADDRINUSE:
		return "another process is listening on this socket; is aegislb running already?";
	case EEXIST:
		return "the file exists and is not a socket; remove it or choose another path";
	case EACCES:
		return "Permission denied: the daemon's `user` needs write access to the directory";
	default:
		return strerror(error);
	}
}

int admin_socket_open(
	struct admin_socket *s, const char *path, unsigned mode, char *why, size_t why_size)
{
	struct stat st;

	s->fd = status_socket_listen(path, mode);
	if (s->fd < 0 || lstat(path, &st) < 0) {
		int error = s->fd < 0 ? -s->fd : errno;

		if (s->fd >= 0)
			close(s->fd);
		s->fd = -1;
		refuse(why, why_size, path, error_text(error));
		return error == ENOENT ? ADMIN_SOCKET_NO_DIRECTORY : ADMIN_SOCKET_REFUSED;
	}
	snprintf(s->path, sizeof(s->path), "%s", path);
	s->device = st.st_dev;
	s->inode = st.st_ino;
	return ADMIN_SOCKET_OK;
}

int admin_socket_adopt(struct admin_socket *s, const char *path, int fd, char *why, size_t why_size)
{
	struct stat st;

	if (lstat(path, &st) < 0) {
		refuse(why, why_size, path, strerror(errno));
		close(fd);
		return ADMIN_SOCKET_REFUSED;
	}
	*s = (struct admin_socket){.fd = fd, .device = st.st_dev, .inode = st.st_ino};
	snprintf(s->path, sizeof(s->path), "%s", path);
	return ADMIN_SOCKET_OK;
}

void admin_socket_close(struct admin_socket *s)
{
	struct stat st;

	if (s->fd < 0)
		return;
	if (lstat(s->path, &st) == 0 && st.st_dev == s->device && st.st_ino == s->inode)
		unlink(s->path);
	close(s->fd);
	s->fd = -1;
}
