#include "gaps.h"

#include "node.h"

enum { OWNER, STANDBY, EVERYONE };
enum { MOVE_MS = 2500, FAULT_MS = 4000, WATCH_MS = 3000 };
enum { NOTICE_MS = 1000 }; /* a check fails after one or two times this */

static const struct gap {
	const char *name;
	enum fault_kind kind;
	uint32_t victim;
	uint32_t min_ms, max_ms; /* the length of the fault */
	uint32_t failover_ms;	 /* the latest takeover; 0: there must be none */
	unsigned check;		 /* that the victim fails meanwhile */
} gaps[] = {
	{"a gap on a standby's port", FAULT_ISOLATE, STANDBY, 300, 3000, 0, 0},
	{"a paused standby", FAULT_PAUSE, STANDBY, 300, 3000, 0, 0},
	{"a brief gap for all", FAULT_ISOLATE, EVERYONE, 400, 900, 0, 0},
	{"a gap for all", FAULT_ISOLATE, EVERYONE, 900, 8000, 0, 0},
	{"a pause of all", FAULT_PAUSE, EVERYONE, 300, 8000, 0, 0},
	{"a daemon that stands still", FAULT_PAUSE, OWNER, 300, 1400, 0, 0},
	{"a blocked port", FAULT_LINK, OWNER, 300, 10000, 0, 0},
	{"a port that is blocked on a standby", FAULT_ONEWAY, OWNER, 300, 10000, 0, 0},
	{"a port that is blocked on the owner", FAULT_ONEWAY, STANDBY, 300, 10000, 0, 0},
	{"a crash", FAULT_KILL, OWNER, 4000, 5000, 150, 0},
	{"a power failure", FAULT_HALT, OWNER, 4000, 5000, 670, 0},
	{"a hung daemon", FAULT_PAUSE, OWNER, 4000, 5000, 2900, 0},
	{"an owner without IP", FAULT_SPLIT, OWNER, 8000, 9000, 4300, ELECT_CHECK_IP},
	{"a standby without IP", FAULT_LINK, STANDBY, 4000, 9000, 0, ELECT_CHECK_IP},
	{"a firewall on all nodes", FAULT_LINK, EVERYONE, 4000, 9000, 0, ELECT_CHECK_IP},
	{"an owner without its router", FAULT_GATEWAY, OWNER, 8000, 9000, 4100,
		ELECT_CHECK_GATEWAY},
	{"a router that restarts", FAULT_GATEWAY, EVERYONE, 2500, 9000, 0, ELECT_CHECK_GATEWAY},
};

static void add_fault(struct scenario *c, struct fault f)
{
	c->faults[c->n_faults++] = f;
}

/* Each node notices the fault and its end at a time of its own. */
static void add_gap(struct scenario *c, const struct gap *gap, struct fault f, uint64_t random)
{
	struct fault failure = {.kind = FAULT_UNFIT,
		.at_ms = f.at_ms + NOTICE_MS + (uint32_t)(random % NOTICE_MS),
		.until_ms = f.until_ms + (uint32_t)((random >> 32) % (NOTICE_MS / 2)),
		.a = f.a,
		.p = (int32_t)gap->check};

	if (f.kind == FAULT_SPLIT) { /* the owner is alone, and ARP passes */
		f.a = OWNER + 1;
		f.b = 2;
	}
	if (f.kind == FAULT_LINK && gap->victim == EVERYONE) {
		for (f.b = f.a + 1; f.b < c->nodes; f.b++)
			add_fault(c, f);
	} else {
		add_fault(c, f);
	}
	if (gap->check != 0)
		add_fault(c, failure);
}

/* An operator moves the VIP away from the preferred node, so that a new election would move it. */
static void draw(struct scenario *c, const struct gap *gap, uint64_t seed)
{
	uint64_t random = prng_mix(seed);
	struct fault f = {.kind = gap->kind, .at_ms = FAULT_MS + (uint32_t)(random % 1000)};

	*c = (struct scenario){.seed = seed,
		.balancers = 2 + (uint32_t)((random >> 16) % 3),
		.heartbeat_ms = 50,
		.failure_timeout_ms = 600,
		.vips = 1,
		.prefer = 1 + STANDBY,
		.quorum = true,
		.gateway = true,
		.delay_us = 100,
		.jitter_us = 100,
		.alone_ms = 10000,
		.quiet_ms = 5000};
	c->peers = c->nodes = c->balancers + (uint32_t)((random >> 24) % 3);
	f.until_ms = f.at_ms + gap->min_ms + (uint32_t)(random >> 32) % (gap->max_ms - gap->min_ms);
	add_fault(c, (struct fault){.kind = FAULT_MOVE, .at_ms = MOVE_MS, .p = OWNER});
	for (f.a = 0; f.a < c->nodes; f.a++) {
		f.b = f.a == OWNER ? STANDBY : OWNER;
		if (gap->victim == f.a || gap->victim == EVERYONE)
			add_gap(c, gap, f, prng_mix(random + f.a));
	}
	add_fault(c, (struct fault){.kind = FAULT_ITEM, .at_ms = f.until_ms + WATCH_MS});
}

static void on_hold(struct sim *s, struct node *node, uint32_t vip)
{
	uint64_t *taken_at = s->arg;

	(void)vip;
	if (node->index != OWNER && *taken_at == 0)
		*taken_at = s->now;
}

static void run(struct sim *s, const struct gap *gap)
{
	uint64_t begin = UINT64_C(1000) * s->scenario.faults[1].at_ms, taken_at = 0;

	sim_run(s, begin - 1);
	if (!s->nodes[OWNER].holds[0])
		sim_fail(s, NULL, "the VIP was not moved to its owner");
	s->on_hold = on_hold;
	s->arg = &taken_at;
	sim_run(s, UINT64_MAX);
	s->arg = NULL;
	if (gap->failover_ms == 0 && taken_at != 0)
		sim_fail(s, NULL, "the VIP moved");
	if (gap->failover_ms != 0 &&
		(taken_at == 0 || (taken_at - begin) / 1000 > gap->failover_ms))
		sim_fail(s, NULL, "no takeover within %u ms", gap->failover_ms);
	s->on_hold = NULL;
	provider_settle(s);
}

bool gaps_run(uint64_t first, uint64_t n)
{
	static struct sim s;
	struct scenario c;
	bool good = true;

	for (uint64_t seed = first; seed < first + n; seed++) {
		const struct gap *gap = &gaps[seed % (sizeof(gaps) / sizeof(gaps[0]))];

		draw(&c, gap, seed);
		sim_init(&s, &c, n == 1);
		run(&s, gap);
		if (s.failure[0])
			printf("# seed %llu, %s, %u ms, %u balancers of %u nodes: %s\n",
				(unsigned long long)seed, gap->name,
				c.faults[1].until_ms - c.faults[1].at_ms, c.balancers, c.nodes,
				s.failure);
		good = good && !s.failure[0];
		sim_release(&s);
	}
	return good;
}
