#include "runtime/message.h"

#include <stdlib.h>

struct worker_command *worker_command_new(enum worker_command_kind kind)
{
	struct worker_command *o = calloc(1, sizeof(*o));

	if (o)
		o->kind = kind;
	return o;
}

struct worker_event *worker_event_new(enum worker_event_kind kind, unsigned worker)
{
	struct worker_event *r = calloc(1, sizeof(*r));

	if (r) {
		r->kind = kind;
		r->worker = worker;
	}
	return r;
}

void worker_event_free(struct worker_event *r)
{
	if (r)
		free(r->items.any);
	free(r);
}
