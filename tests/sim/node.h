/*
 * A simulated node: the process (gossip, election and the daemon's glue between them), its disk,
 * its clocks and the VIPs in its kernel.
 */
#ifndef SIM_NODE_H
#define SIM_NODE_H

#include "sim.h"

enum {
	NODE_RECORD = 1, /* as in src/control/cluster/kinds.h */
	NODE_CLAIMS = 2,
	NODE_HEALTH = 16,
	NODE_VOTER = 1,
	NODE_SERVER = 2,
	NODE_BAN = 3,
};

void node_init(struct sim *s, struct node *node, uint32_t index);
void node_release(struct node *node);

/* --- lifecycle --- */

void node_start(struct sim *s, struct node *node);
void node_kill(
	/* host: power loss, which peers are not notified of */
	struct sim *s, struct node *node, bool host);
void node_stop(struct sim *s, struct node *node, bool permanent); /* TERM, or `leave` */
void node_exit(struct sim *s, struct node *node, uint32_t run);
void node_pause(struct sim *s, struct node *node);
void node_resume(struct sim *s, struct node *node);
void node_forget_disk(struct node *node);
/* Gives a node that is down the id, role and disk of a running one. */
void node_clone(struct sim *s, struct node *original, struct node *clone);

/* --- input --- */

void node_input(struct sim *s, struct node *node, const struct gossip_addr *from, uint64_t sender,
	bool addressed, struct span payload);
void node_tick(struct sim *s, struct node *node);
void node_liveness(struct sim *s, struct node *node, uint64_t id, bool open);

/* --- operator commands and writes --- */

void node_set_item(struct sim *s, struct node *node, uint32_t key, uint32_t life_ms);
void node_set_items(struct sim *s, struct node *node, uint32_t first, uint32_t n);
void node_publish(struct sim *s, struct node *node, uint32_t key, uint32_t bytes);
void node_forget(struct sim *s, struct node *node, struct node *gone);
void node_set_digest(struct sim *s, struct node *node, uint8_t digest);
void node_move(struct sim *s, struct node *node, uint32_t vip, uint32_t to);

/* --- vip.c: the election and the kernel's addresses --- */

bool vip_start(struct sim *s, struct node *node, bool resumed);
void vip_reload(struct sim *s, struct node *node);  /* adds the late balancers as peers */
void vip_upgrade(struct sim *s, struct node *node); /* hands the election to a new instance */
void vip_event(struct sim *s, struct node *node, const struct gossip_event *event);
void vip_drain(struct sim *s, struct node *node);
void vip_look(struct sim *s, struct node *node); /* reports the node's isolation to its election */
void vip_set_failed(
	struct sim *s, struct node *node, unsigned failed); /* it passes all other checks */
void vip_resume(struct sim *s, struct node *node, uint64_t paused_us);
void vip_tell(struct sim *s, struct node *node, uint64_t id); /* reports a member to the election */
void vip_renew(struct sim *s, struct node *node, uint32_t run);
void vip_gateway(struct sim *s, struct node *node, uint32_t run);
void vip_heard(struct sim *s, struct node *node, uint32_t run);
void vip_link_packet(struct sim *s, struct node *node, const struct node *from, uint32_t vip,
	enum elect_packet kind);
bool vip_reaches_gateway(const struct sim *s, const struct node *node);
/* ARP also works across a cut between two nodes that both reach the gateway, as with a firewall. */
bool vip_shares_link(const struct sim *s, const struct node *a, const struct node *b);
bool vip_is_strict(const struct sim *s, const struct node *node);
/* the VIP is on its interface */
bool vip_is_on(const struct sim *s, const struct node *node, uint32_t vip);

/* --- liveness.c: liveness connections --- */

void liveness_want(
	struct sim *s, struct node *observer, const struct gossip_addr *addr, bool wanted);
void liveness_event(struct sim *s, uint32_t observer, uint32_t target, uint32_t generation);
void liveness_ended(
	/* the target's process ended, so its kernel closes them */
	struct sim *s, struct node *target);
void liveness_lost(struct sim *s, struct node *observer); /* the observer's own process ended */

/* Handles all pending output. Call it after every call into gossip or elect. */
void node_drain(struct sim *s, struct node *node);

static inline struct mono node_mono(const struct sim *s, const struct node *node)
{
	return (struct mono){s->now + node->mono_us};
}

static inline struct gossip_time node_time(const struct sim *s, const struct node *node)
{
	return (struct gossip_time){node_mono(s, node),
		(uint64_t)(INT64_C(1800000000000) + node->wall_ms) + s->now / 1000};
}

#endif
