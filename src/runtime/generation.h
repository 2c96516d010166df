/* A generation is one loaded configuration. It lives as long as a snapshot or a worker refers to
 * it. The control thread creates and frees generations, and workers only read them. State that
 * survives a reload is indexed by slots, which stay the same for a name in every generation. */
#ifndef RUNTIME_GENERATION_H
#define RUNTIME_GENERATION_H

#include "base/list.h"
#include "config/config.h"
#include "runtime/slots.h"

#include <stdatomic.h>
#include <stdint.h>

enum {
	GENERATIONS_MAX = 255, /* alive at the same time; a pin is one byte */
	GENERATION_NO_BACKEND = UINT16_MAX,
};

/* A listening address with one descriptor per worker, borrowed from sockets.h. */
struct generation_socket {
	uint32_t number;   /* identifies the address in every generation */
	uint16_t listener; /* slot */
	const int *fds;
	struct quic_shared *quic; /* set for UDP sockets only */
};

struct generation {
	uint32_t number;
	const struct config *config;
	uint32_t n_listeners, n_backends;	  /* slots allocated so far */
	const struct config_listener **listeners; /* by slot; NULL: not in this generation */
	const struct config_backend **backends;	  /* by slot; NULL: not in this generation */
	uint16_t *listener_slots, *backend_slots; /* by index in the configuration */
	uint32_t *limit_slots;			  /* by config_request_limit.table */
	struct generation_socket *sockets;
	size_t n_sockets;
	struct arena *arena;	    /* holds the arrays by slot, and the chains */
	struct http_chain **chains; /* middleware, by listener slot and route */
	/* The workers that use this generation. They update it themselves. */
	_Atomic uint32_t users;
	/* The remaining members belong to the control thread. */
	struct generations *all;
	struct list in_all;
	struct config *owned; /* freed with the generation; NULL: borrowed */
	unsigned snapshots;   /* at 0, no worker can load the generation any more */
};

/* All live generations. Control thread only. */
struct generations {
	struct slots listeners, backends, limits;
	struct list alive; /* oldest first */
	uint32_t n_alive;
	uint32_t number;
	/* Frees an owned configuration. */
	void (*release)(struct config *c);
	/* Optional. Builds a new generation's derived data in g->arena. */
	void (*compile)(struct generation *g);
};

struct generations_limits {
	uint32_t listeners, backends, limits;
};

/* Initialises the list, or returns false if out of memory. Release it only after the workers have
 * exited. */
bool generations_init(struct generations *all, const struct generations_limits *limits,
	void (*release)(struct config *c));
void generations_release(struct generations *all);

/* Creates a generation. It borrows the configuration, unless the caller then sets `owned`. On
 * failure, returns NULL and fills `why`. */
struct generation *generation_new(
	struct generations *all, const struct config *config, char *why, size_t why_size);

/* A backend that a new first host renames keeps its slot, and with it its queue. Gives such slots
 * their new names. Call it when the generation becomes the current one. */
void generation_rename_slots(const struct generation *g);

/* Count the snapshots that refer to a generation. */
void generation_add_snapshot(struct generation *g);
void generation_drop_snapshot(struct generation *g);

/* Tests whether no snapshot or worker refers to the generation. */
bool generation_is_over(const struct generation *g);
void generation_free(struct generation *g);

/* Converts an index in the configuration to a slot. Any thread. */
static inline uint16_t generation_backend_slot(const struct generation *g, int backend)
{
	return backend < 0 ? (uint16_t)GENERATION_NO_BACKEND : g->backend_slots[backend];
}

static inline const struct config_listener *generation_listener(
	const struct generation *g, uint32_t slot)
{
	return slot < g->n_listeners ? g->listeners[slot] : NULL;
}

/* Returns the generation with this number, or NULL if it was freed. */
const struct generation *generations_find(const struct generations *all, uint32_t number);

/* Counts the generations that workers refer to. */
unsigned generations_in_use(const struct generations *all);

/* Return the name of a slot, even after its removal, or "?" if it never had one. */
const char *generations_listener_name(const struct generations *all, uint32_t slot);
const char *generations_backend_name(const struct generations *all, uint32_t slot);

#endif
