/* What the check of served certificates may know about orders (monitoring/problem_sources/certificates.c). It can
 * delay a report for a limited time, but never decides whether a certificate is due. */
#ifndef CONTROL_SECURITY_ACME_PROBLEMS_H
#define CONTROL_SECURITY_ACME_PROBLEMS_H

#include "control/security/acme/acme.h"

/* Returns the names of certificate `i`. */
struct config_cert_names acme_names(const struct acme *a, size_t i);

/* Returns whether an order or a transfer is running, or this node is still looking for its peers. */
bool acme_is_busy(const struct acme *a);

/* Returns whether a peer has automatic certificates that this node cannot fetch. */
bool acme_lacks_shared_keys(const struct acme *a);

/* Calls `visit` for each stored certificate that no node renews. */
void acme_each_unused(
	const struct acme *a, void (*visit)(void *arg, const struct cert *cert), void *arg);

struct acme_source {
	const char *name; /* the subject of "renewal_failing", or NULL */
	int64_t renew_at; /* the time in the CA's renewal window, or 0 */
};

struct acme_source acme_source_of(const struct acme *a, const struct cert *cert);

#endif
