#include "control/core/event_log.h"

#include "base/sparse.h"
#include "log/log.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

struct event_log {
	size_t capacity, count, first;
	struct event_record records[];
};

struct event_log *event_log_new(size_t capacity)
{
	struct event_log *e = sparse_new(1, sizeof(*e) + capacity * sizeof(e->records[0]));

	if (e)
		e->capacity = capacity;
	return e;
}

void event_log_free(struct event_log *e)
{
	free(e);
}

void event_log_add(struct event_log *e, const char *fmt, ...)
{
	size_t at = (e->first + e->count) % e->capacity;
	struct event_record *r = &e->records[at];
	va_list ap;

	if (e->count < e->capacity)
		e->count++;
	else
		e->first = (e->first + 1) % e->capacity;
	r->is_routine = false;
	r->wall_us = log_wall_us();
	va_start(ap, fmt);
	vsnprintf(r->text, sizeof(r->text), fmt, ap);
	va_end(ap);
}

static struct event_record *record_at(struct event_log *e, size_t i)
{
	return &e->records[(e->first + i) % e->capacity];
}

void event_log_add_routine(struct event_log *e, const char *text)
{
	size_t n = 0, oldest = 0;

	for (size_t i = 0; i < e->count; i++)
		if (record_at(e, i)->is_routine && n++ == 0)
			oldest = i;
	if (n > 0 && n >= e->capacity / 8) {
		e->count--;
		for (size_t i = oldest; i < e->count; i++)
			*record_at(e, i) = *record_at(e, i + 1);
	}
	event_log_add(e, "%s", text);
	record_at(e, e->count - 1)->is_routine = true;
}

size_t event_log_count(const struct event_log *e)
{
	return e->count;
}

const struct event_record *event_log_at(const struct event_log *e, size_t i)
{
	return &e->records[(e->first + i) % e->capacity];
}
