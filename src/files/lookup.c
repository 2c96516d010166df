#include "config-build.h"

#include "files/lookup.h"

#include "base/span.h"
#include "files/protocol.h"
#include "http/bytes.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/magic.h>
#include <stdio.h>
#include <sys/vfs.h>
#include <unistd.h>

enum { DEPTH_MAX = 128, LINKS_MAX = 40 };

struct walk {
	int directories[DEPTH_MAX]; /* the first is the borrowed root */
	unsigned depth, n_links;
	char path[FILES_PATH_SIZE];
	const char *rest; /* the part of `path` that is still ahead */
	bool is_exact;
	dev_t plain_device;
};

enum files_cause files_cause_of_mode(mode_t mode)
{
	if (!S_ISREG(mode) && !S_ISDIR(mode))
		return FILES_CAUSE_SPECIAL;
	return mode & (S_ISREG(mode) ? S_IROTH : S_IXOTH) ? FILES_CAUSE_NONE : FILES_CAUSE_PRIVATE;
}

/* --- file systems such as FAT and SMB, which have several spellings for a name --- */

static bool exists(int directory, const char *name)
{
	struct stat st;

	return fstatat(directory, name, &st, AT_SYMLINK_NOFOLLOW) == 0;
}

/* Writes the name with its first ASCII letter in the other case. Returns false if it has none. */
static bool respell(const char *name, char ret[NAME_MAX + 1])
{
	char *letter = memcpy(ret, name, strlen(name) + 1);

	while (*letter && !isalpha((unsigned char)*letter))
		letter++;
	if (*letter)
		*letter ^= 'a' - 'A';
	return *letter;
}

/* Without letters, another spelling needs a final dot or space, a short name, a stream or more than ASCII. */
static bool may_be_respelled(int directory, const char *name)
{
	char other[NAME_MAX + 1];

	if (respell(name, other))
		return exists(directory, other);
	return (strchr(". ", name[strlen(name) - 1]) || strpbrk(name, "~:") ||
		       !http_is_all(span_str(name), HTTP_BYTE_TARGET)) &&
	       exists(directory, name);
}

dev_t files_plain_device(int directory)
{
	static const uint32_t types[] = {
		EXT4_SUPER_MAGIC, XFS_SUPER_MAGIC, BTRFS_SUPER_MAGIC, TMPFS_MAGIC};
	struct statfs fs;
	struct stat st;

	if (fstatfs(directory, &fs) < 0 || fstat(directory, &st) < 0)
		return 0;
	for (size_t i = 0; i < sizeof(types) / sizeof(types[0]); i++)
		if ((uint32_t)fs.f_type == types[i])
			return st.st_dev;
	return 0;
}

/* ZFS can tell letter cases apart, and still accept another Unicode form of a name. */
static bool may_be_normalized(const struct walk *w, int directory, const char *name)
{
	struct stat st;

	return !http_is_all(span_str(name), HTTP_BYTE_TARGET) &&
	       (fstat(directory, &st) < 0 || st.st_dev != w->plain_device);
}

/* Reads the directory until it has the name, or until another name shows that it tells letter cases apart, if that
 * is enough. */
static enum files_cause check_spelling(const struct walk *w, int directory, const char *name)
{
	int fd = openat(directory, ".", O_RDONLY | O_DIRECTORY);
	DIR *all = fd < 0 ? NULL : fdopendir(fd);
	const struct dirent *entry;
	char other[NAME_MAX + 1];
	bool may_test_case;

	if (!all) {
		int error = errno;

		if (fd >= 0)
			close(fd);
		return error == EACCES ? FILES_CAUSE_MISSING : files_cause_of_errno(error);
	}
	may_test_case = !may_be_normalized(w, directory, name);
	while ((entry = readdir(all)) != NULL && !text_eq(entry->d_name, name)) {
		if (!may_test_case || strlen(entry->d_name) > NAME_MAX ||
			!respell(entry->d_name, other))
			continue;
		may_test_case = false;
		if (!exists(directory, other) && errno == ENOENT &&
			exists(directory, entry->d_name))
			break;
	}
	closedir(all);
	return entry ? FILES_CAUSE_NONE : FILES_CAUSE_MISSING;
}

/* --- steps; each returns FILES_CAUSE_NONE if the walk can continue --- */

static enum files_cause follow_link(struct walk *w, const char *name)
{
	char target[sizeof(w->path)];
	ssize_t n = readlinkat(w->directories[w->depth], name, target, sizeof(target));
	size_t rest = strlen(w->rest) + 1;

	if (n <= 0)
		return files_cause_of_errno(errno);
	if (target[0] == '/' || ++w->n_links > LINKS_MAX || (size_t)n + rest > sizeof(w->path))
		return FILES_CAUSE_LINK;
	memmove(w->path + n, w->rest, rest);
	w->rest = memcpy(w->path, target, (size_t)n);
	return FILES_CAUSE_NONE;
}

static enum files_cause step_up(struct walk *w)
{
	if (w->depth == 0)
		return FILES_CAUSE_LINK;
	close(w->directories[w->depth--]);
	return FILES_CAUSE_NONE;
}

static enum files_cause judge(int fd, struct stat *ret)
{
	return fstat(fd, ret) < 0 ? FILES_CAUSE_STORAGE : files_cause_of_mode(ret->st_mode);
}

static enum files_cause enter(struct walk *w, const char *name, struct files_entry *e)
{
	int fd;

	if (w->depth + 1 == DEPTH_MAX)
		return FILES_CAUSE_MISSING;
	fd = openat(w->directories[w->depth], name, O_PATH | O_DIRECTORY | O_NOFOLLOW);
	if (fd < 0) /* for a file, readlinkat() then fails with EINVAL */
		return errno == ENOTDIR ? follow_link(w, name) : files_cause_of_errno(errno);
	w->directories[++w->depth] = fd;
	return judge(fd, &e->st);
}

/* The name is tested before it is opened, because opening a pipe or a device has effects. It is tested
 * again afterwards, because it may have been replaced. */
static enum files_cause open_last(struct walk *w, const char *name, struct files_entry *e)
{
	int directory = w->directories[w->depth];

	if (fstatat(directory, name, &e->st, AT_SYMLINK_NOFOLLOW) < 0)
		return files_cause_of_errno(errno);
	if (S_ISLNK(e->st.st_mode))
		return follow_link(w, name);
	if (S_ISDIR(e->st.st_mode))
		return enter(w, name, e);
	if (files_cause_of_mode(e->st.st_mode))
		return files_cause_of_mode(e->st.st_mode);
	e->fd = openat(directory, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY);
	if (e->fd < 0)
		return files_cause_of_errno(errno);
	if (judge(e->fd, &e->st) == FILES_CAUSE_NONE && S_ISREG(e->st.st_mode))
		return FILES_CAUSE_NONE;
	files_entry_release(e);
	return FILES_CAUSE_SPECIAL;
}

static enum files_cause step_down(struct walk *w, const char *name, struct files_entry *e)
{
	int directory = w->directories[w->depth];
	enum files_cause cause = w->is_exact && may_be_respelled(directory, name)
					 ? check_spelling(w, directory, name)
					 : FILES_CAUSE_NONE;

	if (cause)
		return cause;
	return w->rest[0] ? enter(w, name, e) : open_last(w, name, e);
}

static enum files_cause step(struct walk *w, struct files_entry *e)
{
	char name[NAME_MAX + 1];
	size_t n;

	w->rest += strspn(w->rest, "/");
	n = strcspn(w->rest, "/");
	if (n > NAME_MAX)
		return FILES_CAUSE_SPECIAL;
	*(char *)mempcpy(name, w->rest, n) = '\0';
	w->rest += n;
	if (n == 0 || text_eq(name, "."))
		return FILES_CAUSE_NONE;
	return text_eq(name, "..") ? step_up(w) : step_down(w, name, e);
}

static struct files_entry walk(int root, const char *path, bool is_exact, dev_t plain_device)
{
	struct files_entry e = {.fd = -1};
	size_t size = strlen(path) + 1;
	struct walk w;

	if (size > sizeof(w.path))
		return (struct files_entry){.cause = FILES_CAUSE_SPECIAL, .fd = -1};
	w.directories[0] = root;
	w.depth = w.n_links = 0;
	w.is_exact = is_exact;
	w.plain_device = plain_device;
	w.rest = memcpy(w.path, path, size);
	while (!e.cause && w.rest[0])
		e.cause = step(&w, &e);
	if (!e.cause && e.fd < 0) {
		e.fd = w.depth > 0 ? w.directories[w.depth--] : dup(root);
		if (e.fd < 0 || fstat(e.fd, &e.st) < 0) {
			e.cause = files_cause_of_errno(errno);
			files_entry_release(&e);
		}
	}
	while (w.depth > 0)
		step_up(&w);
	return e;
}

struct files_entry files_lookup(int root, const char *path, bool is_exact)
{
	return walk(root, path, is_exact, 0);
}

void files_entry_release(struct files_entry *e)
{
	if (e->fd >= 0)
		close(e->fd);
	e->fd = -1;
}

/* --- cursors --- */

void files_cursor_init(struct files_cursor *c, int root)
{
	c->root = root;
	c->plain_device = 0;
	c->_directory = -1;
}

void files_cursor_clear(struct files_cursor *c)
{
	if (c->_directory >= 0)
		close(c->_directory);
	c->_directory = -1;
}

static bool is_at(const struct files_cursor *c, struct span directory, bool is_exact)
{
	return c->_directory >= 0 && c->_is_exact == is_exact &&
	       span_eq(span_str(c->_path), directory);
}

struct files_entry files_cursor_lookup(struct files_cursor *c, const char *path, bool is_exact)
{
	const char *name = strrchr(path, '/') + 1;
	size_t n = (size_t)(name - path);
	struct files_entry e;

	if (n == 1 || !name[0] || n >= sizeof(c->_path))
		return walk(c->root, path, is_exact, c->plain_device);
	if (!is_at(c, span_of(path, n), is_exact)) {
		files_cursor_clear(c);
		*(char *)mempcpy(c->_path, path, n) = '\0';
		e = walk(c->root, c->_path, is_exact, c->plain_device);
		if (e.cause) /* with the slash, it cannot be a file */
			return e;
		c->_directory = e.fd;
		c->_is_exact = is_exact;
	}
	e = walk(c->_directory, name, is_exact, c->plain_device);
	/* A link may leave the directory, and still stay within the folder. */
	return e.cause == FILES_CAUSE_LINK ? walk(c->root, path, is_exact, c->plain_device) : e;
}
