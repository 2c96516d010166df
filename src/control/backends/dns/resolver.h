/* Keeps the addresses of every host name in the configuration, and refreshes them by TTL. A name
 * keeps its last good answer while DNS fails. The answers are saved in state_dir/dns.json.
 * A name without a dot has stricter rules: doc/internals/server-selection.md#names-without-a-dot. */
#ifndef CONTROL_BACKENDS_DNS_RESOLVER_H
#define CONTROL_BACKENDS_DNS_RESOLVER_H

#include "base/mono.h"
#include "config/config.h"
#include "control/backends/dns/answer.h"

enum {
	DNS_WAIT_MS = 2000, /* how long a start or a reload waits for new names */
	DNS_TIME_BOUNDS = 8,
};

struct dns_name {
	char *name;
	struct dns_answer answer; /* the last good one; may be empty */
	const char *error;	  /* of the last lookup, or NULL */
	bool gone;		  /* the answer must not be used until a lookup confirms it */
	struct mono due;	  /* the next lookup */
	uint64_t duration_us;	  /* of the last lookup */
	bool is_unconfirmed;	  /* the last lookup found no address */
	bool is_container;	  /* the last answer was Docker's own */
	/* For a short name: the servers to which a connect has failed since the last confirmation. */
	struct addr *failed;
	size_t n_failed;
};

/* Tests whether both a lookup and a connect to this address and port have failed. */
bool dns_name_drops(const struct dns_name *n, const struct addr *server);

/* Returns how many records of the answer may be used. */
static inline size_t dns_name_usable(const struct dns_name *n)
{
	return n->gone ? 0 : n->answer.n;
}

/* Tests whether all servers of the name still use its last answer. */
static inline bool dns_name_is_kept(const struct dns_name *n)
{
	return dns_name_usable(n) > 0 && !(n->is_unconfirmed && n->n_failed > 0);
}

struct dns_stats {
	uint64_t durations[DNS_TIME_BOUNDS + 1]; /* lookups by dns_time_bounds, in seconds */
	uint64_t total_us, failures;
};
extern const double dns_time_bounds[DNS_TIME_BOUNDS];

struct resolver;
struct json_t;

struct resolver_deps {
	struct event_base *base;
	const struct process *process;
	struct store *store;
	struct load *load;
	void (*changed)(void *arg); /* an answer or an error changed */
	void *arg;
};

/* Loads the answers from an upgrade handoff, or from state_dir if `handoff` is NULL. Then runs the
 * event loop until the names are resolved or DNS_WAIT_MS have passed, without calling `changed`. */
struct resolver *resolver_new(const struct resolver_deps *deps, const char *handoff);

/* Accepts NULL. */
void resolver_free(struct resolver *r);

/* Looks up the names that `next` adds. Call repeatedly; returns true once each has a result. */
bool resolver_prefetch(struct resolver *r, const struct config *next);

/* Switches to the names of the current configuration, and refreshes the ones that remain. */
void resolver_configure(struct resolver *r);

/* Shortens a name's TTL to dns.min_ttl, because a server at one of its addresses is failing. */
void resolver_refresh(struct resolver *r, const char *name);

/* Looks a name up again soon, whatever its TTL, because requests wait for its server. */
void resolver_hurry(struct resolver *r, const char *name);

/* Refreshes a short name, and drops that server's address if the lookup fails too. */
void resolver_connect_failed(struct resolver *r, const char *name, const struct addr *server);

/* Never returns NULL: an unknown name has an error and no address. */
const struct dns_name *resolver_find(const struct resolver *r, const char *name);

/* Iterates over the names in alphabetical order. Start with *cursor = 0. */
const struct dns_name *resolver_next(const struct resolver *r, size_t *cursor);

const struct dns_stats *resolver_stats(const struct resolver *r);

/* Returns a new JSON value with the answers and counters: the handoff's member "dns". */
struct json_t *resolver_save(const struct resolver *r);

#endif
