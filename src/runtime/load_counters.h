/* The counters that must be exact across workers: round robin, connection limits and rate
 * limits. They use relaxed atomics and order no other memory (doc/internals/decisions/001). */
#ifndef RUNTIME_LOAD_COUNTERS_H
#define RUNTIME_LOAD_COUNTERS_H

#include "base/span.h"
#include "ratelimit/sources.h"
#include "runtime/access_alarm.h"
#include "runtime/contention.h"
#include "runtime/fair_queue.h"
#include "runtime/generation.h"
#include "runtime/memory_limit.h"
#include "runtime/mirror/table.h"

#include <stdalign.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct load_ticket {
	alignas(64) _Atomic uint64_t next;
	_Atomic uint64_t next_copy; /* among the nodes, for routes with `spread` */
};

typedef _Atomic(struct sources *) load_sources;

enum { LOAD_TIMED_SERVERS = 1024, LOAD_PAGES = 16384 };

/* The daemon owns this struct, and all workers update it. */
struct load {
	alignas(64) _Atomic uint32_t connections; /* client connections open in this process */
	alignas(64) uint8_t hash_key[16];	  /* secret for tables whose keys clients choose */
	/* The secret for cluster-wide limits. A worker that reads it during a change miscounts
	 * one request. */
	_Atomic uint64_t cluster_key[2];
	uint32_t n_backends, n_listeners, n_limits, max_servers;
	struct load_ticket *tickets; /* round-robin positions, by backend slot */
	_Atomic uint32_t *queued;    /* queue length by backend slot */
	_Atomic uint64_t *releases;  /* by backend slot: see load_take_release() */
	struct fair_queue *slots;    /* shares the connection slots of full backends fairly */
	/* By server id: connections open or being opened to it. Not padded, because leastconn scans it. */
	_Atomic uint32_t *active;
	_Atomic uint32_t *pages; /* LOAD_PAGES of them; see data/proxy/outcome.c */
	/* By server id; see runtime/address_check.h. */
	_Atomic uint64_t *address_checks;
	/* Overload protection: lib/overload. The arrays are by backend slot. */
	struct retry_budget *retry_budgets;
	struct queue_shares *shares;
	struct queue_shares_table *shares_table;
	/* The control thread creates these tables before a generation needs them. Unused ones
	 * are NULL. */
	load_sources per_source;
	load_sources per_password;   /* password verifications */
	load_sources per_challenge;  /* request rates of all challenges */
	load_sources *per_limit;     /* request rates, by limit slot */
	load_sources *per_listener;  /* connection rates, by listener slot */
	struct mirror_table *mirror; /* set before the workers start; NULL: nothing is mirrored */
	struct memory_limit memory;
	alignas(64) struct access_alarm access_alarm;
	alignas(64) _Atomic uint32_t restart_waiters; /* requests that wait for any restart */
	alignas(64) struct contention contention;
	struct contention
		stalls; /* the backends and servers at which a stalled request has a slot */
	/* Established connections of mirroring listeners, by obstacle. MIRROR_NO_OBSTACLE counts
	 * the mirrored ones. */
	alignas(64) _Atomic uint32_t mirroring[MIRROR_OBSTACLES];
	/* When a request last became late, by server id modulo the size. A collision only costs a
	 * new connection. */
	alignas(64) _Atomic uint64_t late_us[LOAD_TIMED_SERVERS];
	/* When a connection was last refused, likewise. A collision can repeat a request that only reads. */
	_Atomic uint64_t refused_us[LOAD_TIMED_SERVERS];
};

/* The capacity in slots and server ids. */
struct load_size {
	uint32_t listeners, backends, limits, servers;
};

/* Requires sodium_init(). Returns NULL if out of memory. load_free() accepts NULL. */
struct load *load_new(const struct load_size *size);
void load_free(struct load *load);

/* Creates the tables that an unpublished generation needs. Returns false if out of memory.
 * Control thread only. */
bool load_prepare(struct load *load, const struct generation *g);

/* Frees the tables that no generation needs. Control thread only. */
void load_sweep(struct load *load, const struct generations *all);

static inline struct sources *load_sources_of(load_sources *table)
{
	return atomic_load_explicit(table, memory_order_relaxed);
}

static inline struct sources_limit load_rate(const struct config_rate_limit *conf)
{
	return (struct sources_limit){
		.count = conf->count, .per_us = conf->per_ms * 1000, .burst = conf->burst};
}

/* Hashes a source address with the process's secret. Never returns 0. */
uint64_t load_hash_source(const struct load *load, const struct addr *source);

/* Hashes a host or header value with the process's secret. Never returns 0. */
uint64_t load_hash_text(const struct load *load, struct span text);

/* These hash with the secret that all nodes share. Only the control thread may set it. */
uint64_t load_hash_source_for_cluster(const struct load *load, const struct addr *source);
uint64_t load_hash_text_for_cluster(const struct load *load, struct span text);
void load_set_cluster_key(struct load *load, const uint8_t key[16]);

/* Takes a connection slot at a server, or returns false if `max` are taken. 0 means no limit. */
bool load_enter_server(struct load *load, uint32_t server, uint32_t max);
void load_leave_server(struct load *load, uint32_t server);

/* Returns the index in `slots` for the clients that can use only this server. */
static inline uint32_t load_server_queue(const struct load *load, uint32_t server)
{
	return load->n_backends + 1 + server;
}

/* Takes a queue entry, or returns false if `max` are taken. CONFIG_QUEUE_ANY means no limit. */
bool load_enter_queue(struct load *load, uint32_t backend, uint32_t max);
void load_leave_queue(struct load *load, uint32_t backend);

/* Returns the part of a batch that is due to a worker which has this many of the backend's waiting requests. */
uint32_t load_release_share(const struct load *load, uint32_t backend, uint32_t waiting);

/* Tests whether one more of the requests that waited for a backend's restart may be released now, and
 * counts it. */
bool load_take_release(struct load *load, uint32_t backend, struct mono now);

/* Takes one of the process's client connection slots, or returns false. */
bool load_enter(struct load *load, uint32_t max);
void load_leave(struct load *load);

#endif
