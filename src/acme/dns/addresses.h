/* The jobs of dns_failover, which read and change the A and AAAA records of the configured names
 * (doc/internals/acme-helper.md). */
#ifndef ACME_DNS_ADDRESSES_H
#define ACME_DNS_ADDRESSES_H

#include "acme/channel.h"
#include "acme/job.h"

enum { ADDRESSES_RECORDS_MAX = 32 }; /* for one name */

/* Runs a JOB_READ_RECORDS or JOB_CHANGE_RECORDS, and returns its result. */
json_t *addresses_run(struct channel *ch, const struct job *job);

/* Returns a new array with the address records of `name`, in the format of the `records` event.
 * `listing` is Cloudflare's array of a zone's records. `apex` is the zone's name, or NULL if unknown. */
json_t *addresses_select(
	const json_t *listing, const char *apex, const char *name, struct failure *f);

#endif
