#include "data/io/limit_usage.h"

#include "data/io/loop.h"

#include <stdlib.h>
#include <string.h>

enum { REPORT_AFTER_MS = 50 };

/* Sends the batch to the control thread. If memory is short, other nodes never learn of this
 * usage. */
static void report(struct loop *loop)
{
	struct limit_usage_batch *p = &loop->limit_usage;
	struct worker_event *r = worker_event_new(WORKER_EVENT_LIMIT_USAGE, loop->index);

	if (r)
		r->items.passed = malloc(p->n * sizeof(*p->all));
	if (r && r->items.passed) {
		memcpy(r->items.passed, p->all, p->n * sizeof(*p->all));
		r->n = p->n;
	}
	p->n = 0;
	loop_send_event(loop, r);
}

static void on_timer(struct timer *t)
{
	struct loop *loop = container_of(t, struct loop, limit_usage.timer);

	if (loop->limit_usage.n > 0)
		report(loop);
}

void limit_usage_init(struct loop *loop)
{
	timer_init(&loop->limit_usage.timer, on_timer);
}

static struct limit_usage *find(
	struct limit_usage_batch *p, const load_sources *limit, uint64_t key)
{
	for (unsigned i = 0; i < p->n; i++)
		if (p->all[i].key == key && p->all[i].limit == limit)
			return &p->all[i];
	return NULL;
}

void limit_usage_add(struct loop *loop, const load_sources *limit, uint64_t key)
{
	struct limit_usage_batch *p = &loop->limit_usage;
	struct limit_usage *known = find(p, limit, key);

	if (known) {
		known->n++;
		return;
	}
	if (p->n == LIMIT_USAGE_BATCH)
		report(loop);
	if (p->n == 0)
		loop_set_timer(loop, &p->timer, mono_add_ms(loop_now(loop), REPORT_AFTER_MS));
	p->all[p->n++] = (struct limit_usage){.limit = limit, .key = key, .n = 1};
}
