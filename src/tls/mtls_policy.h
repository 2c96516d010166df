/* The client certificate policies of one listener, by host name. They belong to its certificate
 * set, are immutable, and are replaced with it when a file changes. */
#ifndef TLS_MTLS_POLICY_H
#define TLS_MTLS_POLICY_H

#include "base/arena.h"
#include "base/span.h"
#include "tls/mtls_trust.h"
#include "tls/pem_files.h"

struct mtls_policy {
	enum config_client_auth mode;
	const char *ca, *crl;	  /* paths; crl may be NULL */
	struct mtls_trust *trust; /* NULL if the mode is off */
	uint64_t stamp;		  /* of the files, taken before they were read */
	bool load_failed;	  /* `trust` is from an earlier version of the files */
};

struct mtls_policies {
	const struct config_mtls *conf; /* a copy */
	struct mtls_policy *all;	/* the first is the default */
	size_t n;			/* 0: the listener does not use client certificates */
	struct hostmatch *match;
};

/* Copies `n` settings into the zeroed `p`. Call inside arena_try(). */
void mtls_policies_init(
	struct mtls_policies *p, struct arena *arena, const struct config_mtls *conf, size_t n);

/* Reads the files. `previous` is NULL or has the same settings; it supplies unchanged files and
 * the last good version of broken ones. Returns false after reporting a file without one. */
bool mtls_policies_load(struct mtls_policies *p, const struct mtls_policies *previous,
	pem_files_report_cb *report, void *arg);
void mtls_policies_release(struct mtls_policies *p);

/* Returns whether a file has changed, or can now be read after a failure. */
bool mtls_policies_are_stale(const struct mtls_policies *p);

/* Returns the policy for a normalized name, which may be empty, or NULL if that is off. */
const struct mtls_policy *mtls_policy_for(const struct mtls_policies *p, struct span name);

#endif
