/* The idle HTTP/1.1 connections that any worker may take. Without it, a server would have to hold as many
 * connections as each worker needs at its peak (doc/internals/decisions/031).
 *
 * Any worker may call these functions. A connection in this pool is in no worker's poller, and only the pool
 * touches it. It counts against the worker that has put it there, u->proxy, which also closes it when it is
 * too old. Whoever takes a connection out owns it, and must move it to its own loop before any other use. */
#ifndef DATA_PROXY_SHARED_POOL_H
#define DATA_PROXY_SHARED_POOL_H

#include "data/proxy/pool.h"

/* Returns NULL if memory or descriptors are short. */
struct shared_pool *shared_pool_new(unsigned n_workers, uint32_t max_servers);

/* All workers must have been freed. Accepts NULL. */
void shared_pool_free(struct shared_pool *pool);

/* Returns a descriptor that becomes readable when shared_pool_take_readable() has work. */
int shared_pool_fd(const struct shared_pool *pool);

/* Returns the number of connections that count against a worker. Takes no lock. */
unsigned shared_pool_count(const struct shared_pool *pool, unsigned worker);

/* Adds a connection that is in no list and no poller. Returns false if out of memory. */
bool shared_pool_put(struct shared_pool *pool, struct http_upstream *u);

/* Takes the newest connection that leads to the server, or returns NULL. */
struct http_upstream *shared_pool_take(
	struct shared_pool *pool, uint32_t server, const struct endpoint *to);

/* Takes a worker's oldest connection if that became idle by the given time, or returns NULL. */
struct http_upstream *shared_pool_take_oldest(
	struct shared_pool *pool, unsigned worker, struct mono by);

/* Returns when a worker's oldest connection became idle, or MONO_NEVER. */
struct mono shared_pool_oldest_since(struct shared_pool *pool, unsigned worker);

/* Takes the connections to one server, or to all with UINT32_MAX. Adds their `of_server` to an empty list. */
void shared_pool_take_all(struct shared_pool *pool, uint32_t server, struct list *ret);

/* Likewise takes those on which the server has sent something or closed. */
void shared_pool_take_readable(struct shared_pool *pool, struct list *ret);

#endif
