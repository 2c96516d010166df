/* The addresses of one name, in an order that does not depend on the nameserver. */
#ifndef CONTROL_BACKENDS_DNS_ANSWER_H
#define CONTROL_BACKENDS_DNS_ANSWER_H

#include "base/span.h"
#include "net/addr.h"

enum { DNS_RECORDS_MAX = 128 };

/* The port and all other members are 0 unless the name is an SRV name. */
struct dns_record {
	struct addr addr;
	uint16_t priority, weight;
	uint32_t target; /* hash of the SRV target's name */
};

struct dns_answer {
	struct dns_record records[DNS_RECORDS_MAX]; /* sorted by priority, then address */
	size_t n;
	bool truncated; /* records that sort last were dropped */
};

/* Tests for a name without a dot. It may be a container's, whose address is soon reused. */
bool dns_is_short(const char *name);

/* Inserts a record. Of two with the same address and port, the one that sorts first is kept. */
void dns_answer_add(struct dns_answer *a, const struct dns_record *r);

bool dns_answer_eq(const struct dns_answer *a, const struct dns_answer *b);

/* Maps the SRV weight of record `i` to 1 … 256. Returns 0 if all weights are equal. */
uint32_t dns_answer_weight(const struct dns_answer *a, size_t i);

/* Returns the lowest TTL in a DNS message's answer section, or 0 if the message is malformed.
 * c-ares 1.18 does not report the TTL of SRV records. */
uint32_t dns_message_ttl(struct span message);

#endif
