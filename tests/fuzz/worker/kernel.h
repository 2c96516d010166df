/* TCP sockets, pipes, eventfds and epoll in memory. The worker reaches them by its usual system calls,
 * and never blocks. The other end of each connection is a struct tcp. */
#ifndef FUZZ_WORKER_KERNEL_H
#define FUZZ_WORKER_KERNEL_H

#include "net/addr.h"

#include <event2/buffer.h>

enum { KERNEL_TCP_MAX = 96, KERNEL_WINDOW = 65536 };

/* Valid until kernel_stop(). */
struct tcp {
	struct addr local, remote; /* as the worker sees them */
	struct evbuffer *to_worker, *from_worker;
	size_t window; /* limits from_worker */
	enum { TCP_CONNECTING, TCP_OPEN, TCP_FAILED } state;
	int error;    /* reported once */
	int fd;	      /* 0: not accepted yet, or closed */
	int listener; /* while it waits to be accepted */
	bool peer_has_ended, worker_has_ended;
	bool wants_room;
	uint64_t sent_at_us;
};

/* `on_connect` learns of each connection that the worker begins. */
void kernel_start(void (*on_connect)(struct tcp *t));
void kernel_stop(void);

/* Returns a listening descriptor, for close(). It takes the port from an earlier one. */
int kernel_listen(uint16_t port);

/* Connect to the worker, through a listener or as an accepted descriptor. They may return NULL. */
struct tcp *kernel_dial(struct addr from, struct addr to);
struct tcp *kernel_accepted(struct addr from, struct addr to);

/* The actions of the other end. */
void tcp_establish(struct tcp *t);
void tcp_write(struct tcp *t, struct evbuffer *from, size_t max);
void tcp_read(struct tcp *t, struct evbuffer *to);
void tcp_end(struct tcp *t);
void tcp_reset(struct tcp *t);

/* Returns how long the last epoll_wait() would have slept: 0 if anything has happened since. */
uint64_t kernel_sleep_ms(void);

unsigned kernel_descriptors(void);

/* Omits sockets on which both sides have sent a FIN, because the worker keeps those as spares. */
unsigned kernel_connections(void);

#endif
