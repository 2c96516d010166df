/* Reads the labels below "aegislb.". Internal to discovery. */
#ifndef CONTROL_ROUTING_DISCOVERY_NATIVE_LABELS_H
#define CONTROL_ROUTING_DISCOVERY_NATIVE_LABELS_H

#include "control/routing/discovery/scan.h"

#define NATIVE_RESTART_WAIT "aegislb.restart_wait"
#define NATIVE_SPREAD "aegislb.spread"

/* Sets c->nodes, c->spreads and c->restart_wait_ms. Invalid nodes set c->why; other mistakes leave a note. */
void native_labels_read(struct scan *r, struct container *c);

#endif
