#include "config-build.h"

#include "files/lookup.h"

#include "base/span.h"
#include "files/protocol.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

enum { DEPTH_MAX = 128, LINKS_MAX = 40 };

struct walk {
	int directories[DEPTH_MAX]; /* the first is the borrowed root */
	unsigned depth, n_links;
	char path[FILES_PATH_SIZE];
	const char *rest; /* the part of `path` that is still ahead */
	bool is_exact;
};

static enum files_kind kind_of_error(void)
{
	switch (errno) {
	case EACCES:
	case EPERM:
		return FILES_PRIVATE;
	case ENOENT:
	case ENOTDIR:
	case ELOOP:
	case EINVAL:
	case EILSEQ:
	case ENAMETOOLONG:
		return FILES_MISSING;
	default:
		return FILES_FAILED;
	}
}

static enum files_kind kind_of(const struct stat *st)
{
	if (S_ISREG(st->st_mode))
		return st->st_mode & S_IROTH ? FILES_REGULAR : FILES_PRIVATE;
	if (S_ISDIR(st->st_mode))
		return st->st_mode & S_IXOTH ? FILES_DIRECTORY : FILES_PRIVATE;
	return FILES_UNSUITABLE;
}

/* --- file systems such as FAT and SMB, which have several spellings for a name --- */

static bool may_be_respelled(int directory, const char *name)
{
	char other[NAME_MAX + 1], *letter = memcpy(other, name, strlen(name) + 1);
	struct stat st;

	while (*letter && !isalpha((unsigned char)*letter))
		letter++;
	if (*letter)
		*letter ^= 'a' - 'A';
	else if (!name[strspn(name, "0123456789-_")])
		return false;
	return fstatat(directory, other, &st, AT_SYMLINK_NOFOLLOW) == 0;
}

static bool is_listed(int directory, const char *name)
{
	int fd = openat(directory, ".", O_RDONLY | O_DIRECTORY);
	DIR *all = fd < 0 ? NULL : fdopendir(fd);
	const struct dirent *entry = NULL;

	while (all && (entry = readdir(all)) != NULL && !text_eq(entry->d_name, name))
		continue;
	if (all)
		closedir(all);
	else if (fd >= 0)
		close(fd);
	return entry != NULL;
}

/* --- steps; each returns FILES_DIRECTORY if the walk can continue --- */

static enum files_kind follow_link(struct walk *w, const char *name)
{
	char target[sizeof(w->path)];
	ssize_t n = readlinkat(w->directories[w->depth], name, target, sizeof(target));
	size_t rest = strlen(w->rest) + 1;

	if (n <= 0)
		return kind_of_error();
	if (target[0] == '/' || ++w->n_links > LINKS_MAX || (size_t)n + rest > sizeof(w->path))
		return FILES_UNSUITABLE;
	memmove(w->path + n, w->rest, rest);
	w->rest = memcpy(w->path, target, (size_t)n);
	return FILES_DIRECTORY;
}

static enum files_kind step_up(struct walk *w)
{
	if (w->depth == 0)
		return FILES_UNSUITABLE;
	close(w->directories[w->depth--]);
	return FILES_DIRECTORY;
}

static enum files_kind enter(struct walk *w, const char *name, struct files_entry *e)
{
	int fd;

	if (w->depth + 1 == DEPTH_MAX)
		return FILES_MISSING;
	fd = openat(w->directories[w->depth], name, O_PATH | O_DIRECTORY | O_NOFOLLOW);
	if (fd < 0) /* for a file, readlinkat() then fails with EINVAL */
		return errno == ENOTDIR ? follow_link(w, name) : kind_of_error();
	w->directories[++w->depth] = fd;
	return fstat(fd, &e->st) < 0 ? FILES_FAILED : kind_of(&e->st);
}

/* The name is tested before it is opened, because opening a pipe or a device has effects. It is tested
 * again afterwards, because it may have been replaced. */
static enum files_kind open_last(struct walk *w, const char *name, struct files_entry *e)
{
	int directory = w->directories[w->depth];

	if (fstatat(directory, name, &e->st, AT_SYMLINK_NOFOLLOW) < 0)
		return kind_of_error();
	if (S_ISLNK(e->st.st_mode))
		return follow_link(w, name);
	if (S_ISDIR(e->st.st_mode))
		return enter(w, name, e);
	if (kind_of(&e->st) != FILES_REGULAR)
		return kind_of(&e->st);
	e->fd = openat(directory, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY);
	if (e->fd < 0)
		return kind_of_error();
	if (fstat(e->fd, &e->st) == 0 && kind_of(&e->st) == FILES_REGULAR)
		return FILES_REGULAR;
	files_entry_release(e);
	return FILES_UNSUITABLE;
}

static enum files_kind step_down(struct walk *w, const char *name, struct files_entry *e)
{
	int directory = w->directories[w->depth];

	if (w->is_exact && may_be_respelled(directory, name) && !is_listed(directory, name))
		return FILES_MISSING;
	return w->rest[0] ? enter(w, name, e) : open_last(w, name, e);
}

static enum files_kind step(struct walk *w, struct files_entry *e)
{
	char name[NAME_MAX + 1];
	size_t n;

	w->rest += strspn(w->rest, "/");
	n = strcspn(w->rest, "/");
	if (n > NAME_MAX)
		return FILES_UNSUITABLE;
	*(char *)mempcpy(name, w->rest, n) = '\0';
	w->rest += n;
	if (n == 0 || text_eq(name, "."))
		return FILES_DIRECTORY;
	return text_eq(name, "..") ? step_up(w) : step_down(w, name, e);
}

struct files_entry files_lookup(int root, const char *path, bool is_exact)
{
	struct files_entry e = {.kind = FILES_DIRECTORY, .fd = -1};
	size_t size = strlen(path) + 1;
	struct walk w;

	if (size > sizeof(w.path))
		return (struct files_entry){.kind = FILES_UNSUITABLE, .fd = -1};
	w.directories[0] = root;
	w.depth = w.n_links = 0;
	w.is_exact = is_exact;
	w.rest = memcpy(w.path, path, size);
	while (e.kind == FILES_DIRECTORY && w.rest[0])
		e.kind = step(&w, &e);
	if (e.kind == FILES_DIRECTORY) {
		e.fd = w.depth > 0 ? w.directories[w.depth--] : dup(root);
		if (e.fd < 0 || fstat(e.fd, &e.st) < 0) {
			files_entry_release(&e);
			e.kind = FILES_FAILED;
		}
	}
	while (w.depth > 0)
		step_up(&w);
	return e;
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
		return files_lookup(c->root, path, is_exact);
	if (!is_at(c, span_of(path, n), is_exact)) {
		files_cursor_clear(c);
		*(char *)mempcpy(c->_path, path, n) = '\0';
		e = files_lookup(c->root, c->_path, is_exact);
		if (e.kind != FILES_DIRECTORY) /* with the slash, it cannot be a file */
			return e;
		c->_directory = e.fd;
		c->_is_exact = is_exact;
	}
	e = files_lookup(c->_directory, name, is_exact);
	/* A link may leave the directory, and still stay within the folder. */
	return e.kind == FILES_UNSUITABLE ? files_lookup(c->root, path, is_exact) : e;
}
