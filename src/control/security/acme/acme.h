/* Automatic certificates (doc/certificates.md): orders, stores, shares and serves them.
 *
 * The program aegislb-acme talks to the certificate authority (CA). Nodes with the same
 * cluster.tls_keys agree on one node for each order, and fetch the result from it. Without an
 * `acme` group, nothing is loaded, sent or scheduled. */
#ifndef CONTROL_SECURITY_ACME_ACME_H
#define CONTROL_SECURITY_ACME_ACME_H

#include "base/textfile.h"
#include "control/core/process.h"
#include "tls/cert.h"

#define ACME_FILE "acme.jsonl" /* in state_dir */

struct acme;

struct acme_deps {
	struct event_base *base;
	const struct process *process;
	struct event_log *event_log;
	struct store *store;
	struct cluster *cluster;
	struct alerts *alerts;
	struct certificates *certificates;
	const char *program; /* the daemon, beside which its helper is installed */
	/* These take `alerts`, which is in a higher layer (monitoring/alerts/alerts.h). */
	void (*raise_alert)(struct alerts *a, const char *kind, const char *subject,
		enum alert_severity severity, const char *text);
	void (*clear_alert)(
		struct alerts *a, const char *kind, const char *subject, const char *text);
};

/* Loads the stored certificates and publishes them, with placeholders for the missing ones. */
struct acme *acme_new(const struct acme_deps *deps);

/* Running orders cancel themselves. Accepts NULL. */
void acme_free(struct acme *a);

/* ACME_FILE as read by a reload's thread, for a reload that turns ACME on. */
struct acme_file {
	bool was_read;
	struct textfile text;
	int error;
};

/* Returns whether turning ACME on would load the file. */
bool acme_needs_file(const struct acme *a);

/* Reads the file. The caller releases `text`. Any thread. */
void acme_read_file(const char *state_dir, struct acme_file *ret);

/* Lends the file to the following acme_configure(). NULL ends that. */
void acme_lend_file(struct acme *a, const struct acme_file *file);

/* Applies a new configuration. Call after certificates_commit(). */
void acme_configure(struct acme *a);

enum acme_state {
	ACME_PENDING,  /* no valid certificate, and no order yet */
	ACME_ORDERING, /* a first order or a renewal is running on some node */
	ACME_VALID,
	ACME_FAILING, /* the last order failed; it stays so during retries */
};

/* One certificate that this node needs. Times are Unix seconds, or 0 if they do not apply. The
 * pointers are valid until the loop runs again. */
struct acme_status {
	const char *id;		  /* stable, and the same on all nodes */
	const char *const *names; /* at least one */
	size_t n_names;
	enum acme_state state;
	bool is_internal;	 /* from the internal CA */
	const struct cert *cert; /* NULL: not issued yet */
	int64_t next_order;	 /* the next renewal or retry; the present if it is due */
	bool by_ari;		 /* the CA suggested the renewal time */
	const char *node;	 /* the node that is ordering, or NULL */
	const char *step;	 /* its progress, if it is this node; otherwise NULL */
	const char *error;	 /* of the last order, in printable ASCII; NULL unless failing */
	unsigned failures;	 /* consecutive */
	int64_t failing_since;
};

/* Count and describe the certificates, in the order of the configuration. `a` may be NULL. */
size_t acme_count(const struct acme *a);
void acme_status(const struct acme *a, size_t i, struct acme_status *ret);

/* Returns only the status's `cert` and first name, in constant time. */
const struct cert *acme_certificate(const struct acme *a, size_t i, const char **ret_name);

/* Returns whether certificate `i` belongs to the listener with this index. */
bool acme_is_for_listener(const struct acme *a, size_t i, size_t listener);

/* Returns whether certificate `i` has this normalized name, or a wildcard for it. */
bool acme_covers(const struct acme *a, size_t i, const char *name);

const char *acme_state_name(enum acme_state state);

/* Returns the root of the internal CA, or NULL. It includes the private key. */
const struct cert *acme_root(const struct acme *a);

/* Returns whether a certificate of the internal CA has yet to be issued or fetched. */
bool acme_awaits_internal_ca(const struct acme *a);

/* Returns the errno of the last attempt to save the certificates, or 0. */
int acme_storage_error(const struct acme *a);

/* Adds the current faults to `list`. Accepts NULL for `a`. */
struct problems;
void acme_report_problems(const struct acme *a, struct problems *list);

/* Returns a static sentence on whether certificates are shared, or NULL without a cluster. */
const char *acme_sharing(const struct acme *a);

/* Requests an order for certificate `i` now, skipping its backoff. A Retry-After from the CA
 * still applies. Returns false if an order is already running. */
bool acme_renew(struct acme *a, size_t i);

struct acme_purge {
	/* Receives the number of deleted files, or a negative errno. */
	void (*done)(void *arg, int result);
	void *arg;
};

/* Withdraws the request's `done`. The files are deleted anyway. */
void acme_cancel_purge(struct acme *a, const struct acme_purge *request);

/* Starts what has become due, and looks again for keys that were reported as unused. Call it once a second. */
void acme_tick(struct acme *a);

/* Deletes the stored certificates, keys and accounts on a thread. Returns 0 if `done` will follow, -EBUSY while the
 * configuration has an `acme` group, or another negative errno. */
int acme_purge(struct acme *a, struct acme_purge *request);

#endif
