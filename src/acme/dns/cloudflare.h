/* A client of Cloudflare's API v4. The comment of a challenge record names its owner, so a later
 * job can remove the records of a killed one without any stored state. */
#ifndef ACME_DNS_CLOUDFLARE_H
#define ACME_DNS_CLOUDFLARE_H

#include "acme/http.h"
#include "acme/job.h"

struct cloudflare;

enum cloudflare_error {
	CLOUDFLARE_UNAVAILABLE, /* no response, an invalid one, or a 5xx status */
	CLOUDFLARE_REFUSED,	/* requests for other zones or records may succeed */
	CLOUDFLARE_CONFLICT,	/* a record is gone, or exists already */
	CLOUDFLARE_FINAL,	/* the rate limit, a wrong token, or the end of the job */
};

/* Reads the token. Sends no request. Only the client of an order repeats failed requests. */
struct cloudflare *cloudflare_new(struct channel *ch, struct http *http, const struct job *job);
void cloudflare_free(struct cloudflare *cf);

/* Tells why the last function has failed. */
enum cloudflare_error cloudflare_last_error(const struct cloudflare *cf);

/* Returns the zone that contains `name`, borrowed. It has a `name` and a base64url `id`. */
const json_t *cloudflare_find_zone(struct cloudflare *cf, const char *name);

/* Returns a new array with all records of a zone, as Cloudflare describes them. */
json_t *cloudflare_list_records(struct cloudflare *cf, const char *zone);

/* Applies all changes of `batch`, or none. `action` describes them in errors. */
bool cloudflare_send_batch(
	struct cloudflare *cf, const char *zone, const char *action, const json_t *batch);

/* --- challenge records --- */

/* Finds the zone of `name`, and includes it in the next cloudflare_remove(). */
bool cloudflare_add_zone(struct cloudflare *cf, const char *name);

/* Creates a TXT record and adds its zone. `owner` is a short base64url string. */
bool cloudflare_create(
	struct cloudflare *cf, const char *owner, const char *name, const char *value);

/* Deletes from the added zones this job's records, those that `owner` created before this job, and
 * those that are older than any job can be. An error skips the rest of its zone. */
bool cloudflare_remove(struct cloudflare *cf, const char *owner);

#endif
