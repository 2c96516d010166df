/*
 * The event queue: a binary heap ordered by virtual time. Simultaneous events keep their insertion
 * order, so that a seed always gives the same run.
 */
#ifndef SIM_AGENDA_H
#define SIM_AGENDA_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum event_kind {
	EVENT_PACKET,  /* a: slot */
	EVENT_TICK,    /* a: node */
	EVENT_START,   /* a: node; its first start */
	EVENT_RELOAD,  /* a: node; its configuration now lists all balancers */
	EVENT_RENEW,   /* a: node, b: run; renew its VIP leases */
	EVENT_GATEWAY, /* a: node, b: run; a gateway response arrives */
	EVENT_VIP,     /* a: node, b: run; another host answers for a VIP */
	EVENT_LINK, /* a: node, b: sender, c: VIP << 8 | enum elect_packet; an ARP packet arrives */
	EVENT_LIVENESS, /* a: observer, b: target, c: generation; see liveness.c */
	EVENT_EXIT,	/* a: node, b: run; the process exits after leaving */
	EVENT_BEGIN,	/* a: fault */
	EVENT_END,	/* a: fault */
	EVENT_REPLAY,	/* a: fault; an attacker replays a packet */
	EVENT_ITEM,	/* a: check; a write must have reached all nodes */
	EVENT_OVERLAP,	/* a: check; a split brain must have ended */
	EVENT_REQUEST, /* a: node, b: run, c: VIP; a notify program's request reaches the provider */
	EVENT_NOTIFIED, /* a: node, b: run; the notify program ends */
	EVENT_RETRY,	/* a: node, b: run; a failed one is due again */
	EVENT_SWEEP,	/* periodic check of the invariants */
};

struct event {
	uint64_t at, order;
	uint32_t kind, a, b, c;
};

struct agenda {
	struct event *events;
	size_t n, room;
	uint64_t order;
};

void agenda_release(struct agenda *q);
void agenda_put(
	struct agenda *q, uint64_t at, enum event_kind kind, uint32_t a, uint32_t b, uint32_t c);
uint64_t agenda_next(const struct agenda *q); /* time of the next event, or UINT64_MAX */
bool agenda_take(struct agenda *q, struct event *ret);

#endif
