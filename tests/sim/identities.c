#include "identities.h"

#include "check.h"
#include "network.h"
#include "node.h"

enum { STEPS = 4, SETTLE_MS = 8000, LARGE = 12 };

static struct node *spare(struct sim *s)
{
	return &s->nodes[s->n - 1];
}

static void wait_ms(struct sim *s, uint64_t ms)
{
	sim_run(s, s->now + 1000 * ms);
}

static bool has_yielded(const struct node *node)
{
	struct gossip_self self;

	gossip_self(node->gossip, &self);
	return self.yielded;
}

static bool sees_at(const struct node *observer, const struct node *node)
{
	struct gossip_member m;

	return gossip_find(observer->gossip, node->id, &m) && m.state <= GOSSIP_SUSPECT &&
	       memcmp(&m.addr, &node->addr, sizeof m.addr) == 0;
}

static void fail_place(struct sim *s, const struct node *observer, const struct node *member)
{
	struct gossip_member m = {0};

	gossip_find(observer->gossip, member->id, &m);
	sim_fail(s, observer, "sees %s in state %d at the address of n%u, with epoch %llu",
		member->name, (int)m.state, m.addr.ip[15], (unsigned long long)m.epoch);
}

/* Checks that `member` is its id's address for all other nodes, and that `refused` stays out. */
static void check_place(struct sim *s, const struct node *member, const struct node *refused)
{
	for (const struct node *node = s->nodes; node < spare(s); node++)
		if (node != refused && !sees_at(node, member))
			fail_place(s, node, member);
	if (has_yielded(member))
		sim_fail(s, member, "has yielded");
	if (refused && (!has_yielded(refused) || refused->holds[0]))
		sim_fail(s, refused, "is a duplicate, and does not stay out");
}

static void check_settled(struct sim *s)
{
	struct elect_quorum q;
	char why[192] = "";

	s->n--;
	if (!agree(s, why, sizeof why))
		sim_fail(s, NULL, "%s", why);
	s->n++;
	for (uint32_t i = 0; i < s->scenario.balancers; i++) {
		elect_quorum(s->nodes[i].elect, &q);
		if (q.voters != s->scenario.balancers)
			sim_fail(s, &s->nodes[i], "counts %u voters", q.voters);
	}
}

static void end_somehow(struct sim *s, struct node *node)
{
	uint64_t how = sim_below(s, 3);

	if (how == 0)
		node_stop(s, node, false);
	else
		node_kill(s, node, how == 1);
	while (node->state == NODE_RUNNING && !s->failure[0])
		wait_ms(s, 50);
	wait_ms(s, sim_below(s, 2) ? sim_below(s, 2000) : 1);
	if (node->state == NODE_RUNNING)
		node_kill(s, node, true);
}

static void move(struct sim *s, struct node *node)
{
	end_somehow(s, node);
	node->addr.ip[13]++;
	/* Without its disk, a balancer learns its old address only from another one. */
	if (sim_below(s, 4) == 0 && (!node->balancer || s->scenario.balancers > 1))
		node_forget_disk(node);
	node_start(s, node);
	wait_ms(s, SETTLE_MS);
	check_place(s, node, NULL);
}

static void restart(struct sim *s, struct node *node)
{
	end_somehow(s, node);
	node_start(s, node);
	wait_ms(s, SETTLE_MS);
}

static struct node *copy(struct sim *s, struct node *original)
{
	struct node *clone = spare(s);

	node_clone(s, original, clone);
	if (sim_below(s, 3) == 0)
		node_forget_disk(clone);
	clone->addr.ip[13] = (uint8_t)sim_below(s, 4);
	clone->wall_ms = original->wall_ms + (int64_t)sim_below(s, 200000) - 100000;
	return clone;
}

static void clone_beside(struct sim *s, struct node *original)
{
	struct node *clone = copy(s, original);

	node_start(s, clone);
	for (unsigned ms = 0; ms < SETTLE_MS; ms += 10) {
		wait_ms(s, 10);
		for (const struct node *node = s->nodes; node < clone; node++)
			if (!sees_at(node, original))
				sim_fail(s, node, "lets a clone displace %s", original->name);
		if (clone->holds[0] && s->scenario.loss == 0)
			sim_fail(s, clone, "is a clone, and holds the VIP");
	}
	check_place(s, original, clone);
	restart(s, original);
	check_place(s, original, clone);
	check_settled(s);
}

static void cut_off(struct sim *s, const struct node *a, const struct node *b, bool on)
{
	network_cut(s, b->index, SIM_GATEWAY, on);
	for (uint32_t i = 0; i + 1 < s->n; i++)
		for (int k = 0; k < 2 && i != b->index; k++) {
			network_cut(s, i, k ? a->index : b->index, on);
			network_cut(s, k ? a->index : b->index, i, on);
		}
}

/* Some nodes admit each of the two, after a partition or a simultaneous start. One must remain. */
static void clone_apart(struct sim *s, struct node *original)
{
	struct node *clone = copy(s, original),
		    *witness = &s->nodes[(original->index + 1) % (s->n - 1)];

	if (sim_below(s, 2)) {
		cut_off(s, clone, witness, true);
		node_start(s, clone);
		wait_ms(s, 3000);
		cut_off(s, clone, witness, false);
	} else {
		node_kill(s, original, true);
		wait_ms(s, 2000);
		node_start(s, original);
		node_start(s, clone);
	}
	wait_ms(s, 4 * SETTLE_MS);
	if (has_yielded(clone)) {
		check_place(s, original, clone);
		return;
	}
	check_place(s, clone, original);
	node_kill(s, clone, true);
	restart(s, original);
}

static void step(struct sim *s)
{
	struct node *node = &s->nodes[sim_below(s, s->n - 1)];

	switch (sim_below(s, 5)) {
	case 0:
		clone_beside(s, node);
		break;
	case 1:
		if (!node->balancer)
			clone_apart(s, node);
		break;
	case 2:
		restart(s, node);
		break;
	default:
		move(s, node);
	}
	node_kill(s, spare(s), true);
	wait_ms(s, SETTLE_MS / 2);
	check_settled(s);
}

static struct scenario draw(uint64_t seed)
{
	struct scenario c = {.seed = seed, .heartbeat_ms = 50, .failure_timeout_ms = 600};
	struct prng rng;
	uint32_t n;

	prng_init(&rng, seed);
	n = prng_below(&rng, 16) == 0 ? LARGE : 2 + (uint32_t)prng_below(&rng, 4);
	c.nodes = n + 1;
	c.peers = n;
	c.balancers = 1 + (uint32_t)prng_below(&rng, n < 3 ? n : 3);
	c.strict = n > 2 && prng_below(&rng, 3) == 0 ? 1 + (uint32_t)prng_below(&rng, n - 2) : 0;
	c.loss = prng_below(&rng, 4) == 0 ? 50 : 0;
	c.vips = 1;
	c.quorum = c.gateway = true;
	c.alone_ms = 10000;
	c.delay_us = 100 + (uint32_t)prng_below(&rng, 2000);
	c.jitter_us = c.delay_us;
	return c;
}

bool identities_run(uint64_t first, uint64_t n)
{
	static struct sim s;
	bool good = true;

	for (uint64_t seed = first; seed < first + n; seed++) {
		struct scenario c = draw(seed);

		sim_init(&s, &c, n == 1);
		sim_expect_deaths(&s);
		s.end = UINT64_MAX;
		spare(&s)->run = 1; /* so that it does not start with the others */
		wait_ms(&s, SETTLE_MS);
		for (int i = 0; i < STEPS && !s.failure[0]; i++)
			step(&s);
		s.calm_since = s.now;
		provider_settle(&s);
		if (s.failure[0])
			printf("# identities, seed %llu: %s\n", (unsigned long long)seed,
				s.failure);
		fflush(stdout);
		good = good && !s.failure[0];
		sim_release(&s);
	}
	return good;
}
