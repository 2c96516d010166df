#include "data/io/memory_watch.h"

#include "data/io/loop.h"

#include <sys/param.h>

enum { BATCH_MIN = 16 };

void memory_watch_measure(struct loop *loop)
{
	struct memory_watch *m = &loop->memory;
	uint64_t tight, step, credit;

	m->limit = memory_limit_bytes(&loop->load->memory, loop->config);
	m->used = m->limit == CONFIG_MEMORY_OFF ? 0 : memory_limit_used(&loop->load->memory);
	tight = memory_limit_percent(m->limit, MEMORY_TIGHT_PERCENT);
	step = memory_watch_step(m);
	m->is_tight = m->used >= tight;
	/* Only shedding sets is_full, after it has failed to make room. A measurement can clear
	 * it. */
	m->is_full &= m->used >= memory_limit_percent(m->limit, MEMORY_FULL_PERCENT);
	/* Shedding visits every connection, so it runs when memory becomes tight, and then once per
	 * step of growth. If memory use has fallen, the step counts from the lower level. */
	m->shed_at = m->is_tight ? MIN(m->shed_at, m->used + step) : 0;
	m->wants_shed = m->is_tight && m->used >= m->shed_at;
	/* All workers together may use half of the room below the tight mark before they measure
	 * again. */
	credit = MAX(m->is_tight ? 0 : (tight - m->used) / 2, step) / loop->config->workers;
	m->credit = (int64_t)credit;
	/* A full batch of events could allocate far more than a small credit before the next
	 * check. */
	poller_set_batch(loop->poller, MAX(credit / MEMORY_WATCH_EVENT_BYTES, BATCH_MIN));
}
