#define _GNU_SOURCE /* pthread_timedjoin_np */
#include "log/writer.h"

#include "base/list.h"
#include "base/thread_setup.h"
#include "sandbox/call.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Lines, or a request if `size` is 0. */
struct entry {
	struct list node;
	enum log_request request;
	uint64_t weight;
	size_t size;
	char lines[];
};

struct log_writer {
	struct log_sink sink; /* owner: the thread */
	pthread_t thread;
	size_t queue_max;
	_Atomic uint64_t busy_since_us;

	/* under the lock, which is never held during I/O */
	pthread_mutex_t lock;
	pthread_cond_t changed;
	struct list queue;
	size_t queued; /* bytes, including the entry in progress */
	bool is_requested[LOG_REQUESTS];
	bool has_started, has_own_table, must_finish;
	struct log_writer_news news;
};

/* --- the thread --- */

/* Keeps the log file out of the other threads' descriptor table. On NFS and FUSE, closing it waits for the
 * server, and a killed process would hold its sockets meanwhile. */
static bool unshare_descriptors(int fd)
{
#ifndef __SANITIZE_THREAD__ /* TSan assumes a single table */
	return thread_unshare_descriptors(fd, keeper_socket());
#else
	(void)fd;
	return false;
#endif
}

static void note_loss(struct log_writer *w, uint64_t lines, uint64_t weight, int error)
{
	w->news.lost += weight ? weight : lines;
	w->news.is_failing = true;
	w->news.error = error;
}

static void write_lines(struct log_writer *w, const struct entry *e)
{
	int error = w->sink.fd < 0 ? log_sink_reopen(&w->sink) : 0;
	size_t lost = error ? log_count_lines(e->lines, e->size)
			    : log_sink_write(&w->sink, e->lines, e->size);

	pthread_mutex_lock(&w->lock);
	w->queued -= sizeof(*e) + e->size;
	if (lost > 0)
		note_loss(w, lost, e->weight, error ? error : w->sink.error);
	else if (w->queued == 0)
		w->news.is_failing = false;
	pthread_mutex_unlock(&w->lock);
}

static void open_file(struct log_writer *w, enum log_request request)
{
	int error;

	if (request == LOG_FOLLOW && !log_sink_is_replaced(&w->sink))
		return;
	error = log_sink_reopen(&w->sink);
	pthread_mutex_lock(&w->lock);
	w->news.has_opened = true;
	w->news.is_reported |= request == LOG_REOPEN;
	w->news.open_error = error;
	pthread_mutex_unlock(&w->lock);
}

/* Returns NULL when the thread should exit. */
static struct entry *next_entry(struct log_writer *w)
{
	struct entry *e = NULL;

	pthread_mutex_lock(&w->lock);
	while (list_is_empty(&w->queue) && !w->must_finish)
		pthread_cond_wait(&w->changed, &w->lock);
	if (!list_is_empty(&w->queue)) {
		e = container_of(w->queue.next, struct entry, node);
		list_del(&e->node);
		if (e->size == 0)
			w->is_requested[e->request] = false;
	}
	pthread_mutex_unlock(&w->lock);
	return e;
}

static void *run(void *arg)
{
	struct log_writer *w = arg;
	bool has_own_table = unshare_descriptors(w->sink.fd);

	pthread_mutex_lock(&w->lock);
	w->has_started = true;
	w->has_own_table = has_own_table;
	pthread_cond_signal(&w->changed);
	pthread_mutex_unlock(&w->lock);
	for (struct entry *e; (e = next_entry(w));) {
		w->busy_since_us = mono_now().us;
		if (e->size > 0)
			write_lines(w, e);
		else
			open_file(w, e->request);
		w->busy_since_us = 0;
		free(e);
	}
	log_sink_close(&w->sink);
	return NULL;
}

/* --- for control --- */

/* Closes the other threads' copy of `fd`, once the writer has its own. */
static void hand_over(struct log_writer *w, int fd)
{
	pthread_mutex_lock(&w->lock);
	while (!w->has_started)
		pthread_cond_wait(&w->changed, &w->lock);
	pthread_mutex_unlock(&w->lock);
	if (w->has_own_table)
		close(fd);
}

struct log_writer *log_writer_new(const struct log_sink *sink, const char *name, size_t queue_bytes)
{
	struct log_writer *w = calloc(1, sizeof(*w));
	int error = ENOMEM;

	if (!w)
		return NULL;
	w->sink = *sink;
	w->sink.path = sink->path ? strdup(sink->path) : NULL;
	w->queue_max = queue_bytes;
	list_init(&w->queue);
	pthread_mutex_init(&w->lock, NULL);
	pthread_cond_init(&w->changed, NULL);
	if (w->sink.path || !sink->path)
		error = thread_start_named(&w->thread, name, run, w);
	if (error) {
		free(w->sink.path);
		log_writer_free(w);
		errno = error;
		return NULL;
	}
	if (sink->path && sink->fd >= 0)
		hand_over(w, sink->fd);
	return w;
}

void log_writer_add(struct log_writer *w, const char *lines, size_t n, uint64_t weight)
{
	struct entry *e = malloc(sizeof(*e) + n);

	if (e) {
		*e = (struct entry){.weight = weight, .size = n};
		memcpy(e->lines, lines, n);
	}
	pthread_mutex_lock(&w->lock);
	if (e && w->queued + sizeof(*e) + n <= w->queue_max) {
		w->queued += sizeof(*e) + n;
		list_add_tail(&w->queue, &e->node);
	} else {
		note_loss(w, log_count_lines(lines, n), weight, e ? LOG_QUEUE_FULL : ENOMEM);
		free(e);
	}
	pthread_mutex_unlock(&w->lock);
	pthread_cond_signal(&w->changed);
}

void log_writer_request(struct log_writer *w, enum log_request request)
{
	struct entry *e;

	pthread_mutex_lock(&w->lock);
	e = w->is_requested[request] ? NULL : calloc(1, sizeof(*e));
	if (e) {
		e->request = request;
		w->is_requested[request] = true;
		list_add_tail(&w->queue, &e->node);
	}
	pthread_mutex_unlock(&w->lock);
	pthread_cond_signal(&w->changed);
}

struct log_writer_news log_writer_collect(struct log_writer *w)
{
	struct log_writer_news news;

	pthread_mutex_lock(&w->lock);
	news = w->news;
	w->news = (struct log_writer_news){.is_failing = news.is_failing, .error = news.error};
	pthread_mutex_unlock(&w->lock);
	return news;
}

struct mono log_writer_busy_since(const struct log_writer *w)
{
	return (struct mono){w->busy_since_us};
}

bool log_writer_finish(struct log_writer *w, unsigned wait_ms)
{
	struct timespec end;

	pthread_mutex_lock(&w->lock);
	w->must_finish = true;
	pthread_mutex_unlock(&w->lock);
	pthread_cond_signal(&w->changed);
	if (wait_ms == 0)
		return pthread_tryjoin_np(w->thread, NULL) == 0;
	clock_gettime(CLOCK_REALTIME, &end);
	end.tv_nsec += (long)(wait_ms % 1000) * 1000000;
	end.tv_sec += wait_ms / 1000 + end.tv_nsec / 1000000000;
	end.tv_nsec %= 1000000000;
	return pthread_timedjoin_np(w->thread, NULL, &end) == 0;
}

void log_writer_free(struct log_writer *w)
{
	pthread_cond_destroy(&w->changed);
	pthread_mutex_destroy(&w->lock);
	free(w);
}
