#include "paths/paths.h"

#include <errno.h>
#include <libgen.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

enum {
	STATE_DIR_SIZE = 1024,
	SOCKET_SIZE = sizeof(((struct sockaddr_un *)0)->sun_path),
	/* The daemon binds the socket as PATH.PID and then renames it. */
	RUNTIME_DIR_SIZE = SOCKET_SIZE - sizeof("/" PATHS_SOCKET_NAME ".4194304"),
};

/* Both strings are empty if the location is unusable. */
struct runtime_dir {
	char dir[RUNTIME_DIR_SIZE];
	char socket[SOCKET_SIZE];
};

static pthread_once_t once = PTHREAD_ONCE_INIT;
static struct runtime_dir runtime, fallback;
static char state_dir[STATE_DIR_SIZE];

static bool is_writable(const char *dir)
{
	return access(dir, W_OK | X_OK) == 0;
}

/* Ownership counts too: a read-only file system must not move a service's state elsewhere. */
static bool can_use_system_dir(const char *dir)
{
	char copy[STATE_DIR_SIZE];
	struct stat st;

	if (stat(dir, &st) == 0)
		return st.st_uid == geteuid() || is_writable(dir);
	snprintf(copy, sizeof(copy), "%s", dir);
	return is_writable(dirname(copy));
}

/* Checks the nearest existing ancestor. After su, the environment may name another user's directories. */
static bool is_in_own_dir(const char *path)
{
	char copy[STATE_DIR_SIZE], *dir = copy;
	struct stat st;

	snprintf(copy, sizeof(copy), "%s", path);
	while (stat(dir, &st) < 0) {
		if (errno != ENOENT || strcmp(dir, "/") == 0)
			return false;
		dir = dirname(dir);
	}
	return S_ISDIR(st.st_mode) && st.st_uid == geteuid() && is_writable(dir);
}

/* Does not follow a symbolic link, because any user can create one in the temporary directory. */
static bool is_private(const char *dir)
{
	struct stat st;

	if (lstat(dir, &st) < 0)
		return false;
	errno = EPERM;
	return S_ISDIR(st.st_mode) && st.st_uid == geteuid() && (st.st_mode & 0777) == 0700;
}

static bool join(char *path, size_t size, const char *base, const char *name)
{
	return base && base[0] == '/' && (size_t)snprintf(path, size, "%s/%s", base, name) < size;
}

static bool try_variable(char *path, size_t size, const char *variable, const char *name)
{
	return join(path, size, getenv(variable), name) && is_in_own_dir(path);
}

static bool try_fallback(const char *base)
{
	char name[32];

	snprintf(name, sizeof(name), "aegislb-%u", (unsigned)geteuid());
	return join(fallback.dir, sizeof(fallback.dir), base, name) &&
	       (is_private(fallback.dir) || (errno == ENOENT && is_writable(base)));
}

static void resolve(void)
{
	if (geteuid() == 0 || can_use_system_dir(PATHS_SYSTEM_STATE_DIR) ||
		can_use_system_dir(PATHS_SYSTEM_RUNTIME_DIR))
		return;
	if (try_fallback(getenv("TMPDIR")) || try_fallback("/tmp"))
		join(fallback.socket, sizeof(fallback.socket), fallback.dir, PATHS_SOCKET_NAME);
	else
		fallback.dir[0] = '\0';
	if (try_variable(runtime.dir, sizeof(runtime.dir), "XDG_RUNTIME_DIR", "aegislb"))
		join(runtime.socket, sizeof(runtime.socket), runtime.dir, PATHS_SOCKET_NAME);
	else
		runtime = fallback;
	if (!try_variable(state_dir, sizeof(state_dir), "XDG_STATE_HOME", "aegislb") &&
		!try_variable(state_dir, sizeof(state_dir), "HOME", ".local/state/aegislb"))
		snprintf(state_dir, sizeof(state_dir), "%s", fallback.dir);
}

const char *paths_user_state_dir(void)
{
	pthread_once(&once, resolve);
	return state_dir[0] ? state_dir : NULL;
}

const char *paths_user_socket(void)
{
	pthread_once(&once, resolve);
	return runtime.socket[0] ? runtime.socket : NULL;
}

bool paths_is_user_default(const char *path)
{
	pthread_once(&once, resolve);
	return path[0] && (strcmp(path, state_dir) == 0 || strcmp(path, runtime.dir) == 0 ||
				  strcmp(path, runtime.socket) == 0);
}

bool paths_create_user_dir(const char *dir)
{
	char path[STATE_DIR_SIZE + 1];

	pthread_once(&once, resolve);
	snprintf(path, sizeof(path), "%s/", dir);
	for (char *slash = strchr(path + 1, '/'); slash; slash = strchr(slash + 1, '/')) {
		*slash = '\0';
		if (mkdir(path, 0700) < 0 && errno != EEXIST)
			return false;
		*slash = '/';
	}
	return strcmp(dir, fallback.dir) != 0 || is_private(dir);
}

static bool is_listening(const struct runtime_dir *r)
{
	struct sockaddr_un sun = {.sun_family = AF_UNIX};
	bool listening;
	int fd;

	if (!r->dir[0] || (strcmp(r->dir, fallback.dir) == 0 && !is_private(r->dir)))
		return false;
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return false;
	memcpy(sun.sun_path, r->socket, sizeof(sun.sun_path));
	listening = connect(fd, (struct sockaddr *)&sun, sizeof(sun)) == 0 || errno == EAGAIN;
	close(fd);
	return listening;
}

const char *paths_find_socket(void)
{
	pthread_once(&once, resolve);
	if (is_listening(&runtime))
		return runtime.socket;
	return is_listening(&fallback) ? fallback.socket : PATHS_SYSTEM_SOCKET;
}

int paths_standard_stream(const char *path)
{
	int error = errno, found = -1;
	struct stat named, stream;
	bool exists = stat(path, &named) == 0;

	for (int fd = STDOUT_FILENO; exists && found < 0 && fd <= STDERR_FILENO; fd++)
		if (fstat(fd, &stream) == 0 && stream.st_dev == named.st_dev &&
			stream.st_ino == named.st_ino)
			found = fd;
	errno = error;
	return found;
}
