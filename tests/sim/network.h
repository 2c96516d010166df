/* The simulated network: datagram delivery and link state. */
#ifndef SIM_NETWORK_H
#define SIM_NETWORK_H

#include "sim.h"

void network_init(struct sim *s);
void network_release(struct sim *s);

/* Sends a copy of the packet, which may be lost, delayed or duplicated. */
void network_send(struct sim *s, struct node *from, const struct gossip_packet *packet);

/* Handle EVENT_PACKET and EVENT_REPLAY. */
void network_arrived(struct sim *s, uint32_t slot);
void network_replay(struct sim *s, uint32_t fault);

/* Deliver or discard the packets that wait in a node's socket. */
void network_backlog(struct sim *s, struct node *node);
void network_drop_backlog(struct sim *s, struct node *node);

/* Cuts or restores one direction of a link. Overlapping cuts are counted. */
void network_cut(struct sim *s, uint32_t from, uint32_t to, bool on);
bool network_hears(const struct sim *s, uint32_t listener, uint32_t speaker);

void network_lose(struct sim *s, int32_t thousandths); /* adds to the loss rate; may be negative */

/* Returns whether packet loss has stayed at or below 50 % since the given time. */
bool network_passable_since(const struct sim *s, uint64_t since);
/* Returns whether both nodes have been running and connected since the given time. */
bool network_clear_since(const struct sim *s, uint32_t a, uint32_t b, uint64_t since);
void network_touched(struct sim *s, uint32_t node); /* the node stopped or resumed */

#endif
