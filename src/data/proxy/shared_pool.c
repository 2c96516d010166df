#include "data/proxy/shared_pool.h"

#include "base/bug.h"
#include "base/sparse.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/epoll.h>

/* `n` is written under the lock, and may be read without it. */
struct counted_list {
	struct list all; /* list_lazy_init(); oldest first */
	_Atomic unsigned n;
};

/* A worker reads its count after each response, so the counts do not share a cache line. */
struct worker_list {
	alignas(64) struct counted_list by_age;
};

struct shared_pool {
	struct counted_list *lists; /* by http_pool_list_index() */
	struct worker_list *workers;
	unsigned n_workers;
	/* The lock also covers the lists, and the connections in them. */
	alignas(64) pthread_mutex_t lock;
	struct poller *poller;
	struct list *readable; /* where on_input() puts connections */
};

static unsigned count_of(const struct counted_list *l)
{
	return atomic_load_explicit(&l->n, memory_order_relaxed);
}

static struct counted_list *server_list(struct shared_pool *pool, const struct http_upstream *u)
{
	return &pool->lists[http_pool_list_index(u->server_id, &u->to)];
}

static struct counted_list *age_list(struct shared_pool *pool, const struct http_upstream *u)
{
	return &pool->workers[u->proxy->loop->index].by_age;
}

/* Keeps the list in the order of idle_since. A connection usually belongs at the end. */
static void link_by_age(struct list *all, struct http_upstream *u)
{
	struct list *next = all;

	while (next->prev != all &&
		container_of(next->prev, struct http_upstream, by_age)->idle_since.us >
			u->idle_since.us)
		next = next->prev;
	list_add_tail(next, &u->by_age);
}

/* The caller holds the lock, and calls unregister() after releasing it. */
static void take_out(struct shared_pool *pool, struct http_upstream *u)
{
	list_del(&u->of_server);
	list_del(&u->by_age);
	server_list(pool, u)->n--;
	age_list(pool, u)->n--;
	poller_forget(pool->poller, &u->link.watch);
}

/* Needs no lock: the poller ignores the events of a socket that it has forgotten, and only the new owner can
 * close that socket or add it again. */
static void unregister(const struct shared_pool *pool, const struct http_upstream *u)
{
	if (u)
		epoll_ctl(shared_pool_fd(pool), EPOLL_CTL_DEL, u->link.watch.fd, NULL);
}

static void unregister_all(const struct shared_pool *pool, struct list *taken)
{
	list_for_each (it, taken)
		unregister(pool, container_of(it, struct http_upstream, of_server));
}

static void on_input(struct watch *watch, unsigned edges)
{
	struct http_upstream *u = container_of(watch, struct http_upstream, link.watch);
	struct shared_pool *pool = u->proxy->pool.shared;

	link_note(&u->link, edges);
	take_out(pool, u);
	list_add_tail(pool->readable, &u->of_server);
}

int shared_pool_fd(const struct shared_pool *pool)
{
	return poller_fd(pool->poller);
}

unsigned shared_pool_count(const struct shared_pool *pool, unsigned worker)
{
	return count_of(&pool->workers[worker].by_age);
}

bool shared_pool_put(struct shared_pool *pool, struct http_upstream *u)
{
	bool is_watched;

	u->link.watch.cb = on_input;
	pthread_mutex_lock(&pool->lock);
	is_watched = link_watch(&u->link, pool->poller, false);
	if (is_watched) {
		list_add_tail(list_lazy_init(&server_list(pool, u)->all), &u->of_server);
		link_by_age(&age_list(pool, u)->all, u);
		server_list(pool, u)->n++;
		age_list(pool, u)->n++;
	}
	pthread_mutex_unlock(&pool->lock);
	return is_watched;
}

struct http_upstream *shared_pool_take(
	struct shared_pool *pool, uint32_t server, const struct endpoint *to)
{
	struct counted_list *l = &pool->lists[http_pool_list_index(server, to)];
	struct http_upstream *u;

	if (count_of(l) == 0)
		return NULL;
	pthread_mutex_lock(&pool->lock);
	u = http_pool_newest(list_lazy_init(&l->all), server, to);
	if (u)
		take_out(pool, u);
	pthread_mutex_unlock(&pool->lock);
	unregister(pool, u);
	return u;
}

struct http_upstream *shared_pool_take_oldest(
	struct shared_pool *pool, unsigned worker, struct mono by)
{
	struct http_upstream *u;

	if (shared_pool_count(pool, worker) == 0)
		return NULL;
	pthread_mutex_lock(&pool->lock);
	u = http_pool_oldest(&pool->workers[worker].by_age.all);
	if (u && mono_reached(by, u->idle_since))
		take_out(pool, u);
	else
		u = NULL;
	pthread_mutex_unlock(&pool->lock);
	unregister(pool, u);
	return u;
}

struct mono shared_pool_oldest_since(struct shared_pool *pool, unsigned worker)
{
	const struct http_upstream *u;
	struct mono since;

	pthread_mutex_lock(&pool->lock);
	u = http_pool_oldest(&pool->workers[worker].by_age.all);
	since = u ? u->idle_since : MONO_NEVER;
	pthread_mutex_unlock(&pool->lock);
	return since;
}

void shared_pool_take_all(struct shared_pool *pool, uint32_t server, struct list *ret)
{
	pthread_mutex_lock(&pool->lock);
	for (unsigned i = 0; i < pool->n_workers; i++)
		list_for_each_safe (it, &pool->workers[i].by_age.all) {
			struct http_upstream *u = container_of(it, struct http_upstream, by_age);

			if (server != UINT32_MAX && u->server_id != server)
				continue;
			take_out(pool, u);
			list_add_tail(ret, &u->of_server);
		}
	pthread_mutex_unlock(&pool->lock);
	unregister_all(pool, ret);
}

void shared_pool_take_readable(struct shared_pool *pool, struct list *ret)
{
	unsigned n;

	do {
		pthread_mutex_lock(&pool->lock);
		pool->readable = ret;
		n = poller_wait(pool->poller, 0);
		poller_run(pool->poller);
		pool->readable = NULL;
		pthread_mutex_unlock(&pool->lock);
	} while (n > 0);
	unregister_all(pool, ret);
}

struct shared_pool *shared_pool_new(unsigned n_workers, uint32_t max_servers)
{
	struct shared_pool *pool = aligned_alloc(alignof(struct shared_pool), sizeof(*pool));

	if (!pool)
		return NULL;
	*pool = (struct shared_pool){
		.lists = sparse_new(http_pool_n_lists(max_servers), sizeof(*pool->lists)),
		.workers = sparse_new(n_workers, sizeof(*pool->workers)),
		.poller = poller_new(),
	};
	pthread_mutex_init(&pool->lock, NULL);
	if (!pool->lists || !pool->workers || !pool->poller) {
		shared_pool_free(pool);
		return NULL;
	}
	pool->n_workers = n_workers;
	for (unsigned i = 0; i < n_workers; i++)
		list_init(&pool->workers[i].by_age.all);
	return pool;
}

void shared_pool_free(struct shared_pool *pool)
{
	if (!pool)
		return;
	for (unsigned i = 0; i < pool->n_workers; i++)
		BUG_ON(shared_pool_count(pool, i) > 0);
	pthread_mutex_destroy(&pool->lock);
	poller_free(pool->poller);
	free(pool->workers);
	free(pool->lists);
	free(pool);
}
