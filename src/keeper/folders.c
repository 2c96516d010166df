/*
 * Connects the serving process to the aegislb-files of a folder (doc/internals/static-files.md).
 *
 * Storage can hang, so one thread at a time owns a folder. Other requests join the folder's queue, and leave
 * their threads free. `lock` protects the list of folders, and the members that struct folder marks so.
 */
#include "config-build.h"

#include "base/fnv.h"
#include "base/mono.h"
#include "keeper/folder_helper.h"
#include "keeper/requests.h"
#include "paths/folder.h"
#include "sandbox/landlock.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
	GAP_MS = 1000,	 /* connections wait this long for a folder that a deploy has moved away */
	STUCK_MS = 1000, /* in opening the folder, before another thread may take over */
	START_MS = 200,	 /* a helper that cannot start has exited by then */
	RETRY_MS = 25,	 /* while connections wait */
	FORGET_MS = 60000, /* without a request, before a folder's fault is forgotten */
};

struct waiting {
	struct list node;
	int call;
	enum keeper_folder_use use;
};

struct folder {
	/* Under the lock */
	struct list node, queue;
	unsigned n_threads; /* that refer to it */
	unsigned turn;	    /* grows with each new owner */
	bool has_owner, is_link_being_read;
	struct mono asked_at;
	struct mono opening_since; /* 0: the owner is not waiting for the folder's storage */
	uint64_t link;		   /* first_link(), as of then */

	/* The owner's, and under the lock while there is none */
	struct list batch;
	struct folder_helper *helper; /* NULL: none */
	struct stat root;	      /* that the helper serves */
	struct mono missing_since;    /* 0: it exists */

	char path[];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct list folders = {&folders, &folders}; /* those with a thread, a helper or a fault */
static int landlock_error;

static void test_landlock(void)
{
	landlock_error = landlock_try();
}

static bool has_passed(struct mono since, unsigned ms)
{
	return mono_reached(mono_now(), mono_add_ms(since, ms));
}

static bool has_left(int peer)
{
	return poll(&(struct pollfd){.fd = peer}, 1, 0) > 0;
}

static void waiting_free(struct waiting *w)
{
	list_del(&w->node);
	close(w->call);
	free(w);
}

/* --- helpers --- */

static bool helper_is(const struct folder *f, enum folder_helper_state state)
{
	return f->helper && folder_helper_state(f->helper) == state;
}

static void dismiss_helper(struct folder *f)
{
	folder_helper_dismiss(f->helper);
	f->helper = NULL;
}

/* Call it with the lock. */
static void free_if_unused(struct folder *f)
{
	if (f->n_threads > 0 || helper_is(f, FOLDER_HELPER_RUNNING))
		return;
	if ((f->missing_since.us || helper_is(f, FOLDER_HELPER_FAILED)) &&
		!has_passed(f->asked_at, FORGET_MS))
		return;
	dismiss_helper(f);
	list_del(&f->node);
	free(f);
}

static void on_helper_exit(void)
{
	pthread_mutex_lock(&lock);
	list_for_each_safe (it, &folders)
		free_if_unused(container_of(it, struct folder, node));
	pthread_mutex_unlock(&lock);
}

/* Returns 0 or a negative errno. */
static int replace_helper(const struct keeper *k, struct folder *f, int root)
{
	dismiss_helper(f);
	return folder_helper_start(&(struct folder_helper_setup){k->files_program, f->path, root,
					   landlock_error == 0, on_helper_exit},
		&f->helper);
}

/* Tells a helper that has crashed once from one that cannot run. Returns 0 or a negative errno. */
static int retry_failed_helper(const struct keeper *k, struct folder *f, int root)
{
	int error;

	if (!helper_is(f, FOLDER_HELPER_FAILED))
		return 0;
	error = replace_helper(k, f, root);
	return !error && folder_helper_await_exit(f->helper, START_MS) ? -PATHS_HELPER_ENDS : error;
}

static int connect_to_helper(const struct keeper *k, struct folder *f, int root)
{
	int result = f->helper ? folder_helper_connect(f->helper) : -EPIPE;

	if (result != -EPIPE)
		return result;
	result = replace_helper(k, f, root);
	if (result == 0)
		result = folder_helper_connect(f->helper);
	return result == -EPIPE ? -PATHS_HELPER_ENDS : result;
}

static int test_helper(const struct keeper *k, struct folder *f)
{
	if (access(k->files_program, X_OK) < 0)
		return -PATHS_HELPER_MISSING;
	if (f->helper && folder_helper_hangs(f->helper))
		return -PATHS_HELPER_HANGS;
	return landlock_error;
}

/* --- a folder's owner --- */

/* Hashes the target of the first symbolic link in a path, without touching the storage that it leads to. */
static uint64_t first_link(const char *path)
{
	char start[PATH_MAX], target[PATH_MAX];
	ssize_t n = 0;

	for (size_t end = 0; path[end] && n <= 0;) {
		end += 1 + strcspn(path + end + 1, "/");
		*(char *)mempcpy(start, path, end) = '\0';
		n = readlink(start, target, sizeof(target));
	}
	return n > 0 ? fnv64(FNV64_START, span_of(target, (size_t)n)) : 0;
}

/* Returns false if the request must wait. `root` is the folder or a negative errno. */
static bool reply(struct keeper *k, struct folder *f, int root, const struct waiting *w)
{
	struct keeper_call call = {.keeper = k, .socket = w->call, .reply_fd = -1};
	bool connects = w->use == KEEPER_FOLDER_CONNECT;
	int result = root;

	if (connects && root == -ENOENT && !has_passed(f->missing_since, GAP_MS))
		return false;
	if (root >= 0)
		result = connects ? keeper_pass(&call, connect_to_helper(k, f, root))
				  : test_helper(k, f);
	if (result == -EAGAIN && f->helper)
		return false;
	keeper_reply(&call, result, span_str(""));
	return true;
}

/* `st` describes `root`, and is zeroed if that is a negative errno. */
static void serve_batch(struct keeper *k, struct folder *f, int root, const struct stat *st)
{
	int error;

	if (root < 0 || st->st_dev != f->root.st_dev || st->st_ino != f->root.st_ino)
		dismiss_helper(f);
	f->root = *st;
	if (root != -ENOENT || f->missing_since.us == 0)
		f->missing_since = root == -ENOENT ? mono_now() : (struct mono){0};
	error = retry_failed_helper(k, f, root);
	list_for_each_safe (it, &f->batch) {
		struct waiting *w = container_of(it, struct waiting, node);

		if (has_left(w->call) || reply(k, f, error ? error : root, w))
			waiting_free(w);
	}
	if (list_is_empty(&f->batch))
		return;
	if (f->helper)
		folder_helper_await_room(f->helper, RETRY_MS);
	else
		poll(NULL, 0, RETRY_MS);
}

/* Serves the requests that are queued now. The folder is opened after all have arrived, so each sees a deploy
 * that came before it. Call it with the lock, which it releases meanwhile. */
static void serve_queue(struct keeper *k, struct folder *f)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	unsigned turn = f->turn;
	char real[PATH_MAX];
	struct stat st = {0};
	uint64_t link;
	bool is_owner;
	int root;

	list_for_each_safe (it, &f->queue) {
		list_del(it);
		list_add_tail(&f->batch, it);
	}
	pthread_mutex_unlock(&lock);
	pthread_once(&once, test_landlock);
	link = first_link(f->path);

	pthread_mutex_lock(&lock);
	f->link = link;
	f->opening_since = mono_now();
	pthread_mutex_unlock(&lock);
	root = paths_folder_open(f->path, real);
	if (root >= 0)
		fstat(root, &st);
	pthread_mutex_lock(&lock);
	is_owner = f->turn == turn;
	if (is_owner)
		f->opening_since.us = 0;
	pthread_mutex_unlock(&lock);

	if (is_owner)
		serve_batch(k, f, root, &st);
	if (root >= 0)
		close(root);
	pthread_mutex_lock(&lock);
}

/* --- requests --- */

static struct folder *find_or_add(const char *path)
{
	struct folder *f;

	list_for_each_safe (it, &folders) {
		f = container_of(it, struct folder, node);
		if (text_eq(f->path, path))
			return f;
		if (f->n_threads == 0 && !f->helper)
			free_if_unused(f);
	}
	f = calloc(1, sizeof(*f) + strlen(path) + 1);
	if (!f)
		return NULL;
	memcpy(f->path, path, strlen(path) + 1);
	list_init(&f->queue);
	list_init(&f->batch);
	list_add_tail(&folders, &f->node);
	return f;
}

/* The oldest requests time out first, so this bounds the queue of a folder that hangs. */
static void drop_abandoned(struct folder *f)
{
	list_for_each_safe (it, &f->queue) {
		struct waiting *w = container_of(it, struct waiting, node);

		if (!has_left(w->call))
			return;
		waiting_free(w);
	}
}

/* Tests whether the owner hangs in a release that the path no longer leads to. Releases the lock meanwhile. */
static bool is_owner_left_behind(struct folder *f)
{
	struct mono since = f->opening_since;
	uint64_t link;

	if (since.us == 0 || f->is_link_being_read || !has_passed(since, STUCK_MS))
		return false;
	f->is_link_being_read = true;
	pthread_mutex_unlock(&lock);
	link = first_link(f->path);
	pthread_mutex_lock(&lock);
	f->is_link_being_read = false;
	return f->opening_since.us == since.us && link != f->link;
}

static void take_over(struct keeper *k, struct folder *f)
{
	unsigned turn = ++f->turn;

	f->has_owner = true;
	f->opening_since.us = 0;
	while (f->turn == turn && !(list_is_empty(&f->queue) && list_is_empty(&f->batch)))
		serve_queue(k, f);
	if (f->turn == turn)
		f->has_owner = false;
}

static void join_queue(struct keeper *k, struct folder *f, struct waiting *w)
{
	drop_abandoned(f);
	list_add_tail(&f->queue, &w->node);
	f->asked_at = mono_now();
	f->n_threads++;
	if (!f->has_owner || is_owner_left_behind(f))
		take_over(k, f);
	f->n_threads--;
	free_if_unused(f);
}

int serve_folder(struct keeper_call *call)
{
	struct waiting *w;
	struct folder *f;

	if (!policy_has(&call->keeper->policy, NEED_FOLDER, call->request.args[0]))
		return KEEPER_DENIED;
	w = malloc(sizeof(*w));
	if (!w)
		return -ENOMEM;
	*w = (struct waiting){.call = call->socket, .use = call->request.number};
	pthread_mutex_lock(&lock);
	f = find_or_add(call->request.args[0]);
	if (f) {
		call->socket = -1;
		join_queue(call->keeper, f, w);
	} else {
		free(w);
	}
	pthread_mutex_unlock(&lock);
	return f ? 0 : -ENOMEM;
}
