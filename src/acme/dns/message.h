/* Reads the answer section of a DNS response. c-ares 1.18 has no parser that returns record owners. */
#ifndef ACME_DNS_MESSAGE_H
#define ACME_DNS_MESSAGE_H

#include "base/span.h"

#include <jansson.h>

enum record_type {
	RECORD_A = 1,
	RECORD_NS = 2,
	RECORD_CNAME = 5,
	RECORD_TXT = 16,
	RECORD_AAAA = 28
};

/* Returns a new array with a printable string for each record of `type`: an IP address, a normalized
 * host name, or the joined text. NS and CNAME records must belong to `name`; the other types may be
 * at the end of a CNAME chain. Returns NULL for a malformed message, and sets no failure. */
json_t *message_answers(struct span message, const char *name, enum record_type type);

/* Returns the TTL of the first answer in seconds, or 0 if there is none. */
uint32_t message_ttl(struct span message);

#endif
