/* Another user may own the folder, so everything is written relative to a descriptor, and follows no link. */
#include "config-build.h"

#include "ctl/certs/folder.h"

#include "ctl/cluster/files.h"
#include "ctl/lock.h"
#include "paths/guarded.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#define CHAIN "fullchain.pem"
#define KEY "privkey.pem"
#define OWN ".aegislb-1" /* has the following names, and the versions "a" and "b" */
#define CURRENT "current"
#define PENDING "pending"
#define NEW_LINK "link"

enum { FLAGS = O_CLOEXEC | O_NOCTTY | O_NONBLOCK, KEPT_SIZE = 96 };

/* Keeps errno. */
static void close_if_open(int fd)
{
	int error = errno;

	if (fd >= 0)
		close(fd);
	errno = error;
}

static int open_subfolder(int dir, const char *name)
{
	mode_t mask = umask(0);
	bool exists = mkdirat(dir, name, 0755) == 0 || errno == EEXIST;

	umask(mask);
	return exists ? openat(dir, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | FLAGS) : -1;
}

bool certs_folder_open(struct arena *a, const char *path, struct certs_folder *ret)
{
	int dir = -1;

	*ret = (struct certs_folder){path, -1, -1, -1};
	if (guarded_make_dir(path, 0755, (uid_t)-1, (gid_t)-1) || errno == EEXIST)
		dir = guarded_open_parent(arena_printf(a, "%s/" OWN, path), (uid_t)-1);
	if (dir >= 0)
		ret->_dir = openat(dir, ".", O_RDONLY | O_DIRECTORY | FLAGS);
	close_if_open(dir);
	if (ret->_dir >= 0)
		ret->_own = open_subfolder(ret->_dir, OWN);
	if (ret->_own >= 0)
		ret->_lock = openat(ret->_own, "lock", O_RDWR | O_CREAT | O_NOFOLLOW | FLAGS, 0600);
	return ret->_lock >= 0 ? lock_file(ret->_lock, path)
			       : cluster_files_fail("write to", path, errno);
}

void certs_folder_close(struct certs_folder *f)
{
	close_if_open(f->_lock);
	close_if_open(f->_own);
	close_if_open(f->_dir);
}

static bool has_text(int dir, const char *name, const char *text)
{
	int fd = openat(dir, name, O_RDONLY | FLAGS);
	struct textfile file;
	bool is_same = textfile_read_opened(fd, strlen(text), 0, &file) == 0 &&
		       strcmp(file.text, text) == 0;

	textfile_release(&file);
	close_if_open(fd);
	return is_same;
}

bool certs_folder_has(const struct certs_folder *f, const struct certs_pair *pair)
{
	return has_text(f->_dir, CHAIN, pair->chain) && has_text(f->_dir, KEY, pair->key);
}

static bool links_to(int dir, const char *name, const char *target)
{
	char found[64] = "";

	return readlinkat(dir, name, found, sizeof(found) - 1) > 0 && strcmp(found, target) == 0;
}

/* Tests for a link to another folder, whose mode may have been the file's only protection, as with certbot. */
static bool links_elsewhere(int dir, const char *name)
{
	char found[sizeof(OWN "/")] = "";

	return readlinkat(dir, name, found, sizeof(found) - 1) > 0 && strcmp(found, OWN "/") != 0;
}

/* The file gets the owner and mode of the one that it replaces, or else the folder's owner and `mode`. */
static bool write_file(
	const struct certs_folder *f, int version, const char *name, const char *text, mode_t mode)
{
	struct stat old;
	bool ok, replaces = fstatat(f->_dir, name, &old, 0) == 0 && S_ISREG(old.st_mode);
	mode_t kept = links_elsewhere(f->_dir, name) ? mode | 0660 : 0666;
	int fd;

	if (!replaces && fstat(f->_dir, &old) < 0)
		return false;
	unlinkat(version, name, 0);
	fd = openat(version, name, O_WRONLY | O_CREAT | O_EXCL | FLAGS, 0600);
	/* Only root can give a file away. A new owner could lock out the program that has used the old file. */
	ok = fd >= 0 && (fchown(fd, old.st_uid, old.st_gid) == 0 || !replaces) &&
	     fchmod(fd, replaces ? old.st_mode & kept : mode) == 0 &&
	     dprintf(fd, "%s", text) >= 0 && fsync(fd) == 0;
	close_if_open(fd);
	return ok;
}

static bool set_link(const struct certs_folder *f, int dir, const char *name, const char *target)
{
	unlinkat(f->_own, NEW_LINK, 0);
	return links_to(dir, name, target) ||
	       (symlinkat(target, f->_own, NEW_LINK) == 0 &&
		       renameat(f->_own, NEW_LINK, dir, name) == 0 && fsync(dir) == 0);
}

static bool mark_pending(const struct certs_folder *f)
{
	return (mknodat(f->_own, PENDING, S_IFREG | 0600, 0) == 0 || errno == EEXIST) &&
	       fsync(f->_own) == 0;
}

/* Renames a file or link of another origin to an unused name, which it appends to `kept`. */
static bool set_aside(int dir, const char *name, const char *target, char kept[KEPT_SIZE])
{
	char unused[KEPT_SIZE / 3];
	size_t used = strlen(kept);
	struct stat st;

	if (links_to(dir, name, target))
		return true;
	snprintf(unused, sizeof(unused), "%s.orig", name);
	for (int i = 2; fstatat(dir, unused, &st, AT_SYMLINK_NOFOLLOW) == 0; i++)
		snprintf(unused, sizeof(unused), "%s.orig.%d", name, i);
	if (renameat(dir, name, dir, unused) < 0)
		return errno == ENOENT;
	snprintf(kept + used, KEPT_SIZE - used, "%s%s", used > 0 ? " and " : "", unused);
	return true;
}

/* Files from elsewhere cannot be replaced in one step. Both then go first, so that an old one never stands
 * beside a new one. */
static bool publish(const struct certs_folder *f, const char *version)
{
	const char *chain = OWN "/" CURRENT "/" CHAIN, *key = OWN "/" CURRENT "/" KEY;
	char kept[KEPT_SIZE] = "";
	bool ok = set_aside(f->_dir, CHAIN, chain, kept) && set_aside(f->_dir, KEY, key, kept) &&
		  set_link(f, f->_own, CURRENT, version) && set_link(f, f->_dir, KEY, key) &&
		  set_link(f, f->_dir, CHAIN, chain);

	if (kept[0])
		printf("Kept what was in %s as %s.\n", f->path, kept);
	return ok;
}

bool certs_folder_write(const struct certs_folder *f, const struct certs_pair *pair)
{
	const char *name = links_to(f->_own, CURRENT, "a") ? "b" : "a";
	int version = open_subfolder(f->_own, name);
	bool ok = version >= 0 && write_file(f, version, CHAIN, pair->chain, 0644) &&
		  write_file(f, version, KEY, pair->key, 0600) && fsync(version) == 0 &&
		  mark_pending(f) && publish(f, name);

	close_if_open(version);
	return ok || cluster_files_fail("write to", f->path, errno);
}

bool certs_folder_is_pending(const struct certs_folder *f)
{
	return faccessat(f->_own, PENDING, F_OK, 0) == 0;
}

void certs_folder_end_pending(const struct certs_folder *f)
{
	unlinkat(f->_own, PENDING, 0);
}
