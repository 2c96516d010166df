/* Publishes the listeners' certificates and session ticket keys to the workers. The files are
 * polled every two seconds. An invalid file is logged, and its previous certificate stays in
 * use. */
#ifndef CONTROL_SECURITY_CERTS_CERTIFICATES_H
#define CONTROL_SECURITY_CERTS_CERTIFICATES_H

#include "control/core/process.h"
#include "runtime/snapshot.h"

struct certificates;
struct file_poller;

struct certificates_deps {
	struct event_base *base;
	const struct process *process;
	struct event_log *event_log;
	struct servers *servers;
	struct cluster *cluster;
};

/* Publishes the certificates loaded with the configuration. `inherited` is the old process's
 * certificates_secret(), or NULL to generate one. */
struct certificates *certificates_new(
	const struct certificates_deps *deps, const uint8_t *inherited);

/* Returns the secret for node-local session tickets, TICKETS_SECRET_BYTES long. */
const uint8_t *certificates_secret(const struct certificates *all);

/* Accepts NULL. */
void certificates_free(struct certificates *all);

/* Rotates the ticket keys and polls the files. Call it once a second. */
void certificates_tick(struct certificates *all, struct file_poller *poller);

/* Collects the certificates for a reload. Returns NULL if out of memory. Roll back with
 * snapshot_tls_drop(). */
struct snapshot_tls *certificates_prepare(struct certificates *all, const struct generation *g);

/* Publishes `next` and takes ownership of it. */
void certificates_commit(struct certificates *all, struct snapshot_tls *next);

/* Publishes certificates that have no file for the listener at this index, in place of its
 * earlier ones. The arguments are those of certs_extend(). Adds its own references. Returns false
 * with `why` set on failure. */
bool certificates_set_managed(struct certificates *all, size_t listener,
	struct cert *const *managed, size_t n, size_t n_unused, char why[CERT_WHY_MAX]);

/* Publishes the ACME challenges, or NULL for none. Adds its own reference. Returns false if out of
 * memory. */
bool certificates_set_challenges(struct certificates *all, struct challenges *challenges);

/* Returns the certificates of the listener at this index, or NULL if it does not terminate TLS. */
const struct certs *certificates_of(const struct certificates *all, size_t listener);

/* Returns why a changed file of the listener with this name could not be loaded, or NULL. */
const char *certificates_failure(const struct certificates *all, const char *listener);

/* Return the objects in which monitoring/problem_sources/certificates.c keeps its state. The survey is emptied
 * whenever a set is published, which includes every reload. */
struct json_t *certificates_survey(const struct certificates *all);
struct json_t *certificates_grace(const struct certificates *all);

/* Returns the published set, if any. Call snapshot_tls_use() to keep it beyond this loop
 * iteration. */
struct snapshot_tls *certificates_served(const struct certificates *all);

/* Returns the table of the hosts that this node may forward, and so needs certificates for, or NULL. */
const struct forwarding *certificates_forwarding(const struct certificates *all);

#endif
