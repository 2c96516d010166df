#include "daemon/start_failure.h"

#include "base/escape.h"
#include "control/admin/admin.h"
#include "control/lifecycle/systemd.h"
#include "paths/guarded.h"
#include "paths/paths.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { TEXT_SIZE = 1024 };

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

void start_failure_report(const char *socket_path, const char *why)
{
	char escaped[TEXT_SIZE], text[TEXT_SIZE + 64];
	const char *slash = strrchr(socket_path, '/');
	int parent;

	escape_copy(escaped, sizeof(escaped), why);
	snprintf(text, sizeof(text), "%s%s", escaped,
		strstr(why, strerror(EADDRINUSE)) ? "; stop that program, or bind to another port"
						  : "");
	notify_status(text);
	parent = admin_is_served(socket_path) ? -1 : guarded_open_parent(socket_path, (uid_t)-1);
	if (parent < 0)
		return;
	write_file(parent, slash ? slash + 1 : socket_path, text);
	close(parent);
}

void start_failure_clear(const char *socket_path)
{
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s" PATHS_START_FAILURE_SUFFIX, socket_path);
	unlink(path);
}
