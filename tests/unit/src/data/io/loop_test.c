#include "data/io/loop.h"

#include <criterion/criterion.h>

static struct generation generations[2];
static struct snapshot_tls before, after;
static struct snapshot taken = {.generation = &generations[0], .tls = &before};
static struct loop loop;

static void keep(void *snapshot)
{
	(void)snapshot;
}

/* Returns what a handshake uses if `next` is published after the iteration has taken its snapshot. */
static const struct snapshot_tls *tls_after_publishing(struct snapshot next)
{
	const struct snapshot_tls *tls;

	loop.snapshots = qsbr_new(1, keep);
	loop.snapshot = &taken;
	cr_assert(loop.snapshots && qsbr_publish(loop.snapshots, &taken));
	cr_assert(qsbr_publish(loop.snapshots, &next));
	tls = loop_tls(&loop);
	qsbr_free(loop.snapshots);
	return tls;
}

Test(loop, certificates_that_are_published_during_an_iteration_serve_at_once)
{
	struct snapshot next = {.generation = &generations[0], .tls = &after};

	cr_assert_eq(tls_after_publishing(next), &after);
}

Test(loop, certificates_of_a_reload_wait_for_its_listeners)
{
	struct snapshot next = {.generation = &generations[1], .tls = &after};

	cr_assert_eq(tls_after_publishing(next), &before);
}
