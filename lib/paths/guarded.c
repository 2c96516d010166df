#define _GNU_SOURCE /* O_PATH */
#include "paths/guarded.h"

#include "paths/rights.h"
#include "paths/walk.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { FILE_MODE = 0640, UID_NOBODY = 65534 };

/* What a walk has found, up to the first link that it must not follow. */
struct finding {
	struct stat dir; /* the last one */
	uid_t other;	 /* the last user but root who controls the path; 0: none */
	bool has_link;
};

static void close_quietly(int fd)
{
	int error = errno;

	if (fd >= 0)
		close(fd);
	errno = error;
}

static int refuse(int fd)
{
	close_quietly(fd);
	errno = EACCES;
	return -1;
}

static bool is_exposed(const struct stat *dir)
{
	return dir->st_uid != 0 || (dir->st_mode & (S_IWGRP | S_IWOTH));
}

/* With protected_hardlinks, a user can link only a file that it can already read and write. */
static bool may_be_planted_hard_link(const struct stat *dir, const struct stat *entry)
{
	char value[4];

	if (S_ISDIR(entry->st_mode) || entry->st_nlink <= 1)
		return false;
	textfile_read_start("/proc/sys/fs/protected_hardlinks", 0, value, sizeof(value));
	return dir->st_uid != 0 || value[0] != '1';
}

static bool stop_at_planted_link(void *arg, const struct stat *dir, const struct stat *entry)
{
	struct finding *f = arg;

	f->dir = *dir;
	if (dir->st_uid != 0)
		f->other = dir->st_uid;
	if (!entry || !is_exposed(dir) || S_ISDIR(entry->st_mode))
		return true;
	if (S_ISLNK(entry->st_mode) && entry->st_uid != 0)
		f->other = entry->st_uid;
	f->has_link = S_ISLNK(entry->st_mode) ? dir->st_uid != 0 || entry->st_uid != 0
					      : may_be_planted_hard_link(dir, entry);
	return !f->has_link;
}

/* --- files --- */

static bool is_delegated;

void guarded_delegate(void)
{
	is_delegated = true;
}

static int open_as(uid_t uid, gid_t gid, int dir, const char *path, int flags)
{
	struct rights before;
	int fd =
		rights_assume(uid, gid, &before) ? openat(dir, path, flags, FILE_MODE) : refuse(-1);

	rights_restore(&before);
	return fd;
}

/* The name may have become a link since the walk. */
static int open_unlinked(int dir, const struct stat *owner, const char *name, int flags)
{
	struct stat st;
	int fd = -1;

	if (owner->st_uid != 0)
		fd = open_as(owner->st_uid, owner->st_gid, dir, name, flags | O_NOFOLLOW);
	if (fd < 0)
		fd = openat(dir, name, flags | O_NOFOLLOW, FILE_MODE);
	if (fd >= 0 && (fstat(fd, &st) < 0 || may_be_planted_hard_link(owner, &st)))
		return refuse(fd);
	return fd;
}

int guarded_open(const char *path, int flags, uid_t user)
{
	char name[NAME_MAX + 1];
	struct finding f = {0};
	int dir, fd;

	if (geteuid() != 0 || user == 0 || is_delegated)
		return open(path, flags, FILE_MODE);
	dir = paths_walk(path, stop_at_planted_link, &f, name);
	if (user == (uid_t)-1)
		user = f.other != 0 ? f.other : UID_NOBODY;
	/* Root itself can be denied too, as on NFS. */
	if (dir < 0)
		return errno == EACCES ? open_as(user, (gid_t)-1, AT_FDCWD, path, flags) : -1;
	fd = is_exposed(&f.dir) ? open_unlinked(dir, &f.dir, name, flags)
				: openat(dir, name, flags, FILE_MODE);
	close_quietly(dir);
	return fd;
}

static const char *parent_of(const char *path, char buf[PATH_MAX])
{
	snprintf(buf, PATH_MAX, "%s", path);
	return dirname(buf);
}

int guarded_read_state(const char *path, const char *user, size_t max, struct textfile *ret)
{
	uid_t uid = geteuid() == 0 && !is_delegated ? rights_find_user(user) : geteuid();
	char buf[PATH_MAX];
	struct stat dir;
	int fd, error;

	if (uid == (uid_t)-1 && stat(parent_of(path, buf), &dir) == 0)
		uid = dir.st_uid;
	fd = guarded_open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK, uid);
	error = textfile_read_opened(fd, max, 0, ret);
	close_quietly(fd);
	return error;
}

/* --- directories --- */

int guarded_open_parent(const char *path, uid_t user)
{
	char buf[PATH_MAX], inside[PATH_MAX + 2], name[NAME_MAX + 1];
	struct finding f = {0};
	struct stat st;
	int fd;

	snprintf(inside, sizeof(inside), "%s/.", parent_of(path, buf));
	if (geteuid() != 0 || user == 0)
		return open(inside, O_PATH | O_CLOEXEC);
	fd = paths_walk(inside, stop_at_planted_link, &f, name);
	if (!f.has_link)
		return fd;
	fd = open(inside, O_PATH | O_CLOEXEC);
	if (fd >= 0 && (fstat(fd, &st) < 0 || st.st_uid == 0 ||
			       (st.st_uid != user && st.st_uid != f.other)))
		return refuse(fd);
	return fd;
}

bool guarded_make_dir(const char *path, mode_t mode, uid_t user, gid_t group)
{
	int parent = guarded_open_parent(path, user), fd = -1;
	char buf[PATH_MAX];
	const char *name;
	struct stat st;
	bool ok;

	snprintf(buf, sizeof(buf), "%s", path);
	name = basename(buf);
	if (parent >= 0 && mkdirat(parent, name, mode) == 0)
		fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	ok = fd >= 0 && fstat(fd, &st) == 0 &&
	     ((st.st_mode & 0777) == mode || fchmod(fd, mode) == 0) &&
	     (user == geteuid() || fchown(fd, user, group) == 0 || errno == EPERM);
	close_quietly(fd);
	close_quietly(parent);
	return ok;
}

/* --- protected paths --- */

struct protection {
	uid_t trusted;
	uid_t suspect;	   /* if not 0, every other user is trusted */
	bool is_last_open; /* others can write the last entry */
};

static bool is_from_sudo(const char *variable, unsigned long id)
{
	const char *value = getenv(variable);

	return value && strtoul(value, NULL, 10) == id;
}

static bool is_trusted_user(const struct protection *p, uid_t uid)
{
	if (p->suspect != 0)
		return uid != p->suspect;
	return uid == 0 || uid == geteuid() || uid == p->trusted || is_from_sudo("SUDO_UID", uid);
}

static bool is_trusted_group(const struct protection *p, gid_t gid)
{
	if (p->suspect != 0)
		return !rights_may_have_group(p->suspect, gid);
	return gid == 0 || gid == getegid() || is_from_sudo("SUDO_GID", gid);
}

static bool is_open_to_others(const struct protection *p, const struct stat *st)
{
	return !S_ISLNK(st->st_mode) &&
	       ((st->st_mode & S_IWOTH) ||
		       ((st->st_mode & S_IWGRP) && !is_trusted_group(p, st->st_gid)));
}

/* Links there lead wherever a process wants. */
static bool is_in_proc(const struct stat *dir)
{
	struct stat proc;

	return lstat("/proc/self", &proc) == 0 && proc.st_dev == dir->st_dev;
}

/* A directory in /tmp is safe, because only its owner can have moved it there. A file is not. */
static bool stop_at_other_user(void *arg, const struct stat *dir, const struct stat *entry)
{
	struct protection *p = arg;

	if (!entry || is_in_proc(dir) ||
		(is_open_to_others(p, dir) &&
			!((dir->st_mode & S_ISVTX) && S_ISDIR(entry->st_mode))))
		return false;
	p->is_last_open = is_open_to_others(p, entry);
	return is_trusted_user(p, entry->st_uid);
}

static bool is_protected(const char *path, struct protection p)
{
	char name[NAME_MAX + 1];
	int dir = path[0] == '/' ? paths_walk(path, stop_at_other_user, &p, name) : -1;

	close_quietly(dir);
	return dir >= 0 && !p.is_last_open;
}

bool guarded_is_protected(const char *path, uid_t trusted)
{
	return is_protected(path, (struct protection){.trusted = trusted});
}

bool guarded_is_protected_from(const char *path, uid_t user)
{
	return is_protected(path, (struct protection){.suspect = user});
}
