#include "control/core/store/store.h"

#include "base/array.h"
#include "base/bug.h"
#include "base/thread_setup.h"
#include "base/thread_start.h"
#include "log/log.h"
#include "mailbox/mailbox.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* One file's next content. owner: control */
struct store_file {
	char *text;	  /* NULL: nothing to be written */
	size_t size;	  /* of `text` if it is binary, otherwise 0 */
	char *tail;	  /* data to append, or NULL; with `text`, an alternative to it */
	uint64_t first;	  /* the earliest write that this content holds */
	int error;	  /* of the last attempt; logged when it changes */
	struct stat left; /* after the last write, or zero; belongs to the thread with the job */
	char name[];	  /* never changes, so the writer thread may read it */
};

/* Owned by the control thread, except from submission until the writer thread replies. */
struct job {
	struct mail mail;
	struct store_file *file;
	char *text, *tail;
	size_t size;
	uint64_t first;
	int error;
};

struct store {
	/* owner: control */
	struct mailbox *mailbox;
	struct store_file **files;
	size_t n_files, files_room, turn; /* turn: the next file to write */
	int add_error;			  /* ENOMEM once a file could not be added to `files` */
	uint64_t writes;
	bool busy; /* the thread has the job */
	struct mono given_at;
	bool frozen, abandoned;
	struct list waiters;
	pthread_t thread;

	char dir[PATH_MAX]; /* never changes */
	struct job job;

	/* under the lock */
	pthread_mutex_t lock;
	pthread_cond_t changed;
	bool given, quit;
};

/* --- writing --- */

static int write_whole(int fd, const char *text, size_t n)
{
	while (n > 0) {
		ssize_t done = write(fd, text, n);

		if (done < 0 && errno != EINTR)
			return -1;
		if (done > 0) {
			text += done;
			n -= (size_t)done;
		}
	}
	return fsync(fd);
}

static int sync_directory(const char *dir)
{
	int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC), result;

	if (fd < 0)
		return errno;
	result = fsync(fd) < 0 ? errno : 0;
	close(fd);
	return result;
}

static int replace_now(const char *dir, const char *name, const char *bytes, size_t size)
{
	char path[PATH_MAX], temporary[PATH_MAX];
	int fd, result;

	if (snprintf(path, sizeof(path), "%s/%s", dir, name) >= (int)sizeof(path) ||
		snprintf(temporary, sizeof(temporary), "%s.new", path) >= (int)sizeof(temporary))
		return ENAMETOOLONG;
	/* Another user may own the directory, and have put a link there. */
	fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
	if (fd < 0)
		return errno;
	result = write_whole(fd, bytes, size) < 0 ? errno : 0;
	if (close(fd) < 0 && result == 0)
		result = errno;
	if (result == 0 && rename(temporary, path) < 0)
		result = errno;
	if (result == 0)
		return sync_directory(dir);
	unlink(temporary);
	return result;
}

int store_write_now(const char *dir, const char *name, const char *text)
{
	return replace_now(dir, name, text, strlen(text));
}

/* Does not create the file, which would then lack its header. */
static int append_now(const char *dir, const char *name, const char *text)
{
	char path[PATH_MAX];
	int fd, result;

	if (snprintf(path, sizeof(path), "%s/%s", dir, name) >= (int)sizeof(path))
		return ENAMETOOLONG;
	fd = open(path, O_WRONLY | O_APPEND | O_CLOEXEC);
	if (fd < 0)
		return errno;
	result = write_whole(fd, text, strlen(text)) < 0 ? errno : 0;
	if (close(fd) < 0 && result == 0)
		result = errno;
	return result;
}

/* A second link may be a backup, which must not change. */
static bool is_untouched(int fd, const struct stat *left)
{
	struct stat now;

	return fstat(fd, &now) == 0 && now.st_nlink == 1 && now.st_ino == left->st_ino &&
	       now.st_size == left->st_size && now.st_ctim.tv_sec == left->st_ctim.tv_sec &&
	       now.st_ctim.tv_nsec == left->st_ctim.tv_nsec;
}

/* Returns false if the file must be replaced by a text of `size` bytes instead. */
static bool try_tail(const char *path, const struct job *job, size_t size)
{
	const struct stat *left = &job->file->left;
	size_t n = strlen(job->tail);
	bool ok;
	int fd;

	if ((size_t)left->st_size + n >= 2 * size)
		return false;
	fd = open(path, O_WRONLY | O_APPEND | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	if (fd < 0)
		return false;
	ok = is_untouched(fd, left);
	if (ok && write_whole(fd, job->tail, n) < 0) {
		ok = false;
		if (ftruncate(fd, left->st_size) == 0) /* a full disk leaves no partial line */
			fsync(fd);
	}
	return close(fd) == 0 && ok;
}

static int update_now(const char *dir, const struct job *job)
{
	size_t size = job->size ? job->size : strlen(job->text);
	struct store_file *f = job->file;
	char path[PATH_MAX];
	int error = 0;

	if (snprintf(path, sizeof(path), "%s/%s", dir, f->name) >= (int)sizeof(path))
		return ENAMETOOLONG;
	if (!job->tail || !try_tail(path, job, size))
		error = replace_now(dir, f->name, job->text, size);
	if (error || lstat(path, &f->left) < 0)
		f->left = (struct stat){0};
	return error;
}

static int do_job(const struct store *s, const struct job *job)
{
	if (job->error)
		return job->error;
	return job->text ? update_now(s->dir, job) : append_now(s->dir, job->file->name, job->tail);
}

/* Returns false when the thread should exit. */
static bool next_job(struct store *s)
{
	bool given;

	pthread_mutex_lock(&s->lock);
	while (!s->given && !s->quit)
		pthread_cond_wait(&s->changed, &s->lock);
	given = s->given;
	s->given = false;
	pthread_mutex_unlock(&s->lock);
	return given;
}

static void *write_files(void *arg)
{
	struct store *s = arg;

	while (next_job(s)) {
		s->job.error = do_job(s, &s->job);
		mailbox_send(s->mailbox, &s->job.mail);
	}
	return NULL;
}

/* --- turns --- */

static void give_job(struct store *s)
{
	pthread_mutex_lock(&s->lock);
	s->given = true;
	pthread_cond_signal(&s->changed);
	pthread_mutex_unlock(&s->lock);
}

static bool is_waiting(const struct store_file *f)
{
	return f->text || f->tail;
}

/* Moves the file's pending data into the job. */
static void take(struct store *s, struct store_file *f)
{
	s->job.file = f;
	s->job.error = f->text ? 0 : f->error; /* never append to a partial line */
	s->job.text = f->text;
	s->job.tail = f->tail;
	s->job.size = f->size;
	s->job.first = f->first;
	f->text = f->tail = NULL;
}

static void start_next(struct store *s)
{
	if (s->frozen)
		return;
	for (size_t i = 0; i < s->n_files; i++) {
		struct store_file *f = s->files[(s->turn + i) % s->n_files];

		if (!is_waiting(f))
			continue;
		s->turn = (s->turn + i + 1) % s->n_files;
		take(s, f);
		s->busy = true;
		s->given_at = mono_now();
		give_job(s);
		return;
	}
}

/* The earliest write that is not on disk yet. */
static uint64_t earliest(const struct store *s)
{
	uint64_t first = s->busy ? s->job.first : UINT64_MAX;

	for (size_t i = 0; i < s->n_files; i++)
		if (is_waiting(s->files[i]) && s->files[i]->first < first)
			first = s->files[i]->first;
	return first;
}

static void call_waiters(struct store *s)
{
	uint64_t first = earliest(s);
	struct list due;

	list_init(&due);
	list_for_each_safe (it, &s->waiters) {
		struct store_waiter *w = container_of(it, struct store_waiter, _node);

		if (w->_until < first) {
			list_del(it);
			list_add_tail(&due, it);
		}
	}
	while (!list_is_empty(&due)) {
		struct store_waiter *w = container_of(due.next, struct store_waiter, _node);

		list_del(&w->_node);
		w->cb(w->arg);
	}
}

static void finish_job(struct store *s)
{
	struct store_file *f = s->job.file;

	if (s->job.error && s->job.error != f->error && !s->abandoned)
		log_warning("state", "%s/%s: %s: runtime state will not survive a restart", s->dir,
			f->name, strerror(s->job.error));
	else if (!s->job.error && f->error)
		log_notice("state", "%s/%s can be written again", s->dir, f->name);
	f->error = s->job.error;
	free(s->job.text);
	free(s->job.tail);
	s->job.text = s->job.tail = NULL;
	s->busy = false;
}

static void on_written(struct mail *batch, void *arg)
{
	struct store *s = arg;

	(void)batch; /* the one job */
	finish_job(s);
	start_next(s);
	call_waiters(s);
}

/* --- for control --- */

static struct store_file *find(const struct store *s, const char *name)
{
	for (size_t i = 0; i < s->n_files; i++)
		if (strcmp(s->files[i]->name, name) == 0)
			return s->files[i];
	return NULL;
}

static void count_write(struct store *s, struct store_file *f)
{
	s->writes++;
	if (!is_waiting(f))
		f->first = s->writes;
}

/* Counts a write, and returns its file, which is added on first use. Returns NULL if out of memory. */
static struct store_file *begin_write(struct store *s, const char *name)
{
	struct store_file *f = find(s, name);

	if (!f) {
		if (!ARRAY_RESERVE(s->files, s->files_room, s->n_files + 1) ||
			!(f = calloc(1, sizeof(*f) + strlen(name) + 1))) {
			s->add_error = ENOMEM;
			return NULL;
		}
		memcpy(f->name, name, strlen(name) + 1);
		s->files[s->n_files++] = f;
	}
	count_write(s, f);
	return f;
}

static void queue_replacement(struct store *s, const char *name, char *text, size_t size)
{
	struct store_file *f = begin_write(s, name);

	if (!f)
		return free(text);
	free(f->text);
	free(f->tail);
	f->text = text;
	f->size = size;
	f->tail = NULL;
	if (!s->busy)
		start_next(s);
}

void store_write(struct store *s, const char *name, char *text)
{
	queue_replacement(s, name, text, 0);
}

void store_write_bytes(struct store *s, const char *name, void *bytes, size_t size)
{
	BUG_ON(size == 0);
	queue_replacement(s, name, bytes, size);
}

/* Appends `text` to `before`, which may be NULL. Takes ownership of both. */
static char *join(char *before, char *text)
{
	size_t n = before ? strlen(before) : 0;
	char *both = before ? realloc(before, n + strlen(text) + 1) : text;

	if (before && both) {
		memcpy(both + n, text, strlen(text) + 1);
		free(text);
	}
	return both;
}

void store_append(struct store *s, const char *name, char *text)
{
	struct store_file *f = begin_write(s, name);
	char **where, *both;

	if (!f)
		return free(text);
	where = f->text ? &f->text : &f->tail;
	both = join(*where, text);
	if (both) {
		*where = both;
	} else {
		f->error = ENOMEM; /* forces a full rewrite */
		free(text);
	}
	if (!s->busy)
		start_next(s);
}

void store_update(struct store *s, const char *name, char *text, char *tail)
{
	struct store_file *f = find(s, name);
	bool must_replace = !f || (f->text && !f->tail);
	char *both = must_replace ? NULL : join(f->tail, tail);

	if (!both) {
		free(tail);
		return store_write(s, name, text);
	}
	count_write(s, f);
	free(f->text);
	f->text = text;
	f->tail = both;
	if (!s->busy)
		start_next(s);
}

int store_error(const struct store *s, const char *name)
{
	const struct store_file *f = find(s, name);

	return f ? f->error : s->add_error;
}

bool store_wait(struct store *s, struct store_waiter *waiter)
{
	if (!s->busy)
		return false;
	BUG_ON(waiter->_node.next && !list_is_empty(&waiter->_node));
	waiter->_until = s->writes;
	list_add_tail(&s->waiters, &waiter->_node);
	return true;
}

struct mono store_busy_since(const struct store *s)
{
	return s->busy ? s->given_at : (struct mono){0};
}

uint64_t store_writes(const struct store *s)
{
	return s->writes;
}

void store_cancel(struct store_waiter *waiter)
{
	if (waiter->_node.next)
		list_del(&waiter->_node);
}

/* --- life --- */

static bool start_thread(struct store *s)
{
	return thread_start_named(&s->thread, "store", write_files, s) == 0;
}

struct store *store_new(struct event_base *base, const char *dir)
{
	struct store *s = calloc(1, sizeof(*s));

	if (!s)
		return NULL;
	snprintf(s->dir, sizeof(s->dir), "%s", dir);
	list_init(&s->waiters);
	pthread_mutex_init(&s->lock, NULL);
	pthread_cond_init(&s->changed, NULL);
	s->mailbox = mailbox_new(base, on_written, s);
	if (s->mailbox && start_thread(s))
		return s;
	mailbox_free(s->mailbox, NULL, NULL);
	pthread_cond_destroy(&s->changed);
	pthread_mutex_destroy(&s->lock);
	free(s);
	return NULL;
}

static void end_thread(struct store *s)
{
	pthread_mutex_lock(&s->lock);
	s->quit = true;
	pthread_cond_signal(&s->changed);
	pthread_mutex_unlock(&s->lock);
	pthread_join(s->thread, NULL);
}

/* Writes the remaining data synchronously, after the writer thread has finished. */
static void write_rest(struct store *s)
{
	if (s->busy)
		finish_job(s);
	for (size_t i = 0; i < s->n_files; i++) {
		struct store_file *f = s->files[i];

		if (!is_waiting(f))
			continue;
		take(s, f);
		s->job.error = s->abandoned ? ECANCELED : do_job(s, &s->job);
		finish_job(s);
	}
}

void store_freeze(struct store *s)
{
	s->frozen = true;
}

void store_thaw(struct store *s)
{
	s->frozen = false;
	if (!s->busy)
		start_next(s);
}

void store_abandon(struct store *s)
{
	s->frozen = s->abandoned = true;
}

void store_free(struct store *s)
{
	if (!s)
		return;
	end_thread(s);
	write_rest(s);
	for (size_t i = 0; i < s->n_files; i++)
		free(s->files[i]);
	free(s->files);
	mailbox_free(s->mailbox, NULL, NULL);
	pthread_cond_destroy(&s->changed);
	pthread_mutex_destroy(&s->lock);
	free(s);
}
