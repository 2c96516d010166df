#include "data/stream/conn_table.h"

#include "base/bug.h"
#include "data/stream/conn.h"

#include <stdlib.h>

struct conn_table_slab {
	struct conn_table_slab *next;
	struct conn conns[CONN_TABLE_STEP];
};

static void push_free(struct conn_table *cs, struct conn *c)
{
	asan_unpoison(c, sizeof(*c));
	c->next_free = cs->free;
	cs->free = c;
	asan_poison(c, sizeof(*c));
}

static bool is_open(const struct conn *c)
{
	return !asan_is_poisoned(c) && c->step != STEP_FREE;
}

static bool grow(struct conn_table *cs)
{
	struct conn_table_slab *slab = calloc(1, sizeof(*slab));

	if (!slab)
		return false;
	slab->next = cs->slabs;
	cs->slabs = slab;
	cs->n_slabs++;
	if (cs->walk_left > 0)
		cs->walk_left++;
	for (unsigned i = CONN_TABLE_STEP; i-- > 0;)
		push_free(cs, &slab->conns[i]);
	return true;
}

struct conn *conn_table_alloc(struct conn_table *cs)
{
	struct conn *c;

	if (!cs->free && !grow(cs))
		return NULL;
	c = cs->free;
	asan_unpoison(c, sizeof(*c));
	cs->free = c->next_free;
	cs->open++;
	*c = (struct conn){.step = STEP_INSPECT};
	return c;
}

void conn_table_free(struct conn_table *cs, struct conn *c)
{
	void *reusable = c;

	BUG_ON(c->step == STEP_FREE);
	c->step = STEP_FREE;
	if (!asan_quarantine_hold(&cs->quarantine, &reusable, sizeof(*c)))
		push_free(cs, reusable);
	cs->open--;
}

void conn_table_release(struct conn_table *cs)
{
	BUG_ON(cs->open > 0);
	while (cs->slabs) {
		struct conn_table_slab *slab = cs->slabs;

		cs->slabs = slab->next;
		free(slab);
	}
	*cs = (struct conn_table){0};
}

static bool each_of(struct conn_table_slab *slab, conn_table_cb *cb, void *arg)
{
	for (unsigned i = 0; i < CONN_TABLE_STEP; i++)
		if (is_open(&slab->conns[i]) && !cb(&slab->conns[i], arg))
			return false;
	return true;
}

void conn_table_each(struct conn_table *cs, conn_table_cb *cb, void *arg)
{
	for (struct conn_table_slab *slab = cs->slabs; slab; slab = slab->next)
		if (!each_of(slab, cb, arg))
			return;
}

void conn_table_walk_begin(struct conn_table *cs)
{
	cs->walk_left = cs->n_slabs;
}

bool conn_table_walk(struct conn_table *cs, conn_table_cb *cb, void *arg)
{
	struct conn_table_slab *slab = cs->walk ? cs->walk : cs->slabs;

	if (cs->walk_left == 0)
		return false;
	cs->walk_left--;
	cs->walk = slab->next;
	if (!each_of(slab, cb, arg))
		cs->walk_left = 0;
	return cs->walk_left > 0;
}
