/* Requests to the certificate authority: the directory, nonces and errors (RFC 8555 6 and 7.1). */
#ifndef ACME_CA_H
#define ACME_CA_H

#include "acme/http.h"
#include "acme/job.h"

#include <openssl/evp.h>

/* Set `ch`, `job` and `http`, and zero the rest. ca_close() frees the rest. */
struct ca {
	struct channel *ch;
	const struct job *job;
	struct http *http;
	json_t *directory;
	char *nonce;
	EVP_PKEY *key;	/* of the account */
	char *account;	/* its URL; while NULL, requests carry the public key */
	bool has_order; /* the CA has created it, so giving up would waste it */
};

/* Loads the directory. On success, it has newNonce, newAccount and newOrder. */
bool ca_open(struct ca *ca);
void ca_close(struct ca *ca);

/* Returns a member of the directory's `meta` object, borrowed, or NULL. */
const json_t *ca_meta(const struct ca *ca, const char *key);

/* The requests return true for a 2xx response. `url` must not point into `response`. A request
 * that meets a brief rate limit is repeated a few times. */

/* Sends an unsigned GET. */
bool ca_get(struct ca *ca, const char *url, struct http_response *response);

/* Sends a signed POST, and repeats it while the CA rejects the nonce. Also repeats it for a few
 * seconds if the CA does not find the resource or the account. */
bool ca_post(struct ca *ca, const char *url, const json_t *payload, struct http_response *response);

/* Sends a POST-as-GET, and repeats it a few times after a network error or a 5xx status. */
bool ca_read(struct ca *ca, const char *url, struct http_response *response);

/* Pauses, then reads `url` again. The pause follows the Retry-After of `response`, up to a limit,
 * or else grows with the number of earlier `polls`. */
bool ca_poll(struct ca *ca, const char *url, unsigned polls, struct http_response *response);

#endif
