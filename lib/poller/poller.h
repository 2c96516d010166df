/*
 * An edge-triggered epoll loop for one thread:
 *
 *         while (!stopping) {
 *                 poller_wait(p, ms);
 *                 poller_run(p);
 *         }
 *
 * Compared with libevent, it saves one system call per socket (close() removes the registration),
 * uses a twentieth of the memory, and tells a reset from data (doc/internals/decisions/007).
 */
#ifndef POLLER_POLLER_H
#define POLLER_POLLER_H

#include <stdbool.h>
#include <stdint.h>

/* Event flags, combined with |. */
enum poller_edge {
	POLLER_READ = 1,  /* data, EOF or an error can be read */
	POLLER_WRITE = 2, /* there is room to send */
	POLLER_END = 4,	  /* EOF follows the buffered data */
	POLLER_ERROR = 8, /* a reset or other error follows the buffered data */
};

struct watch;

/* Handles events. It may change, forget or close any watch, and free its own. */
typedef void poller_cb(struct watch *w, unsigned edges);

/* One watched socket. It is embedded in the caller's object, which must not move while watched. */
struct watch {
	poller_cb *cb;
	int fd; /* owned by the caller; constant while watched */
	bool _watched, _is_priority;
};

struct poller;

/* Creates a poller. Returns NULL if out of memory or descriptors. */
struct poller *poller_new(void);
void poller_free(struct poller *p); /* also forgets all watches; NULL is allowed */

/* Waits for a batch of events (timeout -1: forever, 0: not at all), and returns their number.
 * poller_run() must follow. Until then, the caller may do whatever a callback may. */
unsigned poller_wait(struct poller *p, int timeout_ms);

/* Runs the callbacks of the batch. */
void poller_run(struct poller *p);

/* Returns a descriptor that is readable while events wait, so that another poller can watch this one. */
int poller_fd(const struct poller *p);

/* Makes the poller increment *counter after each callback. Other threads may only read it. */
void poller_set_counter(struct poller *p, _Atomic uint64_t *counter);

/* Limits the events of one batch to `max`, which must not be 0. At most 256 are taken anyway. */
void poller_set_batch(struct poller *p, uint64_t max);

/*
 * Watches w->fd for reading, and with `writes` for writing too. Data that is already waiting
 * triggers an event. Returns false if out of memory; the socket is then not watched.
 */
bool poller_watch(struct poller *p, struct watch *w, bool writes);

/*
 * Stops reporting incoming data until the next poller_watch(), so that a fast sender causes no
 * wakeups while the caller cannot read. EOF, errors and writability are still reported.
 */
void poller_mute(struct poller *p, const struct watch *w);

/* Stops callbacks, if any. The caller must then close the socket to remove it from epoll. */
void poller_forget(struct poller *p, struct watch *w);

/* Stops callbacks, and removes the socket from epoll. It stays open, and another poller may watch it. */
void poller_remove(struct poller *p, struct watch *w);

/*
 * Stops callbacks but keeps the epoll registration, so that the next watch needs no system call.
 * Events are lost meanwhile. Call poller_drop() if the descriptor is closed instead.
 */
void poller_keep(struct poller *p, struct watch *w);
void poller_drop(struct poller *p, int fd);

/*
 * Adds a priority watch, for a socket such as a listener that must not starve under load. While it
 * is readable, it gets POLLER_READ at the end of every poller_run(); under load the event may be
 * spurious. Returns false if out of memory.
 */
bool poller_add_priority(struct poller *p, struct watch *w);
/* removes a priority watch, if set; the socket stays open */
void poller_remove_priority(struct poller *p, struct watch *w);

static inline bool poller_is_watched(const struct watch *w)
{
	return w->_watched;
}

#endif
