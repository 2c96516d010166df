#include "histories.h"

#include "node.h"

#include <sys/param.h>

enum { FIRST_MS = 20000, SPAN_MS = 60000, QUIET_EVERY = 8 };

static uint32_t below(struct prng *g, uint32_t bound)
{
	return (uint32_t)prng_below(g, bound);
}

static void draw_cluster(struct scenario *c, struct prng *g, uint64_t seed)
{
	bool is_slow = below(g, 4) > 0;

	*c = (struct scenario){.seed = seed,
		.heartbeat_ms = is_slow ? 200 : 50,
		.failure_timeout_ms = is_slow ? 3000 : 600,
		.vips = 1,
		.quorum = true,
		.gateway = true,
		.delay_us = 15000,
		.jitter_us = 2000,
		.alone_ms = 10000,
		.drain_ms = 750};
	c->nodes = c->peers = c->balancers = below(g, 4) ? 2 : 3;
	c->routed = below(g, 4) > 0;
	c->loss = below(g, 2) ? 10 : 0;
	c->prefer = below(g, 4) == 0;
}

/* The first fault is a cut in half of the histories, so that many of them have two owners. */
static void draw_fault(struct scenario *c, struct prng *g)
{
	static const enum fault_kind kinds[] = {FAULT_LINK, FAULT_ONEWAY, FAULT_ISOLATE, FAULT_KILL,
		FAULT_HALT, FAULT_STOP, FAULT_PAUSE, FAULT_MOVE};
	bool is_first_cut = c->n_faults == 0 && below(g, 2);
	struct fault *f = &c->faults[c->n_faults++];
	uint32_t left_ms;

	f->kind = kinds[below(g, is_first_cut ? 2 : sizeof(kinds) / sizeof(kinds[0]))];
	f->at_ms = FIRST_MS + below(g, is_first_cut ? SPAN_MS / 10 : SPAN_MS - 1000);
	f->a = below(g, c->nodes);
	if (f->kind == FAULT_MOVE) {
		f->p = (int32_t)below(g, c->nodes);
		return;
	}
	f->b = (f->a + 1 + below(g, c->nodes - 1)) % c->nodes;
	left_ms = FIRST_MS + SPAN_MS - f->at_ms;
	if (below(g, 4) > 0)
		f->until_ms = f->at_ms + 1 + below(g, below(g, 3) ? left_ms : MIN(left_ms, 3000));
}

/* The end of an outage counts as a fault, which a write of an item marks in the scenario. */
static void draw_provider(struct sim *s, struct prng *g)
{
	struct provider *p = &s->provider;
	struct scenario *c = &s->scenario;

	p->call_ms = below(g, 2) ? 1000 : 10000;
	p->switch_ms = below(g, 4) ? 0 : 5000 + below(g, 15000);
	p->errors = below(g, 2) ? 200 : 0;
	for (uint32_t i = below(g, PROVIDER_OUTAGES + 1); i < PROVIDER_OUTAGES; i++) {
		uint32_t from = below(g, SPAN_MS), until = from + below(g, SPAN_MS - from);

		p->outages[i].from = UINT64_C(1000) * (FIRST_MS + from);
		p->outages[i].until = UINT64_C(1000) * (FIRST_MS + until);
		c->faults[c->n_faults++] =
			(struct fault){.kind = FAULT_ITEM, .at_ms = FIRST_MS + until};
	}
}

static void run_to_the_bound(struct sim *s)
{
	sim_run(s, UINT64_C(1000) * scenario_last_ms(&s->scenario) + PROVIDER_BOUND_US);
	provider_settle(s);
}

static void run_faults(struct sim *s, struct prng *g)
{
	draw_provider(s, g);
	if (below(g, 4) == 0) {
		sim_run(s, UINT64_C(1000) * (FIRST_MS + below(g, scenario_last_ms(&s->scenario) -
									 FIRST_MS + 1)));
		vip_upgrade(s, &s->nodes[below(g, s->n)]);
	}
	run_to_the_bound(s);
}

/* Stops or kills a standby, and starts it again within a minute. The owner is upgraded meanwhile. */
static void run_restart(struct sim *s, struct prng *g)
{
	struct node *owner = s->nodes, *standby;
	uint32_t takens;

	sim_run(s, UINT64_C(1000) * 2 * FIRST_MS);
	while (owner < s->nodes + s->n - 1 && !owner->holds[0])
		owner++;
	standby = &s->nodes[(owner->index + 1) % s->n];
	takens = s->provider.takens;
	if (below(g, 2))
		node_stop(s, standby, false);
	else
		node_kill(s, standby, false);
	sim_run(s, s->now + 2000000 + UINT64_C(1000) * below(g, SPAN_MS - 2000));
	if (below(g, 2))
		vip_upgrade(s, owner);
	node_start(s, standby);
	run_to_the_bound(s);
	if (s->provider.takens != takens)
		sim_fail(s, owner, "runs `taken` for an ordinary restart");
}

bool histories_run(uint64_t first, uint64_t n)
{
	static struct sim s;
	uint64_t failed = 0, worst_us = 0, takens = 0, repeats = 0;
	uint32_t most_switches = 0;

	for (uint64_t seed = first; seed < first + n; seed++) {
		struct scenario c;
		struct prng g;
		uint64_t last_us;

		prng_init(&g, seed ^ UINT64_C(0x9707));
		draw_cluster(&c, &g, seed);
		for (uint32_t i = seed % QUIET_EVERY ? 1 + below(&g, 6) : 0; i > 0; i--)
			draw_fault(&c, &g);
		sim_init(&s, &c, n == 1);
		s.end = UINT64_MAX;
		sim_expect_deaths(&s);
		if (c.n_faults > 0)
			run_faults(&s, &g);
		else
			run_restart(&s, &g);
		last_us = UINT64_C(1000) * scenario_last_ms(&s.scenario);
		if (s.failure[0])
			printf("# seed %llu: %s\n", (unsigned long long)seed, s.failure);
		else if (c.n_faults > 0 && s.provider.wrong_at > last_us)
			worst_us = MAX(worst_us, s.provider.wrong_at - last_us);
		failed += s.failure[0] != 0;
		takens += s.provider.takens;
		repeats += s.provider.repeats;
		most_switches = MAX(most_switches, s.provider.switches);
		sim_release(&s);
	}
	printf("# %llu histories, %llu failed; the others were right %.1f s after the last fault; "
	       "%.2f `taken` events each, of which %.2f were repeats; at most %u switches\n",
		(unsigned long long)n, (unsigned long long)failed, (double)worst_us / 1e6,
		(double)takens / (double)n, (double)repeats / (double)n, most_switches);
	return failed == 0;
}
