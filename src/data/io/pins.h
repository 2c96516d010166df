/* A worker's references to configuration generations. A pin is a one-byte handle that keeps a
 * generation alive without an atomic operation. */
#ifndef DATA_IO_PINS_H
#define DATA_IO_PINS_H

#include "runtime/generation.h"

#include <stdbool.h>
#include <stdint.h>

typedef uint8_t pin_t;

struct pins {
	struct pinned {
		struct generation *generation; /* NULL: free */
		uint32_t users;		       /* connections, exchanges, listening sockets */
	} all[GENERATIONS_MAX];
	pin_t newest; /* the newest generation; counts as a user */
	bool stale;   /* some entry has no users */
};

/* Load the first or the next generation. The caller must hold a snapshot of `g`. */
void pins_begin(struct pins *p, struct generation *g);
void pins_load(struct pins *p, struct generation *g);
void pins_release(struct pins *p);

/* Releases unused generations. Call it only between loop iterations, so that pointers into a
 * configuration stay valid during one. */
void pins_sweep(struct pins *p);

static inline pin_t pins_add(struct pins *p, pin_t pin)
{
	p->all[pin].users++;
	return pin;
}

static inline void pins_drop(struct pins *p, pin_t pin)
{
	if (--p->all[pin].users == 0)
		p->stale = true;
}

static inline const struct generation *pins_generation(const struct pins *p, pin_t pin)
{
	return p->all[pin].generation;
}

/* Moves a pin to the newest generation. */
static inline void pins_renew(struct pins *p, pin_t *pin)
{
	pins_add(p, p->newest);
	pins_drop(p, *pin);
	*pin = p->newest;
}

#endif
