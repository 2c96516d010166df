#include "control/core/workers/query.h"

#include "base/list.h"
#include "control/core/timer.h"
#include "control/core/workers/workers.h"

#include <event2/event.h>
#include <stdlib.h>

struct worker_queries {
	struct worker_queries_deps deps;
	struct list active;
	unsigned n;
	uint64_t next_tag;
};

struct worker_query {
	struct list node;
	struct worker_queries *all;
	uint64_t tag;
	struct event *timeout;
	void (*done)(void *arg);
	void *arg;
	bool over; /* done was called */
	size_t n_replies;
	struct worker_event *replies[]; /* room for one a worker */
};

struct worker_queries *worker_queries_new(const struct worker_queries_deps *deps)
{
	struct worker_queries *all = calloc(1, sizeof(*all));

	if (!all)
		return NULL;
	all->deps = *deps;
	list_init(&all->active);
	return all;
}

void worker_queries_free(struct worker_queries *all)
{
	free(all);
}

static struct worker_query *find(const struct worker_queries *all, uint64_t tag)
{
	list_for_each (it, &all->active) {
		struct worker_query *l = container_of(it, struct worker_query, node);

		if (l->tag == tag)
			return l;
	}
	return NULL;
}

static void on_timeout(evutil_socket_t fd, short what, void *arg)
{
	struct worker_query *l = arg;

	(void)fd;
	(void)what;
	l->over = true;
	l->done(l->arg);
}

void worker_queries_on_reply(struct worker_queries *all, struct worker_event *r)
{
	struct worker_query *l = find(all, r->tag);

	if (!l || l->over || l->n_replies == all->deps.workers->count) {
		worker_event_free(r);
		return;
	}
	l->replies[l->n_replies++] = r;
	if (l->n_replies == all->deps.workers->count)
		event_active(l->timeout, EV_TIMEOUT, 0);
}

struct worker_query *worker_query_start(struct worker_queries *all, struct worker_command command,
	void (*done)(void *arg), void *arg)
{
	const struct worker_queries_deps *deps = &all->deps;
	struct worker_query *l;

	if (all->n == WORKER_QUERIES_MAX)
		return NULL;
	l = calloc(1, sizeof(*l) + deps->workers->count * sizeof(l->replies[0]));
	if (!l)
		return NULL;
	l->all = all;
	l->tag = command.tag = ++all->next_tag;
	l->done = done;
	l->arg = arg;
	l->timeout = evtimer_new(deps->base, on_timeout, l);
	if (!l->timeout || timer_add_ms(l->timeout, WORKER_QUERY_TIMEOUT_MS) < 0) {
		event_free_if(l->timeout);
		free(l);
		return NULL;
	}
	list_add_tail(&all->active, &l->node);
	all->n++;
	workers_broadcast(deps->workers, &command);
	return l;
}

void worker_query_free(struct worker_query *l)
{
	if (!l)
		return;
	list_del(&l->node);
	l->all->n--;
	event_free(l->timeout);
	for (size_t i = 0; i < l->n_replies; i++)
		worker_event_free(l->replies[i]);
	free(l);
}

size_t worker_query_replies(const struct worker_query *l)
{
	return l->n_replies;
}

const struct worker_event *worker_query_reply(const struct worker_query *l, size_t i)
{
	return l->replies[i];
}

size_t worker_query_missing(const struct worker_query *l)
{
	return l->all->deps.workers->count - l->n_replies;
}
