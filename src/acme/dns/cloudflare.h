/* Challenge records through Cloudflare's API v4. Each record's comment names its owner, so a later
 * job can remove the records of a killed one without any stored state. */
#ifndef ACME_DNS_CLOUDFLARE_H
#define ACME_DNS_CLOUDFLARE_H

#include "acme/http.h"
#include "acme/job.h"

struct cloudflare;

/* Reads the token. Sends no request. */
struct cloudflare *cloudflare_new(struct channel *ch, struct http *http, const struct job_dns *dns);
void cloudflare_free(struct cloudflare *cf);

/* Finds the zone of `name`, and includes it in the next cloudflare_remove(). */
bool cloudflare_add_zone(struct cloudflare *cf, const char *name);

/* Creates a TXT record and adds its zone. `owner` is a short base64url string. */
bool cloudflare_create(
	struct cloudflare *cf, const char *owner, const char *name, const char *value);

/* Deletes from the added zones this job's records, those that `owner` created before this job, and
 * those that are older than any job can be. An error skips the rest of its zone. */
bool cloudflare_remove(struct cloudflare *cf, const char *owner);

#endif
