#include "net/unix_addr.h"

#include <errno.h>
#include <pthread.h>
#include <search.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define PREFIX "unix:"

static int compare(const void *a, const void *b)
{
	return strcmp(a, b);
}

/* Returns the one stored copy of `text`, or NULL if out of memory. */
static const char *intern(const char *text)
{
	static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
	static void *tree;
	char *copy = strdup(text), **node;
	const char *stored;

	if (!copy)
		return NULL;
	pthread_mutex_lock(&lock);
	node = tsearch(copy, &tree, compare);
	stored = node ? *node : NULL;
	pthread_mutex_unlock(&lock);
	if (stored != copy)
		free(copy);
	return stored;
}

bool unix_addr_make(const char *path, struct addr *ret)
{
	char text[sizeof(PREFIX) + UNIX_ADDR_PATH_MAX];
	const char *stored;

	if (!path[0] || (size_t)snprintf(text, sizeof(text), PREFIX "%s", path) >= sizeof(text))
		return false;
	stored = intern(text);
	if (!stored)
		return false;
	*ret = (struct addr){.family = AF_UNIX};
	memcpy(ret->ip, &stored, sizeof(stored));
	return true;
}

const char *unix_addr_text(const struct addr *a)
{
	const char *stored;

	memcpy(&stored, a->ip, sizeof(stored));
	return stored;
}

const char *unix_addr_path(const struct addr *a)
{
	return unix_addr_text(a) + strlen(PREFIX);
}

static int (*delegate)(const char *path);

void unix_addr_delegate(int (*connect_for_us)(const char *path))
{
	delegate = connect_for_us;
}

int unix_addr_connect(const char *path)
{
	struct sockaddr_un to = {.sun_family = AF_UNIX};
	int fd, error;

	if (delegate)
		return delegate(path);
	if (!path[0] || strlen(path) > UNIX_ADDR_PATH_MAX)
		return path[0] ? -ENAMETOOLONG : -ENOENT;
	memcpy(to.sun_path, path, strlen(path) + 1);
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd >= 0 && connect(fd, (struct sockaddr *)&to, sizeof(to)) == 0)
		return fd;
	error = errno;
	if (fd >= 0)
		close(fd);
	return -error;
}
