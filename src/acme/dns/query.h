/* DNS queries through c-ares, without a cache. */
#ifndef ACME_DNS_QUERY_H
#define ACME_DNS_QUERY_H

#include "acme/channel.h"
#include "acme/dns/message.h"
#include "net/addr.h"

enum { QUERY_SERVERS_MAX = 8 };

/* Asks the first of `servers` that responds, or the system's resolvers if `n` is 0. Returns what
 * message_answers() does; the array is empty if the name or the type does not exist. */
json_t *query(struct channel *ch, const struct addr *servers, size_t n, const char *name,
	enum record_type type);

/* Like query(), but returns the TTL of the TXT records, or 0 if there are none or the query fails. */
uint32_t query_txt_ttl(struct channel *ch, const struct addr *servers, size_t n, const char *name);

#endif
