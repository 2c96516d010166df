#include "check.h"
#include "node.h"

static bool is_running(const struct node *node)
{
	return node->state == NODE_RUNNING;
}

static bool members_agree(struct sim *s, const struct node *node, char *why, size_t n)
{
	for (uint32_t i = 0; i < s->n; i++) {
		const struct node *other = &s->nodes[i];
		struct gossip_member m;
		bool known = gossip_find(node->gossip, other->id, &m);
		bool alive = known && (m.state == GOSSIP_ALIVE ||
					      (m.state == GOSSIP_SUSPECT && s->scenario.loss > 0));

		if (other->run == 0 || (other->leaving && is_running(other)))
			continue;
		if (is_running(other) != alive) {
			snprintf(why, n, "%s takes %s for %s", node->name, other->name,
				!known	? "unknown"
				: alive ? "alive"
					: "dead or doubted");
			return false;
		}
	}
	return true;
}

static bool items_agree(const struct node *a, const struct node *b, char *why, size_t n)
{
	if (gossip_items(a->gossip) != gossip_items(b->gossip)) {
		snprintf(why, n, "%s has %zu items, %s %zu", a->name, gossip_items(a->gossip),
			b->name, gossip_items(b->gossip));
		return false;
	}
	for (size_t i = 0; i < gossip_items(a->gossip); i++) {
		struct item of_a, of_b;

		gossip_item_at(a->gossip, i, &of_a);
		if (gossip_item(b->gossip, of_a.kind, of_a.key, &of_b) &&
			of_a.stamp == of_b.stamp && of_a.node == of_b.node &&
			span_eq(of_a.value, of_b.value))
			continue;
		snprintf(why, n, "%s and %s differ in item %u/%.*s", a->name, b->name, of_a.kind,
			of_a.kind == NODE_VOTER ? 0 : (int)of_a.key.n, (const char *)of_a.key.p);
		return false;
	}
	return true;
}

/* Compares the records of running nodes only. Replicas may differ in a dead node's last writes. */
static bool records_agree(struct sim *s, const struct node *node, char *why, size_t n)
{
	for (uint32_t i = 0; i < s->n; i++) {
		const struct node *origin = &s->nodes[i];
		struct record said;

		if (!is_running(origin) || origin->leaving)
			continue;
		for (uint32_t key = 0; gossip_record_next(origin->gossip, origin->id, key, &said);
			key = said.key + 1U) {
			if (span_eq(said.value, gossip_record(node->gossip, origin->id, said.key)))
				continue;
			snprintf(why, n, "%s does not have record %u of %s", node->name, said.key,
				origin->name);
			return false;
		}
	}
	return true;
}

static bool any_voter_leaves(const struct scenario *c)
{
	for (uint32_t i = 0; i < c->n_faults; i++)
		if (c->faults[i].kind == FAULT_LEAVE || c->faults[i].kind == FAULT_FORGET)
			return true;
	return false;
}

static bool has_lone_survivor(const struct sim *s)
{
	const struct scenario *c = &s->scenario;

	for (uint32_t i = 0; c->balancers == 2 && c->late == 0 && i < 2; i++)
		if (is_running(&s->nodes[i]) && !vip_is_strict(s, &s->nodes[i]) && c->gateway &&
			vip_reaches_gateway(s, &s->nodes[i]) && !any_voter_leaves(c))
			return true;
	return false;
}

/*
 * Returns whether enough voters run that some node must serve. Late nodes do not replace voters
 * that died earlier, but may count once they are dead themselves. After a leave or a removal, one
 * dead node may be half of the voters.
 */
static bool must_serve(const struct sim *s)
{
	uint32_t n = 0, voters = s->scenario.balancers - s->scenario.late;

	for (uint32_t i = 0; i < s->scenario.balancers; i++) {
		const struct node *node = &s->nodes[i];
		bool runs = is_running(node) && !node->leaving;
		bool is_late = i >= s->scenario.balancers - s->scenario.late;

		n += runs && !is_late;
		voters += !runs && is_late && node->run > 0;
	}
	return n == voters || has_lone_survivor(s) ||
	       (2 * n > voters && !any_voter_leaves(&s->scenario));
}

/* Returns whether enough nodes report quorum. A joining node may count itself before others do. */
static bool is_quorate(const struct sim *s)
{
	struct elect_quorum q;
	uint32_t met = 0, needed = UINT32_MAX;

	for (uint32_t i = 0; i < s->n; i++) {
		const struct node *node = &s->nodes[i];

		if (!is_running(node) || !node->elect || node->leaving)
			continue;
		elect_quorum(node->elect, &q);
		met += q.met && q.in_sync;
		if (q.met && q.in_sync && q.rule == ELECT_MAJORITY && q.voters > 2)
			needed = q.needed < needed ? q.needed : needed;
		else if (q.met && q.in_sync)
			needed = 1;
	}
	return met >= needed;
}

/* Returns whether the node may own a VIP, which can be before all other nodes count it. */
static bool may_own(const struct node *node)
{
	struct elect_quorum q;

	elect_quorum(node->elect, &q);
	return q.met && q.in_sync;
}

static bool vip_agrees(struct sim *s, uint32_t vip, char *why, size_t n)
{
	const struct node *owner = NULL;
	bool quorate = is_quorate(s);

	for (uint32_t i = 0; i < s->n; i++) {
		const struct node *node = &s->nodes[i];

		if (vip_is_on(s, node, vip)) {
			if (owner || !is_running(node)) {
				snprintf(why, n, "%s answers for vip %u, and %s", node->name, vip,
					owner ? owner->name : "does not run");
				return false;
			}
			owner = node;
		}
	}
	if (owner ? !may_own(owner) : quorate) {
		snprintf(why, n, "vip %u has %s owner, and quorum is %s", vip, owner ? "an" : "no",
			owner ? "not met" : "met");
		return false;
	}
	if (!owner && must_serve(s)) {
		snprintf(why, n, "enough balancers run, and none is quorate");
		return false;
	}
	for (uint32_t i = 0; owner && i < s->n; i++) {
		const struct node *node = &s->nodes[i];
		struct elect_vip_status view;

		if (!is_running(node) || !node->elect || node->leaving)
			continue;
		elect_vip(node->elect, vip, &view);
		if (view.owner != owner->id) {
			snprintf(why, n, "%s does not know that %s owns vip %u", node->name,
				owner->name, vip);
			return false;
		}
	}
	return true;
}

bool agree(struct sim *s, char *why, size_t n)
{
	const struct node *first = NULL;

	for (uint32_t i = 0; i < s->n; i++) {
		const struct node *node = &s->nodes[i];

		if (node->state == NODE_PAUSED || !is_running(node) || node->leaving)
			continue;
		if (!members_agree(s, node, why, n) || !records_agree(s, node, why, n))
			return false;
		if (first && !items_agree(first, node, why, n))
			return false;
		first = first ? first : node;
	}
	for (uint32_t v = 0; v < s->scenario.vips; v++) {
		if (!vip_agrees(s, v, why, n))
			return false;
	}
	return true;
}
