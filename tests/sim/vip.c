#include "base/bug.h"
#include "check.h"
#include "network.h"
#include "node.h"

enum { GATEWAY_US = 800, HAND_OVER_US = 3000 };
enum { RECORD_REPORTS_NOTIFY = 16 }; /* a flag in CLAIMS that 0.8.0 does not set */

static void vip_ip(uint32_t vip, uint8_t ret[16])
{
	static const uint8_t prefix[16] = {[10] = 0xff, [11] = 0xff, [12] = 192, [14] = 2};

	memcpy(ret, prefix, 16);
	ret[15] = (uint8_t)(100 + vip);
}

static struct elect_addr elect_addr_of(const struct gossip_addr *addr)
{
	struct elect_addr a = {.port = addr->port};

	memcpy(a.ip, addr->ip, sizeof a.ip);
	return a;
}

static void tell_voters(struct sim *s, struct node *node)
{
	for (size_t i = 0; i < gossip_items(node->gossip); i++) {
		struct item item;

		gossip_item_at(node->gossip, i, &item);
		if (item.kind == NODE_VOTER)
			elect_item(node->elect, node_mono(s, node), item.key, item.value);
	}
}

static uint32_t names(const struct sim *s, const struct node *node)
{
	return s->scenario.balancers - (node->names_all ? 0 : s->scenario.late);
}

static size_t fill_peers(
	const struct sim *s, const struct node *node, struct elect_peer peers[SIM_NODES_MAX])
{
	size_t n = 0;

	for (uint32_t i = 0; i < names(s, node); i++) {
		if (memcmp(&s->nodes[i].first_addr, &node->addr, sizeof node->addr) != 0)
			peers[n++] = (struct elect_peer){elect_addr_of(&s->nodes[i].first_addr),
				s->nodes[i].name, node->named > 0 && i >= node->named};
	}
	return n;
}

/* Records the peers configured at the last quorum, as the daemon does in its state directory. */
static void note_peers(struct sim *s, struct node *node)
{
	struct elect_quorum q;

	elect_quorum(node->elect, &q);
	if (q.met && q.in_sync)
		node->named = names(s, node);
}

/* Records whether the node may take a VIP unnoticed, as the daemon does in the file `alone`. */
static void note_alone(struct node *node)
{
	struct elect_quorum q;

	elect_quorum(node->elect, &q);
	if (q.rule == ELECT_NONE ? q.alive == q.voters : q.alive > 1)
		node->was_alone = false;
	else if ((q.voters == 2 || q.rule == ELECT_NONE) && q.in_sync && !node->stopping)
		node->was_alone = true;
}

void vip_reload(struct sim *s, struct node *node)
{
	struct elect_peer peers[SIM_NODES_MAX];

	node->names_all = true;
	if (node->state != NODE_RUNNING || !node->elect)
		return;
	sim_trace(s, node, "reads its file again");
	elect_set_peers(node->elect, peers, fill_peers(s, node, peers));
	tell_voters(s, node);
	elect_start(node->elect, node_mono(s, node));
	node_drain(s, node);
}

bool vip_is_strict(const struct sim *s, const struct node *node)
{
	return s->scenario.alone_ms == 0 || node->index < s->scenario.strict;
}

bool vip_reaches_gateway(const struct sim *s, const struct node *node)
{
	return network_hears(s, SIM_GATEWAY, node->index) &&
	       network_hears(s, node->index, SIM_GATEWAY);
}

bool vip_shares_link(const struct sim *s, const struct node *a, const struct node *b)
{
	if (s->scenario.routed)
		return false;
	return (network_hears(s, a->index, b->index) && network_hears(s, b->index, a->index)) ||
	       (vip_reaches_gateway(s, a) && vip_reaches_gateway(s, b));
}

static void probe_vips(struct sim *s, const struct node *node)
{
	for (uint32_t i = 0; i < s->scenario.balancers; i++)
		for (uint32_t v = 0; v < s->scenario.vips; v++)
			if (i != node->index && vip_is_on(s, &s->nodes[i], v) &&
				vip_shares_link(s, node, &s->nodes[i]))
				agenda_put(&s->agenda, s->now + GATEWAY_US, EVENT_VIP, node->index,
					node->run, 0);
}

static void send_arp(struct sim *s, const struct node *from, const struct node *to, uint32_t vip,
	enum elect_packet kind)
{
	if (to != from && vip_shares_link(s, from, to) && !sim_chance(s, s->net.loss))
		agenda_put(&s->agenda, s->now + GATEWAY_US / 2, EVENT_LINK, to->index, from->index,
			vip << 8 | kind);
}

static void broadcast_arp(
	struct sim *s, const struct node *from, size_t vip, enum elect_packet kind)
{
	for (uint32_t i = 0; i < s->scenario.balancers; i++)
		send_arp(s, from, &s->nodes[i], (uint32_t)vip, kind);
}

/* The kernel replies to a probe. */
void vip_link_packet(struct sim *s, struct node *node, const struct node *from, uint32_t vip,
	enum elect_packet kind)
{
	if (kind == ELECT_PACKET_PROBE && vip_is_on(s, node, vip))
		send_arp(s, node, from, vip, ELECT_PACKET_REPLY);
	if (node->state != NODE_RUNNING || !node->elect)
		return;
	elect_link_packet(node->elect, node_mono(s, node), vip, from->id, kind);
	node_drain(s, node);
}

void vip_set_failed(struct sim *s, struct node *node, unsigned failed)
{
	const unsigned measured = ELECT_CHECKS_REACHABLE | ELECT_CHECK_STEADY;

	elect_set_checks(node->elect, node_mono(s, node), measured & ~failed, measured & failed);
	elect_set_standing(node->elect, node_mono(s, node), failed);
}

static bool make_elect(struct sim *s, struct node *node, bool resumed)
{
	const struct scenario *c = &s->scenario;
	struct elect_vip vips[SIM_VIPS_MAX] = {0};
	struct elect_peer peers[SIM_NODES_MAX];
	struct elect_config config = {
		.id = node->id,
		.name = node->name,
		.addr = elect_addr_of(&node->addr),
		.rule = c->quorum ? ELECT_MAJORITY : ELECT_NONE,
		.has_gateway = c->gateway,
		.resumed = resumed,
		.other_left = node->other_left,
		.was_quorate = node->named > 0,
		.run = node->run,
		.heartbeat_ms = c->heartbeat_ms,
		.failure_timeout_ms = c->failure_timeout_ms,
		.alone_ms = vip_is_strict(s, node) ? 0 : c->alone_ms,
		.peers = peers,
		.vips = vips,
		.n_vips = c->vips,
		.was_alone = node->was_alone,
	};

	config.n_peers = fill_peers(s, node, peers);
	for (uint32_t v = 0; v < c->vips; v++) {
		vip_ip(v, vips[v].ip);
		vips[v].preempt_ms = 1000;
		if (v == 0 && c->prefer > 0)
			vips[v].prefer = s->nodes[c->prefer - 1].id;
	}
	node->elect = elect_new(&config, node_mono(s, node));
	if (!node->elect)
		return false;
	elect_set_drain(node->elect, node->index < c->strict ? 0 : c->drain_ms);
	vip_set_failed(s, node, 0);
	tell_voters(s, node);
	return true;
}

bool vip_start(struct sim *s, struct node *node, bool resumed)
{
	if (!make_elect(s, node, resumed))
		return false;
	elect_start(node->elect, node_mono(s, node));
	return true;
}

void vip_upgrade(struct sim *s, struct node *node)
{
	uint8_t state[ELECT_HANDOFF_MAX];
	struct gossip_member m;
	struct elect_quorum q;
	size_t n;

	if (node->state != NODE_RUNNING || node->stopping)
		return;
	elect_quorum(node->elect, &q);
	if (!q.in_sync)
		return;
	sim_trace(s, node, "is upgraded");
	n = elect_export(node->elect, state);
	elect_free(node->elect);
	BUG_ON(!make_elect(s, node, false));
	for (size_t i = 0; gossip_member_at(node->gossip, i, &m); i++) {
		vip_tell(s, node, m.id);
		elect_record(node->elect, node_mono(s, node), m.id,
			gossip_record(node->gossip, m.id, NODE_CLAIMS));
	}
	BUG_ON(!elect_import(node->elect, node_mono(s, node), span_of(state, n)));
	provider_report(s, node);
	elect_start(node->elect, node_mono(s, node));
	node_drain(s, node);
}

static enum elect_state elect_state_of(enum gossip_state state)
{
	switch (state) {
	case GOSSIP_ALIVE:
		return ELECT_ALIVE;
	case GOSSIP_SUSPECT:
		return ELECT_SUSPECT;
	case GOSSIP_DEAD:
		return ELECT_DEAD;
	case GOSSIP_LEFT:
		return ELECT_LEFT;
	}
	return ELECT_UNHEARD;
}

void vip_tell(struct sim *s, struct node *node, uint64_t id)
{
	struct gossip_member m;
	struct elect_member member;
	struct span about = gossip_record(node->gossip, id, NODE_RECORD);

	if (!gossip_find(node->gossip, id, &m))
		return;
	member = (struct elect_member){
		.id = id,
		.name = m.name,
		.addr = elect_addr_of(&m.addr),
		.state = elect_state_of(m.state),
		.balancer = m.balancer,
		.role_known = true,
		.has_digest = about.n > 0,
		.digest = about.n > 0 ? about.p[0] : 0,
		.has_exited = m.has_exited,
	};
	elect_member(node->elect, node_mono(s, node), &member);
}

void vip_event(struct sim *s, struct node *node, const struct gossip_event *event)
{
	struct mono now = node_mono(s, node);

	switch (event->event) {
	case GOSSIP_EVENT_MEMBER:
	case GOSSIP_EVENT_DETAILS:
		vip_look(s, node);
		vip_tell(s, node, event->id);
		break;
	case GOSSIP_EVENT_FORGOTTEN:
		elect_forgotten(node->elect, now, event->id);
		break;
	case GOSSIP_EVENT_RECORD:
		if (event->key == NODE_CLAIMS)
			elect_record(node->elect, now, event->id, event->value);
		else if (event->key == NODE_RECORD)
			vip_tell(s, node, event->id);
		break;
	case GOSSIP_EVENT_ITEM:
		if (event->item.kind == NODE_VOTER)
			elect_item(node->elect, now, event->item.key, event->item.value);
		break;
	case GOSSIP_EVENT_MESSAGE:
		elect_message(node->elect, now, event->id, event->kind, event->value);
		break;
	default:
		return;
	}
	vip_drain(s, node);
}

/* Reports a pause to the election first, because its VIPs may have moved or expired meanwhile. */
void vip_resume(struct sim *s, struct node *node, uint64_t paused_us)
{
	if (paused_us > SIM_LEASE_US)
		elect_long_pause(node->elect, node_mono(s, node));
	else if (paused_us > 1000 * (uint64_t)s->scenario.failure_timeout_ms)
		elect_short_pause(node->elect, node_mono(s, node));
	else
		return;
	node_drain(s, node);
}

void vip_look(struct sim *s, struct node *node)
{
	struct gossip_self self;

	if (!node->elect)
		return;
	gossip_self(node->gossip, &self);
	elect_set_isolated(node->elect, node_mono(s, node), self.isolated || self.unheard);
	if (self.yielded != node->has_yielded)
		elect_set_healthy(node->elect, node_mono(s, node), !self.yielded);
	node->has_yielded = self.yielded;
	note_peers(s, node);
	note_alone(node);
}

/* Renews a VIP's lease, with a random delay because the kernel expires addresses late. */
static void lease(struct sim *s, struct node *node, uint32_t vip)
{
	node->lease[vip] = s->now + SIM_LEASE_US + sim_below(s, SIM_LEASE_LATE_US);
}

static void hold(struct sim *s, struct node *node, const struct elect_event *event)
{
	uint32_t vip = (uint32_t)event->vip;
	bool is_first = true;

	if (node->cannot[vip]) {
		sim_trace(s, node, "cannot hold vip %u", vip);
		elect_held(node->elect, node_mono(s, node), vip, false);
		return;
	}

	sim_trace(s, node, "holds vip %u, term %llu: %s", vip, (unsigned long long)event->term,
		elect_cause_string(event->cause));
	for (uint32_t v = 0; v < s->scenario.vips; v++)
		is_first = is_first && !node->holds[v];
	if (is_first)
		agenda_put(
			&s->agenda, s->now + SIM_RENEW_US, EVENT_RENEW, node->index, node->run, 0);
	node->holds[vip] = true;
	node->term[vip] = event->term;
	if (!vip_is_on(s, node, vip))
		node->since[vip] = s->now;
	lease(s, node, vip);
	broadcast_arp(s, node, vip, ELECT_PACKET_ANNOUNCEMENT);
	check_hold(s, node, vip);
	node->has_held = true;
	if (s->on_hold)
		s->on_hold(s, node, vip);
	elect_held(node->elect, node_mono(s, node), vip, true);
	note_alone(node);
	provider_taken(s, node, vip, false);
}

static void drop(struct sim *s, struct node *node, const struct elect_event *event)
{
	uint32_t vip = (uint32_t)event->vip;

	sim_trace(s, node, "drops vip %u: %s", vip, elect_cause_string(event->cause));
	if (event->cause == ELECT_NO_QUORUM)
		check_lost_quorum(s, node);
	node->holds[vip] = false;
	provider_dropped(s, node, vip);
	/* After a handover, packets already on their way still reach the old owner. */
	node->lease[vip] = event->cause == ELECT_HANDED_OVER ? s->now + HAND_OVER_US : 0;
	check_owners(s);
}

static void stopped(struct sim *s, struct node *node)
{
	node->leaving = true;
	gossip_leave(node->gossip, node_time(s, node));
	agenda_put(&s->agenda, s->now + 6000 * s->scenario.heartbeat_ms, EVENT_EXIT, node->index,
		node->run, 0);
}

static void set_voter(struct sim *s, struct node *node, const struct elect_event *event)
{
	struct gossip_time t = node_time(s, node);
	struct item voter = {.kind = NODE_VOTER, .key = event->key, .value = event->value}, known;

	if (event->provisional)
		t.wall_ms = 0;
	if (!event->provisional || !gossip_item(node->gossip, NODE_VOTER, event->key, &known))
		gossip_item_set(node->gossip, t, &voter);
}

static void act(struct sim *s, struct node *node, const struct elect_event *event)
{
	struct gossip_time t = node_time(s, node);

	switch (event->kind) {
	case ELECT_HOLD:
		hold(s, node, event);
		break;
	case ELECT_DROP:
		drop(s, node, event);
		break;
	case ELECT_REPEAT:
		provider_taken(s, node, (uint32_t)event->vip, true);
		break;
	case ELECT_PUBLISH:
		node->notifier.repeats = event->value.p[1] & RECORD_REPORTS_NOTIFY;
		gossip_publish(node->gossip, t, NODE_CLAIMS, event->value);
		break;
	case ELECT_VOTER:
		set_voter(s, node, event);
		break;
	case ELECT_SEND:
		gossip_send(node->gossip, t, event->node, event->message, event->value);
		break;
	case ELECT_PROBE_GATEWAY:
		if (vip_reaches_gateway(s, node))
			agenda_put(&s->agenda, s->now + GATEWAY_US, EVENT_GATEWAY, node->index,
				node->run, 0);
		break;
	case ELECT_PROBE_VIPS:
		probe_vips(s, node);
		break;
	case ELECT_PROBE_OWNER:
		broadcast_arp(s, node, event->vip, ELECT_PACKET_PROBE);
		break;
	case ELECT_ANNOUNCE:
	case ELECT_DEFEND:
		broadcast_arp(s, node, event->vip, ELECT_PACKET_ANNOUNCEMENT);
		break;
	case ELECT_STOPPED:
		if (!node->leaving)
			stopped(s, node);
		break;
	case ELECT_QUORUM:
		sim_trace(s, node, "%s: %s", event->ok ? "quorum" : "no quorum", event->text);
		break;
	case ELECT_MOVED:
		sim_trace(s, node, "moved vip %zu: %s", event->vip,
			event->text ? event->text : "done");
		break;
	default:
		break; /* log messages */
	}
}

void vip_drain(struct sim *s, struct node *node)
{
	struct elect_event event;

	while (elect_next(node->elect, node_mono(s, node), &event))
		act(s, node, &event);
	if (!node->is_renewal_owed || !elect_may_renew(node->elect))
		return;
	node->is_renewal_owed = false;
	for (uint32_t v = 0; v < s->scenario.vips; v++)
		if (node->holds[v])
			lease(s, node, v);
}

void vip_renew(struct sim *s, struct node *node, uint32_t run)
{
	bool any = false;

	if (node->run != run || node->state == NODE_DOWN || node->state == NODE_OFF)
		return;
	for (uint32_t v = 0; v < s->scenario.vips; v++) {
		if (!node->holds[v])
			continue;
		any = true;
		if (node->state == NODE_RUNNING && elect_may_renew(node->elect))
			lease(s, node, v);
		else
			node->is_renewal_owed = true;
	}
	if (any)
		agenda_put(&s->agenda, s->now + SIM_RENEW_US, EVENT_RENEW, node->index, run, 0);
}

void vip_gateway(struct sim *s, struct node *node, uint32_t run)
{
	if (node->run != run || node->state != NODE_RUNNING || !node->elect)
		return;
	node->gateway_at = s->now;
	elect_gateway(node->elect, node_mono(s, node));
	node_drain(s, node);
}

void vip_heard(struct sim *s, struct node *node, uint32_t run)
{
	if (node->run != run || node->state != NODE_RUNNING || !node->elect)
		return;
	elect_vip_heard(node->elect, node_mono(s, node));
	node_drain(s, node);
}

bool vip_is_on(const struct sim *s, const struct node *node, uint32_t vip)
{
	return node->lease[vip] > s->now;
}
