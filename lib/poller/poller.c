#include "poller/poller.h"

#include "base/array.h"

#include <limits.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

enum { BATCH = 256, SIZE_MIN = 256 };

/* The state of one descriptor, indexed by its number. */
struct fd_entry {
	struct watch *watch; /* may be NULL while epoll keeps the descriptor for reuse */
	uint32_t number;     /* serial number of the epoll registration; 0 if none */
	uint32_t events;     /* registered events: EPOLLIN, EPOLLOUT */
};

struct poller {
	int fd;
	int batch;		   /* the most events of one run */
	_Atomic uint64_t *counter; /* of callbacks; may be NULL */
	struct fd_entry *entries;
	size_t size;
	uint64_t *priority; /* epoll keys of the priority watches */
	size_t n_priority, priority_size;
	uint32_t last;	  /* the latest registration number */
	bool is_in_batch; /* `events` has entries whose callbacks have not run */
	bool is_full;
	int n_events;
	struct epoll_event events[BATCH];
};

/* Returns the epoll key, which identifies a descriptor and one registration of it. */

static uint64_t key_of(int fd, uint32_t number)
{
	return (uint64_t)number << 32 | (uint32_t)fd;
}

/*
 * Returns the watch for an event, or NULL if the event is stale. That happens if an earlier event
 * of the batch removed the watch, or if a child process still has the socket open before exec.
 */
static struct watch *find(const struct poller *p, uint64_t key)
{
	const struct fd_entry *entry = &p->entries[(uint32_t)key];

	return entry->number == key >> 32 ? entry->watch : NULL;
}

static unsigned edges_of(uint32_t events)
{
	unsigned edges = 0;

	if (events & (EPOLLIN | EPOLLRDHUP | EPOLLHUP))
		edges |= POLLER_READ;
	if (events & (EPOLLOUT | EPOLLHUP))
		edges |= POLLER_WRITE;
	if (events & EPOLLRDHUP)
		edges |= POLLER_END;
	if (events & EPOLLERR)
		edges |= POLLER_READ | POLLER_WRITE | POLLER_ERROR;
	return edges;
}

static void dispatch(const struct poller *p, uint64_t key, unsigned edges)
{
	struct watch *w = find(p, key);

	if (!w)
		return;
	w->cb(w, edges);
	if (p->counter)
		atomic_store_explicit(p->counter,
			atomic_load_explicit(p->counter, memory_order_relaxed) + 1,
			memory_order_relaxed);
}

static bool is_priority(const struct poller *p, const struct epoll_event *e)
{
	const struct watch *w = find(p, e->data.u64);

	return w && w->_is_priority;
}

/* Calls every priority watch. It iterates backwards, because a callback may remove entries. */
static void dispatch_all_priority(const struct poller *p)
{
	for (size_t i = p->n_priority; i-- > 0;)
		if (i < p->n_priority)
			dispatch(p, p->priority[i], POLLER_READ);
}

unsigned poller_wait(struct poller *p, int timeout_ms)
{
	int n = epoll_wait(p->fd, p->events, p->batch, timeout_ms);

	p->is_in_batch = true;
	p->is_full = n == p->batch;
	p->n_events = n > 0 ? n : 0;
	return (unsigned)p->n_events;
}

/*
 * Priority watches run last, because a new connection may reuse a descriptor closed in this batch.
 * After a full batch all of them run: epoll rotates through the ready sockets, so under load a
 * listener's own event would come only once in many batches.
 */
void poller_run(struct poller *p)
{
	struct epoll_event *events = p->events;
	int priority = 0;

	for (int i = 0; i < p->n_events; i++)
		if (is_priority(p, &events[i]))
			events[priority++] = events[i];
		else
			dispatch(p, events[i].data.u64, edges_of(events[i].events));
	p->is_in_batch = false;
	if (p->is_full)
		dispatch_all_priority(p);
	else
		for (int i = 0; i < priority; i++)
			dispatch(p, events[i].data.u64, POLLER_READ);
}

int poller_fd(const struct poller *p)
{
	return p->fd;
}

void poller_set_counter(struct poller *p, _Atomic uint64_t *counter)
{
	p->counter = counter;
}

void poller_set_batch(struct poller *p, uint64_t max)
{
	p->batch = max < BATCH ? (int)max : BATCH;
}

struct poller *poller_new(void)
{
	struct poller *p = calloc(1, sizeof(*p));

	if (!p)
		return NULL;
	p->batch = BATCH;
	p->fd = epoll_create1(EPOLL_CLOEXEC);
	if (p->fd >= 0)
		return p;
	free(p);
	return NULL;
}

void poller_free(struct poller *p)
{
	if (!p)
		return;
	for (size_t i = 0; i < p->size; i++)
		if (p->entries[i].watch)
			p->entries[i].watch->_watched = false;
	free(p->entries);
	free(p->priority);
	close(p->fd);
	free(p);
}

static bool make_room(struct poller *p, size_t fd)
{
	size_t size = p->size > 0 ? p->size : SIZE_MIN;
	struct fd_entry *entries;

	if (fd < p->size)
		return true;
	if (fd > INT_MAX)
		return false;
	while (size <= fd)
		size *= 2;
	entries = realloc(p->entries, size * sizeof(*entries));
	if (!entries)
		return false;
	memset(entries + p->size, 0, (size - p->size) * sizeof(*entries));
	p->entries = entries;
	p->size = size;
	return true;
}

static uint32_t next_number(struct poller *p)
{
	if (++p->last == 0)
		p->last = 1;
	return p->last;
}

static bool register_fd(struct poller *p, int fd, uint32_t number, uint32_t events)
{
	struct fd_entry *entry = &p->entries[fd];
	struct epoll_event e = {
		.events = events | EPOLLRDHUP | EPOLLET,
		.data.u64 = key_of(fd, number),
	};

	if (epoll_ctl(p->fd, entry->number ? EPOLL_CTL_MOD : EPOLL_CTL_ADD, fd, &e) < 0)
		return false;
	entry->number = number;
	entry->events = events;
	return true;
}

/*
 * Returns whether the existing epoll registration will do. A new watch reuses that of a kept
 * descriptor, except during a batch, which may still hold events for the previous watch.
 */
static bool is_registered(const struct poller *p, const struct watch *w, uint32_t events)
{
	const struct fd_entry *entry = &p->entries[w->fd];

	return entry->number && !(events & ~entry->events) && (w->_watched || !p->is_in_batch);
}

static bool watch_for(struct poller *p, struct watch *w, uint32_t events)
{
	const struct fd_entry *entry = &p->entries[w->fd];

	if (is_registered(p, w, events))
		return true;
	if (!w->_watched)
		return register_fd(p, w->fd, next_number(p), events);
	return register_fd(p, w->fd, entry->number, entry->events | events);
}

bool poller_watch(struct poller *p, struct watch *w, bool writes)
{
	if (!make_room(p, (size_t)w->fd))
		return false;
	if (!watch_for(p, w, EPOLLIN | (writes ? EPOLLOUT : 0))) {
		poller_forget(p, w);
		return false;
	}
	p->entries[w->fd].watch = w;
	w->_watched = true;
	return true;
}

void poller_mute(struct poller *p, const struct watch *w)
{
	const struct fd_entry *entry = &p->entries[w->fd];

	if (w->_watched && (entry->events & EPOLLIN))
		register_fd(p, w->fd, entry->number, entry->events & ~(uint32_t)EPOLLIN);
}

void poller_keep(struct poller *p, struct watch *w)
{
	if (w->_watched)
		p->entries[w->fd].watch = NULL;
	w->_watched = false;
}

void poller_drop(struct poller *p, int fd)
{
	if ((size_t)fd < p->size)
		p->entries[fd] = (struct fd_entry){0};
}

void poller_forget(struct poller *p, struct watch *w)
{
	if (w->fd >= 0)
		poller_drop(p, w->fd);
	w->_watched = false;
}

void poller_remove(struct poller *p, struct watch *w)
{
	if (w->_watched)
		epoll_ctl(p->fd, EPOLL_CTL_DEL, w->fd, NULL);
	poller_forget(p, w);
}

bool poller_add_priority(struct poller *p, struct watch *w)
{
	uint32_t number = next_number(p);
	struct epoll_event e = {.events = EPOLLIN, .data.u64 = key_of(w->fd, number)};

	if (!make_room(p, (size_t)w->fd) ||
		!ARRAY_RESERVE(p->priority, p->priority_size, p->n_priority + 1) ||
		epoll_ctl(p->fd, EPOLL_CTL_ADD, w->fd, &e) < 0)
		return false;
	p->entries[w->fd] = (struct fd_entry){.watch = w, .number = number};
	p->priority[p->n_priority++] = e.data.u64;
	w->_watched = w->_is_priority = true;
	return true;
}

static void forget_priority(struct poller *p, uint64_t key)
{
	for (size_t i = 0; i < p->n_priority; i++)
		if (p->priority[i] == key) {
			p->priority[i] = p->priority[--p->n_priority];
			return;
		}
}

void poller_remove_priority(struct poller *p, struct watch *w)
{
	if (!w->_watched)
		return;
	forget_priority(p, key_of(w->fd, p->entries[w->fd].number));
	poller_remove(p, w);
	w->_is_priority = false;
}
