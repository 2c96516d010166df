/* Reads the TCP ports that an entry of the container list exposes and publishes. */
#ifndef CONTROL_ROUTING_DISCOVERY_PORTS_H
#define CONTROL_ROUTING_DISCOVERY_PORTS_H

#include "net/addr.h"
#include "runtime/failure.h"

#include <jansson.h>

/* Returns the lowest exposed port above `port`, or 0. */
uint16_t ports_next_exposed(const json_t *container, uint16_t port);

/* Returns the container's own port that is published as `port`, or 0. */
uint16_t ports_published_as(const json_t *container, uint16_t port);

/* Finds the address at which the container's own `port` is published. Port 0 stands for any. */
bool ports_find_published(const json_t *container, uint16_t port, struct addr *ret);

/* Like ports_find_published(), but finds only a wildcard or a public address. */
bool ports_find_public(const json_t *container, uint16_t port, struct addr *ret);

/* Returns the likely mistake if the container should refuse connections to the port in its label.
 * `label` is 0 without one. */
struct failure_clue ports_clue(const json_t *container, uint16_t label);

#endif
