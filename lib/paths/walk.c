#define _GNU_SOURCE /* O_PATH */
#include "paths/walk.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <string.h>
#include <sys/vfs.h>
#include <unistd.h>

enum { LINKS_MAX = 40, LOOK = O_PATH | O_CLOEXEC };

struct walk {
	int dir;
	char rest[PATH_MAX]; /* of the path, from `dir` */
	unsigned n_links;
	bool is_done;
};

static bool describe(int fd, struct stat *ret)
{
	struct stat top;

	if (fd < 0 || fstat(fd, ret) < 0)
		return false;
	if (ret->st_uid != 0 && stat("/", &top) == 0 && top.st_uid == ret->st_uid)
		ret->st_uid = 0;
	return true;
}

/* The text of a link in /proc need not be a path. */
static int open_entry(int dir, const char *name)
{
	struct statfs fs;
	bool is_proc = fstatfs(dir, &fs) == 0 && fs.f_type == PROC_SUPER_MAGIC;
	int flags = LOOK | (is_proc ? 0 : O_NOFOLLOW);
	/* O_PATH triggers an automount only together with O_DIRECTORY. */
	int fd = openat(dir, name, flags | O_DIRECTORY);

	return fd < 0 && errno == ENOTDIR ? openat(dir, name, flags) : fd;
}

/* The functions below return 0 or an errno. */
static int enter(struct walk *w, int dir)
{
	if (dir < 0)
		return errno;
	close(w->dir);
	w->dir = dir;
	return 0;
}

static int follow(struct walk *w, int link)
{
	char target[PATH_MAX];
	ssize_t n = readlinkat(link, "", target, sizeof(target));
	size_t rest = strlen(w->rest) + 1;

	if (n <= 0 || ++w->n_links > LINKS_MAX)
		return ELOOP;
	if ((size_t)n + rest > sizeof(w->rest))
		return ENAMETOOLONG;
	memmove(w->rest + n, w->rest, rest);
	memcpy(w->rest, target, (size_t)n);
	return target[0] == '/' ? enter(w, open("/", LOOK)) : 0;
}

static int take_name(struct walk *w, char ret[NAME_MAX + 1])
{
	const char *name = w->rest + strspn(w->rest, "/");
	size_t n = strcspn(name, "/");

	if (n > NAME_MAX)
		return ENAMETOOLONG;
	snprintf(ret, NAME_MAX + 1, "%.*s", n > 0 ? (int)n : 1, n > 0 ? name : ".");
	memmove(w->rest, name + n, strlen(name + n) + 1);
	return 0;
}

static int step(struct walk *w, const char *name, paths_visit_fn *visit, void *arg)
{
	struct stat dir, entry;
	int fd = open_entry(w->dir, name);
	bool exists = describe(fd, &entry);
	int error = exists ? 0 : errno;

	if (!describe(w->dir, &dir) || !visit(arg, &dir, exists ? &entry : NULL))
		error = EACCES;
	else if (exists && S_ISLNK(entry.st_mode))
		error = follow(w, fd);
	else if (!w->rest[0])
		w->is_done = exists || error == ENOENT;
	else if (exists)
		return enter(w, fd);
	if (fd >= 0)
		close(fd);
	return error;
}

int paths_walk(const char *path, paths_visit_fn *visit, void *arg, char ret_name[NAME_MAX + 1])
{
	struct walk w = {.dir = open(path[0] == '/' ? "/" : ".", LOOK)};
	int error = snprintf(w.rest, sizeof(w.rest), "%s", path) < PATH_MAX ? 0 : ENAMETOOLONG;

	if (w.dir < 0)
		return -1;
	while (!error && !w.is_done && !(error = take_name(&w, ret_name)))
		error = step(&w, ret_name, visit, arg);
	if (w.is_done)
		return w.dir;
	close(w.dir);
	errno = error;
	return -1;
}
