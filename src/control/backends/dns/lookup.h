/* Resolves one name with c-ares. Each lookup has its own channel, so it uses a new source port and
 * sees the current /etc/resolv.conf and /etc/hosts. Because it reads them, it has its own thread. */
#ifndef CONTROL_BACKENDS_DNS_LOOKUP_H
#define CONTROL_BACKENDS_DNS_LOOKUP_H

#include "config/dns.h"
#include "control/backends/dns/answer.h"

struct event_base;
struct dns_lookup;

struct dns_result {
	struct dns_answer answer;
	uint32_t ttl_s;
	const char *error;  /* a static string, or NULL */
	bool transient;	    /* a query failed; `answer` has the previous records in its place */
	bool is_confirmed;  /* `answer` has a record from this lookup */
	bool is_reassigned; /* it has none, and another container has a previous address */
	/* These are set only for a short name. */
	bool is_from_engine;   /* dns_asks_engine() */
	bool may_be_container; /* the same, or the nameserver is unknown and we run in Podman */
	bool is_container;     /* Docker has responded itself, and has not forwarded the query */
};

struct dns_request {
	struct event_base *base;
	const char *name;
	const struct dns_answer *previous;
	/* Called once, from the loop. The result lives until dns_lookup_free(). */
	void (*done)(void *arg, const struct dns_result *result);
	void *arg;
};

/* Tests whether the nameserver is Docker's or Podman's. Reads /etc/resolv.conf, and sends nothing. */
bool dns_asks_engine(const struct config_dns *conf);

/* Copies its arguments. Returns NULL if out of memory, descriptors or threads. */
struct dns_lookup *dns_lookup_start(
	const struct dns_request *request, const struct config_dns *conf);

/* Does the same, but only tests, within 0.2 s, whether the one address in `previous` still belongs to the container
 * of that name. The result has is_confirmed if it does, is_reassigned if it does not, or neither. */
struct dns_lookup *dns_lookup_verify(
	const struct dns_request *request, const struct config_dns *conf);

/* Cancels a running lookup. Safe in `done`. Accepts NULL. */
void dns_lookup_free(struct dns_lookup *l);

#endif
