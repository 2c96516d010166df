/* The resolver's table of names. */
#ifndef CONTROL_BACKENDS_DNS_RESOLVER_INTERNAL_H
#define CONTROL_BACKENDS_DNS_RESOLVER_INTERNAL_H

#include "base/list.h"
#include "control/backends/dns/resolver.h"

struct dns_entry {
	struct dns_name state;
	struct resolver *resolver;
	struct dns_lookup *lookup;     /* NULL unless one is running */
	struct mono started, finished; /* of the last lookup; zero before the first */
	unsigned failures, negatives;  /* consecutive */
	unsigned unverified;	       /* consecutive verifications without an answer */
	struct mono first_negative;    /* valid while negatives > 0 */
	bool active;		       /* in the current configuration, not just prefetched */
	bool marked;		       /* used within resolver_configure() */
};

struct resolver {
	struct resolver_deps deps;
	struct dns_entry **entries; /* sorted by name */
	size_t n, running;
	size_t cursor;	       /* of the pass that looks for due entries */
	struct mono next_pass; /* the earliest start of the next one */
	struct event *timer;   /* starts the lookups that are due */
	struct event *changed; /* combines changes that arrive together */
	struct dns_stats stats;
	struct list verifications; /* the running ones of verify.c */
};

/* Finds or creates an entry. Returns NULL if out of memory. */
struct dns_entry *resolver_entry(struct resolver *r, const char *name);

/* Adds to n->failed. Returns false if the server is listed already, or if out of memory. */
bool dns_name_add_failed(struct dns_name *n, const struct addr *server);

/* verify.c: ends the running verifications without a verdict. */
void resolver_cancel_verifications(struct resolver *r);

/* saved.c: restores the answers, and queues a write of the state file. */
void resolver_load(struct resolver *r, const char *handoff);
void resolver_store(const struct resolver *r);

#endif
