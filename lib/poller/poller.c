#include "poller/poller.h"

#include <limits.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

enum { BATCH = 256, SIZE_MIN = 256, DOORS_MIN = 8 };

/* The state of one descriptor, indexed by its number. */
struct place {
	struct watch *watch; /* may be NULL while epoll keeps the descriptor for reuse */
	uint32_t number;     /* serial number of the epoll registration; 0 if none */
	uint32_t events;     /* registered events: EPOLLIN, EPOLLOUT */
};

struct poller {
	int fd;
	struct place *places;
	size_t size;
	uint64_t *doors; /* epoll keys of the priority watches */
	size_t n_doors, doors_size;
	uint32_t last;	  /* the latest registration number */
	bool is_in_batch; /* poller_run() is dispatching a batch of events */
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
	const struct place *place = &p->places[(uint32_t)key];

	return place->number == key >> 32 ? place->watch : NULL;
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

static void tell(const struct poller *p, uint64_t key, unsigned edges)
{
	struct watch *w = find(p, key);

	if (w)
		w->cb(w, edges);
}

static bool is_door(const struct poller *p, const struct epoll_event *e)
{
	const struct watch *w = find(p, e->data.u64);

	return w && w->_is_door;
}

/* Calls every priority watch. It iterates backwards, because a callback may remove entries. */
static void tell_all_doors(const struct poller *p)
{
	for (size_t i = p->n_doors; i-- > 0;)
		if (i < p->n_doors)
			tell(p, p->doors[i], POLLER_READ);
}

/*
 * Priority watches run last, because a new connection may reuse a descriptor closed in this batch.
 * After a full batch all of them run: epoll rotates through the ready sockets, so under load a
 * listener's own event would come only once in many batches.
 */
void poller_run(struct poller *p, int timeout_ms)
{
	struct epoll_event events[BATCH];
	int n = epoll_wait(p->fd, events, BATCH, timeout_ms), doors = 0;

	p->is_in_batch = true;
	for (int i = 0; i < n; i++)
		if (is_door(p, &events[i]))
			events[doors++] = events[i];
		else
			tell(p, events[i].data.u64, edges_of(events[i].events));
	p->is_in_batch = false;
	if (n == BATCH)
		tell_all_doors(p);
	else
		for (int i = 0; i < doors; i++)
			tell(p, events[i].data.u64, POLLER_READ);
}

struct poller *poller_new(void)
{
	struct poller *p = calloc(1, sizeof(*p));

	if (!p)
		return NULL;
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
		if (p->places[i].watch)
			p->places[i].watch->_watched = false;
	free(p->places);
	free(p->doors);
	close(p->fd);
	free(p);
}

static bool make_room(struct poller *p, size_t fd)
{
	size_t size = p->size > 0 ? p->size : SIZE_MIN;
	struct place *places;

	if (fd < p->size)
		return true;
	if (fd > INT_MAX)
		return false;
	while (size <= fd)
		size *= 2;
	places = realloc(p->places, size * sizeof(*places));
	if (!places)
		return false;
	memset(places + p->size, 0, (size - p->size) * sizeof(*places));
	p->places = places;
	p->size = size;
	return true;
}

static uint32_t next_number(struct poller *p)
{
	if (++p->last == 0)
		p->last = 1;
	return p->last;
}

static bool tell_kernel(struct poller *p, int fd, uint32_t number, uint32_t events)
{
	struct place *place = &p->places[fd];
	struct epoll_event e = {
		.events = events | EPOLLRDHUP | EPOLLET,
		.data.u64 = key_of(fd, number),
	};

	if (epoll_ctl(p->fd, place->number ? EPOLL_CTL_MOD : EPOLL_CTL_ADD, fd, &e) < 0)
		return false;
	place->number = number;
	place->events = events;
	return true;
}

/*
 * Returns whether the existing epoll registration will do. A new watch reuses that of a kept
 * descriptor, except during a batch, which may still hold events for the previous watch.
 */
static bool is_told(const struct poller *p, const struct watch *w, uint32_t events)
{
	const struct place *place = &p->places[w->fd];

	return place->number && !(events & ~place->events) && (w->_watched || !p->is_in_batch);
}

static bool watch_for(struct poller *p, struct watch *w, uint32_t events)
{
	const struct place *place = &p->places[w->fd];

	if (is_told(p, w, events))
		return true;
	if (!w->_watched)
		return tell_kernel(p, w->fd, next_number(p), events);
	return tell_kernel(p, w->fd, place->number, place->events | events);
}

bool poller_watch(struct poller *p, struct watch *w, bool writes)
{
	if (!make_room(p, (size_t)w->fd))
		return false;
	if (!watch_for(p, w, EPOLLIN | (writes ? EPOLLOUT : 0))) {
		poller_forget(p, w);
		return false;
	}
	p->places[w->fd].watch = w;
	w->_watched = true;
	return true;
}

void poller_hush(struct poller *p, const struct watch *w)
{
	const struct place *place = &p->places[w->fd];

	if (w->_watched && (place->events & EPOLLIN))
		tell_kernel(p, w->fd, place->number, place->events & ~(uint32_t)EPOLLIN);
}

void poller_keep(struct poller *p, struct watch *w)
{
	if (w->_watched)
		p->places[w->fd].watch = NULL;
	w->_watched = false;
}

void poller_drop(struct poller *p, int fd)
{
	if ((size_t)fd < p->size)
		p->places[fd] = (struct place){0};
}

void poller_forget(struct poller *p, struct watch *w)
{
	if (w->fd >= 0)
		poller_drop(p, w->fd);
	w->_watched = false;
}

static bool make_room_for_door(struct poller *p)
{
	size_t size = p->doors_size > 0 ? 2 * p->doors_size : DOORS_MIN;
	uint64_t *doors;

	if (p->n_doors < p->doors_size)
		return true;
	doors = realloc(p->doors, size * sizeof(*doors));
	if (!doors)
		return false;
	p->doors = doors;
	p->doors_size = size;
	return true;
}

bool poller_attend(struct poller *p, struct watch *w)
{
	uint32_t number = next_number(p);
	struct epoll_event e = {.events = EPOLLIN, .data.u64 = key_of(w->fd, number)};

	if (!make_room(p, (size_t)w->fd) || !make_room_for_door(p) ||
		epoll_ctl(p->fd, EPOLL_CTL_ADD, w->fd, &e) < 0)
		return false;
	p->places[w->fd] = (struct place){.watch = w, .number = number};
	p->doors[p->n_doors++] = e.data.u64;
	w->_watched = w->_is_door = true;
	return true;
}

static void forget_door(struct poller *p, uint64_t key)
{
	for (size_t i = 0; i < p->n_doors; i++)
		if (p->doors[i] == key) {
			p->doors[i] = p->doors[--p->n_doors];
			return;
		}
}

void poller_leave(struct poller *p, struct watch *w)
{
	if (!w->_watched)
		return;
	epoll_ctl(p->fd, EPOLL_CTL_DEL, w->fd, NULL);
	forget_door(p, key_of(w->fd, p->places[w->fd].number));
	poller_forget(p, w);
	w->_is_door = false;
}
