/* Encodes and decodes a `match` condition, so that a node can evaluate those of other members
 * (doc/internals/protocol.md#announced-conditions). */
#ifndef CONFIG_ROUTING_CONDITION_WIRE_H
#define CONFIG_ROUTING_CONDITION_WIRE_H

#include "base/wire.h"
#include "config/routing/condition.h"

/* Writes all values in clear, so the caller must skip a condition with a secret. */
void condition_encode(struct wire_writer *w, const struct config_condition *c);

/* Returns a condition that the arena owns, or NULL if it is malformed or has an unknown test. */
const struct config_condition *condition_decode(struct arena *a, struct span encoded);

#endif
