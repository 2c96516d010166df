/* The invariants of every run, checked on each event and every 250 ms:
 *
 *  - A node never sees another node's epoch or incarnation decrease, nor its own unless it lost
 *    its disk. A suspicion that was refuted therefore never becomes a death.
 *  - Packet loss of up to 20% never gets a node declared dead.
 *  - Under the majority rule, a split brain lasts at most 2.5 s, counting only time in which at
 *    least half of the packets arrive. Otherwise it may last as long as the partition.
 *    The slow profile gets two failure timeouts.
 *    With alone_delay, it also excludes time in which an owner cannot reach the gateway.
 *  - A node that has not seen the other of two voters takes no VIP that the other answers for.
 *  - With alone_delay, the lone survivor of two serves, and a silent gateway costs it no VIP.
 *  - A node that has left revives no member that is down.
 *  - Under the majority rule, a VIP has one owner per term.
 *  - No datagram exceeds 1232 bytes (checked in network.c).
 *  - Without faults, a write reaches all nodes within 50 ms.
 *  - Five seconds after the last fault, all nodes agree on members, items, records and owners.
 *  - Two minutes after the last fault, the provider points at an owner (checked in provider.c). */
#ifndef SIM_CHECK_H
#define SIM_CHECK_H

#include "sim.h"

void check_init(struct sim *s);
void check_release(struct sim *s);

void check_started(struct sim *s, struct node *node);
void check_member(struct sim *s, struct node *observer, const struct gossip_event *event);
/* Notes that an operator removes `gone` through `node`. */
void check_removal(struct sim *s, const struct node *node, const struct node *gone);
void check_forgotten(struct sim *s, struct node *observer, uint64_t id);
void check_hold(struct sim *s, struct node *node, uint32_t vip);
void check_lost_quorum(struct sim *s, const struct node *node); /* called when this costs a VIP */
/* call it whenever VIP owners may have changed */
void check_owners(struct sim *s);
void check_item_set(struct sim *s, struct node *node, const struct item *item);

/* Handle EVENT_ITEM, EVENT_OVERLAP and EVENT_SWEEP. */
void check_item(struct sim *s, uint32_t i);
void check_overlap(struct sim *s, uint32_t i);
void check_sweep(struct sim *s);

/* Returns whether all running nodes agree, or else describes the difference. Defined in agree.c. */
bool agree(struct sim *s, char *ret_why, size_t n);

#endif
