#include "control/monitoring/traffic/file.h"

#include "base/textfile.h"
#include "control/core/store/store.h"
#include "control/monitoring/traffic/padding.h"
#include "log/log.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <time.h>
#include <unistd.h>

enum { FILE_BYTES_MAX = 32 << 20, LOCK_TRIES = 250, LOCK_PAUSE_MS = 20 };
enum {
	LINE_BYTES = 100, /* a typical series in a patch, with one day and one month */
	PADDED_SAVES_MIN = 3,
};

static bool fail(struct traffic_update *u, int error)
{
	snprintf(u->error, sizeof(u->error), "%s", strerror(error));
	return false;
}

static const char *path_of(const struct traffic_update *u, const char *suffix, char buf[PATH_MAX])
{
	snprintf(buf, PATH_MAX, "%s/" TRAFFIC_FILE "%s", u->dir, suffix);
	return buf;
}

static struct stat stat_file(int dir)
{
	struct stat st;

	return fstatat(dir, TRAFFIC_FILE, &st, 0) == 0 ? st : (struct stat){0};
}

static bool is_same(const struct stat *a, const struct stat *b)
{
	return a->st_ino == b->st_ino && a->st_size == b->st_size &&
	       a->st_mtim.tv_sec == b->st_mtim.tv_sec && a->st_mtim.tv_nsec == b->st_mtim.tv_nsec;
}

/* Gives up after a while, because the lock's holder may be suspended. */
static bool lock(struct traffic_update *u, int dir)
{
	for (unsigned i = 0; flock(dir, LOCK_EX | LOCK_NB) < 0; i++) {
		if (errno != EWOULDBLOCK || i == LOCK_TRIES)
			return fail(u, errno);
		nanosleep(&(struct timespec){.tv_nsec = LOCK_PAUSE_MS * 1000000L}, NULL);
	}
	return true;
}

/* With a link, the file keeps its name until it is replaced, so that a second crash or a full disk
 * loses nothing. */
static void keep_copy(const char *path, const char *bad, int dir)
{
	unlink(bad);
	if (link(path, bad) == 0 || rename(path, bad) == 0)
		fsync(dir);
}

static bool parse(struct traffic_update *u, int dir, struct span text)
{
	char why[TRAFFIC_WHY_SIZE], path[PATH_MAX], bad[PATH_MAX];
	enum traffic_parse result = traffic_file_parse(text, &u->totals, why);

	if (result == TRAFFIC_PARSED)
		return true;
	if (result == TRAFFIC_DAMAGED && u->backup.n == 0)
		result = traffic_padding_recover(text, &u->totals);
	if (result == TRAFFIC_PARSED) {
		keep_copy(path_of(u, "", path), path_of(u, ".bad", bad), dir);
		memcpy(u->damage, why, sizeof(why));
		u->recovered = true;
		return true;
	}
	if (result != TRAFFIC_DAMAGED) {
		memcpy(u->error, why, sizeof(why));
		return false;
	}
	if (rename(path_of(u, "", path), path_of(u, ".bad", bad)) < 0)
		return fail(u, errno);
	memcpy(u->damage, why, sizeof(why));
	/* As unsaved bytes, the backup survives a failure to write the new file. */
	traffic_totals_merge(&u->backup, &u->unsaved);
	traffic_totals_release(&u->unsaved);
	u->unsaved = u->backup;
	u->backup = (struct traffic_totals){0};
	return true;
}

static bool write_patch(int fd, const struct traffic_patch *p)
{
	return pwrite(fd, p->bytes.buf, p->bytes.len, (off_t)p->offset) == (ssize_t)p->bytes.len &&
	       fdatasync(fd) == 0;
}

/* Returns false if the file must be replaced instead. A second link may be a backup, which must not
 * change. */
static bool patch(const struct traffic_update *u, const struct textfile *file)
{
	char path[PATH_MAX];
	struct traffic_patch p;
	struct stat now;
	bool ok;
	int fd;

	if (!traffic_padding_patch(span_of(file->text, file->size), &u->unsaved, &p))
		return false;
	fd = open(path_of(u, "", path), O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	ok = fd >= 0 && fstat(fd, &now) == 0 && now.st_nlink == 1 && is_same(&now, &file->stat);
	if (ok && !write_patch(fd, &p)) {
		ok = false;
		memset(p.bytes.buf, ' ',
			p.bytes.len); /* or the next attempt adds the bytes twice */
		write_patch(fd, &p);
	}
	if (fd >= 0)
		close(fd);
	textbuf_release(&p.bytes);
	return ok;
}

/* Returns 0 or an errno. `text` may be NULL. */
static int write_text(const struct traffic_update *u, int dir, const char *text)
{
	ino_t before = stat_file(dir).st_ino;
	int error = text ? store_write_now(u->dir, TRAFFIC_FILE, text) : ENOMEM;

	/* If only the final sync failed, the bytes are in the file and must not be added again. */
	return error && stat_file(dir).st_ino == before ? error : 0;
}

/* Padding doubles a replacement, so it pays only if it takes several saves like this one. */
static bool is_worth_padding(const struct traffic_update *u, size_t bytes)
{
	return bytes > STORE_SMALL_BYTES && bytes > u->unsaved.n * LINE_BYTES * PADDED_SAVES_MIN;
}

static bool replace(struct traffic_update *u, int dir)
{
	char *text = traffic_file_text(&u->totals);
	char *padded = text && is_worth_padding(u, strlen(text)) ? traffic_padding_add(text) : NULL;
	int error = 0;

	if (!padded || write_text(u, dir, padded) != 0) /* the disk may be nearly full */
		error = write_text(u, dir, text);
	free(padded);
	free(text);
	return !error || fail(u, error);
}

static bool save(struct traffic_update *u, int dir, const struct textfile *file)
{
	size_t n_loaded = u->totals.n;
	bool can_patch;

	if (u->unsaved.n > 0)
		traffic_totals_expire(&u->totals, traffic_day_of(log_wall_us()));
	can_patch = !u->damage[0] && n_loaded > 0 && u->totals.n == n_loaded;
	traffic_totals_drop_known(&u->unsaved, &u->totals);
	if (u->unsaved.n == 0 && !u->recovered)
		return true;
	traffic_totals_merge(&u->totals, &u->unsaved);
	if (!(can_patch && patch(u, file)) && !replace(u, dir))
		return false;
	traffic_totals_release(&u->unsaved);
	return true;
}

static bool load_and_save(struct traffic_update *u, int dir)
{
	char path[PATH_MAX];
	struct textfile file;
	int error;
	bool ok;

	error = textfile_read(path_of(u, "", path), FILE_BYTES_MAX, 0, &file);
	if (error && error != ENOENT)
		return fail(u, error);
	ok = (error || parse(u, dir, span_of(file.text, file.size))) && save(u, dir, &file);
	textfile_release(&file);
	if (!ok && u->recovered && stat_file(dir).st_ino)
		u->damage[0] = '\0'; /* the attempt that replaces the file reports it */
	return ok;
}

void traffic_file_update(struct traffic_update *u)
{
	int dir = open(u->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct stat now;

	u->loaded = u->recovered = false;
	u->error[0] = u->damage[0] = '\0';
	if (dir < 0) {
		if (u->unsaved.n > 0)
			fail(u, errno);
		return;
	}
	now = stat_file(dir);
	u->changed_by_other = !is_same(&now, &u->seen);
	if ((u->unsaved.n > 0 || u->changed_by_other) && lock(u, dir)) {
		u->loaded = load_and_save(u, dir);
		if (u->loaded) {
			u->seen = stat_file(dir);
			traffic_totals_release(&u->backup);
			traffic_totals_merge(&u->backup, &u->totals);
		}
		flock(dir, LOCK_UN); /* the keeper may still share the descriptor */
	}
	close(dir);
}
