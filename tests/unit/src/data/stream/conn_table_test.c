#include "data/stream/conn_table.h"

#include "base/asan.h"
#include "data/stream/conn.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>

enum { MANY = 10 * CONN_TABLE_STEP };

static struct conn_table all;
static struct conn *open_ones[2 * MANY];

static void begin(void)
{
	all = (struct conn_table){0};
	for (unsigned i = 0; i < MANY; i++)
		open_ones[i] = conn_table_alloc(&all);
}

static bool give(struct conn *c, void *arg)
{
	(void)arg;
	conn_table_free(&all, c);
	return true;
}

static void end(void)
{
	conn_table_each(&all, give, NULL);
	conn_table_release(&all);
}

TestSuite(conns, .init = begin, .fini = end);

/* Counts visits, per connection in its `route` member and in total in *arg. */
static bool meet(struct conn *c, void *arg)
{
	unsigned *met = arg;

	c->route++;
	++*met;
	return true;
}

Test(conns, walk_visits_each_connection_once_in_small_batches)
{
	unsigned met = 0, before = 0, steps = 0;
	bool more;

	conn_table_walk_begin(&all);
	do {
		more = conn_table_walk(&all, meet, &met);
		cr_assert(le(uint, met - before, CONN_TABLE_STEP));
		before = met;
		steps++;
	} while (more);
	cr_assert(eq(uint, met, MANY));
	cr_assert(ge(uint, steps, MANY / CONN_TABLE_STEP));
	for (unsigned i = 0; i < MANY; i++)
		cr_assert(eq(int, open_ones[i]->route, 1));
	cr_assert(eq(int, conn_table_walk(&all, meet, &met), false));
	cr_assert(eq(uint, met, MANY));
}

Test(conns, walk_visits_surviving_connections_while_others_open_and_close)
{
	unsigned met = 0;

	conn_table_walk_begin(&all);
	for (unsigned i = 0; conn_table_walk(&all, meet, &met); i++) {
		conn_table_free(&all, open_ones[i]);
		open_ones[i] = NULL;
		open_ones[MANY + 2 * i] = conn_table_alloc(&all);
		for (unsigned k = 0; i == 3 && k < 3 * CONN_TABLE_STEP; k++)
			conn_table_alloc(&all);
	}
	for (unsigned i = 0; i < MANY; i++)
		if (open_ones[i])
			cr_assert(eq(int, open_ones[i]->route, 1));
}

/* Walks restart like this when reloads arrive faster than one walk completes. */
Test(conns, restarted_walks_still_reach_every_connection)
{
	unsigned met = 0;

	for (unsigned i = 0; i < MANY / CONN_TABLE_STEP; i++) {
		conn_table_walk_begin(&all);
		conn_table_walk(&all, meet, &met);
	}
	for (unsigned i = 0; i < MANY; i++)
		cr_assert(eq(int, open_ones[i]->route, 1));
}

static bool stop(struct conn *c, void *arg)
{
	meet(c, arg);
	return false;
}

Test(conns, walk_stops_when_the_callback_returns_false)
{
	unsigned met = 0;

	conn_table_walk_begin(&all);
	cr_assert(eq(int, conn_table_walk(&all, stop, &met), false));
	cr_assert(eq(int, conn_table_walk(&all, stop, &met), false));
	cr_assert(eq(uint, met, 1));
}

Test(conns, walk_without_connections_ends_at_once)
{
	struct conn_table none = {0};
	unsigned met = 0;

	conn_table_walk_begin(&none);
	cr_assert(eq(int, conn_table_walk(&none, meet, &met), false));
}

#if ASAN_ENABLED
Test(conns, freed_connection_stays_poisoned_while_others_open)
{
	struct conn *freed = open_ones[0];

	conn_table_free(&all, freed);
	for (unsigned i = 0; i < ASAN_QUARANTINE; i++) {
		struct conn *other = conn_table_alloc(&all);

		cr_assert(asan_is_poisoned(freed) && asan_is_poisoned(&freed->step));
		conn_table_free(&all, other);
	}
	cr_assert(asan_is_poisoned(&freed->next_free));
	cr_assert(eq(ptr, conn_table_alloc(&all), freed));
}
#endif
