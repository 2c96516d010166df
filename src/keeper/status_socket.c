#include "keeper/status_socket.h"

#include "net/unix_addr.h"
#include "paths/guarded.h"
#include "paths/paths.h"
#include "sandbox/broker.h"
#include "sandbox/call.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

enum { BACKLOG = 64 };

/* Returns 0 if the path is free, or an errno for a live socket or another file. */
static int obstacle(const char *path)
{
	struct stat st;
	int fd;

	if (lstat(path, &st) < 0)
		return errno == ENOENT ? 0 : errno;
	if (!S_ISSOCK(st.st_mode))
		return EEXIST;
	fd = unix_addr_connect(path);
	if (fd >= 0)
		close(fd);
	/* EAGAIN means a listener with a full backlog. */
	if (fd >= 0 || fd == -EAGAIN)
		return EADDRINUSE;
	return fd == -ECONNREFUSED || fd == -ENOENT ? 0 : -fd;
}

/* Binds a temporary name first, so `path` appears with its final mode and already listening. */
static int listen_and_rename(int fd, const char *path, unsigned mode)
{
	struct sockaddr_un temporary = {.sun_family = AF_UNIX};
	int result;

	if ((size_t)snprintf(temporary.sun_path, sizeof(temporary.sun_path), "%s.%d", path,
		    (int)getpid()) >= sizeof(temporary.sun_path))
		return ENAMETOOLONG;
	unlink(temporary.sun_path);
	fchmod(fd, 0600); /* the new file gets the socket's mode */
	if (bind(fd, (struct sockaddr *)&temporary, sizeof(temporary)) < 0)
		return errno;
	if (chmod(temporary.sun_path, (mode_t)mode) < 0 || listen(fd, BACKLOG) < 0 ||
		rename(temporary.sun_path, path) < 0) {
		result = errno;
		unlink(temporary.sun_path);
		return result;
	}
	return 0;
}

int status_socket_listen(const char *path, unsigned mode)
{
	int fd, error;

	if (broker_is_on()) {
		fd = keeper_ask(
			&(struct keeper_request){.kind = KEEPER_STATUS_LISTEN}, KEEPER_NO_TIMEOUT);
		if (fd >= 0)
			listen(fd, BACKLOG); /* makes this process the peer that clients see */
		return fd;
	}
	error = obstacle(path);
	if (error)
		return -error;
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return -errno;
	error = listen_and_rename(fd, path, mode);
	if (!error)
		return fd;
	close(fd);
	return -error;
}

bool status_socket_is_served(const char *path)
{
	if (broker_is_on())
		return keeper_ask(&(struct keeper_request){.kind = KEEPER_STATUS_TEST},
			       KEEPER_TIMEOUT_MS) > 0;
	return obstacle(path) == EADDRINUSE;
}

/* The directory may belong to `user` while this process is root, so the file is always a new one.
 * The directory's group may read it, as it may use the socket. */
static void write_file(int parent, const char *socket_name, const char *text)
{
	char path[PATH_MAX], temporary[PATH_MAX];
	struct stat dir;
	int fd;

	if (fstat(parent, &dir) < 0)
		return;
	snprintf(path, sizeof(path), "%s" PATHS_START_FAILURE_SUFFIX, socket_name);
	snprintf(temporary, sizeof(temporary), "%s.%d.new", socket_name, (int)getpid());
	fd = openat(parent, temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0640);
	if (fd < 0)
		return;
	if ((fchown(fd, (uid_t)-1, dir.st_gid) < 0 && errno != EPERM) ||
		dprintf(fd, "%s\n", text) < 0 || renameat(parent, temporary, parent, path) < 0)
		unlinkat(parent, temporary, 0);
	close(fd);
}

void status_socket_save_failure(const char *path, const char *text)
{
	const char *slash = strrchr(path, '/');
	int parent;

	if (broker_is_on()) {
		keeper_ask(&(struct keeper_request){.kind = KEEPER_START_FAILURE, .args = {text}},
			KEEPER_TIMEOUT_MS);
		return;
	}
	parent = status_socket_is_served(path) ? -1 : guarded_open_parent(path, (uid_t)-1);
	if (parent < 0)
		return;
	write_file(parent, slash ? slash + 1 : path, text);
	close(parent);
}
