#include "control/core/timer.h"
#include "control/failover/vip/internal.h"

#include <criterion/criterion.h>

static struct vip vip;
static bool election_knows;

struct mono __wrap_vip_enter(struct vip *v);
void __wrap_vip_done(struct vip *v, struct mono now);
void __wrap_elect_set_standing(struct elect *e, struct mono now, unsigned failed);

struct mono __wrap_vip_enter(struct vip *v)
{
	(void)v;
	return mono_now();
}

void __wrap_vip_done(struct vip *v, struct mono now)
{
	(void)v;
	(void)now;
}

void __wrap_elect_set_standing(struct elect *e, struct mono now, unsigned failed)
{
	(void)e;
	(void)now;
	election_knows = failed == ELECT_CHECK_CURRENT;
}

/* The real timer reads the cluster's socket, so a peer's revision can arrive within its callback. */
static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	vip_set_standing(arg, ELECT_CHECK_CURRENT);
}

static void begin(void)
{
	static const struct elect_config config = {
		.id = 1, .name = "a", .heartbeat_ms = 25, .failure_timeout_ms = 500};

	vip.deps.base = event_base_new();
	vip.timer = evtimer_new(vip.deps.base, on_timer, &vip);
	vip.armed = MONO_NEVER;
	vip.elect = elect_new(&config, mono_now());
	cr_assert(vip.elect);
}

static void end(void)
{
	elect_free(vip.elect);
	event_free(vip.timer);
	event_base_free(vip.deps.base);
}

TestSuite(vip_monitor, .init = begin, .fini = end);

Test(vip_monitor, election_learns_within_the_timer_that_the_node_is_behind)
{
	vip.armed = mono_now();
	timer_add_us(vip.timer, 0);
	event_base_dispatch(vip.deps.base);
	cr_expect(election_knows);
}

Test(vip_monitor, new_process_leaves_the_election_alone_until_it_joins)
{
	vip_set_standing(&vip, ELECT_CHECK_CURRENT);
	cr_expect_not(election_knows);
}

Test(vip_monitor, old_process_leaves_the_election_alone_after_the_handoff)
{
	vip.armed = mono_now();
	vip.handed_over = true;
	vip_set_standing(&vip, ELECT_CHECK_CURRENT);
	cr_expect_not(election_knows);
}
