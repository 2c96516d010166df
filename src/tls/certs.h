/* The certificate set of one listener: it selects a certificate by server name (SNI) and owns
 * the OpenSSL contexts.
 *
 * An exact name wins over a wildcard, which covers one label (RFC 6125 6.4.3). Any other name
 * gets the first certificate. So does a client without SNI, unless a managed certificate has the
 * address that it connected to. A name can have both an RSA and an ECDSA certificate.
 *
 * The files of an entry with hosts are assigned to those hosts, and win over any other certificate. They serve
 * their other names only as a last resort, and only without ACME.
 *
 * A set is immutable and reference-counted. Configurations and snapshots hold references, and
 * workers borrow the set from their snapshot. */
#ifndef TLS_CERTS_H
#define TLS_CERTS_H

#include "base/hostname.h"
#include "base/span.h"
#include "net/addr.h"
#include "tls/cert.h"
#include "tls/challenges.h"
#include "tls/mtls_policy.h"
#include "tls/pem_files.h"
#include "tls/settings.h"
#include "tls/tickets.h"

#include <openssl/ssl.h>

struct certs;

/* Loads the certificates that `conf` names and returns one reference. `known` is NULL or
 * the listener's current set. It saves parsing unchanged files, and stands in for a broken file
 * that is only a warning. Problems with single files go to `report`.
 *
 * Returns NULL if no certificate loaded and ACME is off (`why` is then ""), or with `why`
 * set if OpenSSL rejected the settings or resources ran out. */
struct certs *certs_load(const struct config_tls *conf, const struct certs *known,
	pem_files_report_cb *report, void *arg, char why[CERT_WHY_MAX]);

/* Loads a new set from the files of `c` as they are now, without managed certificates. A
 * broken file keeps its last good version. Any thread. */
struct certs *certs_load_again(
	const struct certs *c, pem_files_report_cb *report, void *arg, char why[CERT_WHY_MAX]);

/* Returns a set with the files of `base` followed by `managed`, or NULL with `why` set. Of two
 * managed certificates for a name, the first wins. It reads no file.
 *
 * `n_unused` more follow in `managed`. They serve only the names that no other certificate covers, and
 * are never the default. certs_count() leaves them out, so their expiry raises no alarm. */
struct certs *certs_extend(struct certs *base, struct cert *const *managed, size_t n_managed,
	size_t n_unused, char why[CERT_WHY_MAX]);

/* Returns `base` extended with the managed certificates of `previous`, or NULL if out of memory. */
struct certs *certs_extend_like(struct certs *base, const struct certs *previous);

/* Returns `c` with further managed certificates, or NULL if that fails. */
struct certs *certs_append(struct certs *c, const struct cert *const *more, size_t n_more);

/* Returns the set without its managed certificates. The result is borrowed from `c`. */
struct certs *certs_files(struct certs *c);

/* Returns whether the listener gets certificates by ACME. */
bool certs_use_acme(const struct certs *c);

struct certs *certs_use(struct certs *c);
void certs_drop(struct certs *c); /* NULL is allowed */

/* Returns whether a file was added, removed or changed. */
bool certs_are_stale(const struct certs *c);

size_t certs_count(const struct certs *c);
const struct cert *certs_at(const struct certs *c, size_t i); /* 0: the default one */

/* Returns unused certificate `i`, or NULL after the last. */
const struct cert *certs_unused_at(const struct certs *c, size_t i);

/* Returns whether any certificate covers this normalized name. An unused one does not count: it is not
 * renewed, so it must not hide that a routed host lacks a certificate. */
bool certs_cover(const struct certs *c, struct span name);

/* Returns whether an assigned file covers this host, or for a wildcard any name below it. */
bool certs_have_assigned(const struct certs *c, const char *host);

/* Returns whether strict_sni refuses a client that sent this name, which may be empty. */
bool certs_refuse_name(const struct certs *c, struct span sent);

/* Returns the certificate of that kind that is served for this normalized name, or NULL. */
const struct cert *certs_for(const struct certs *c, struct span name, enum cert_kind kind);

const struct mtls_policies *certs_policies(const struct certs *c);

/* --- for one connection; any thread --- */

/* OpenSSL's callbacks read this. The caller points it at the current snapshot before each call
 * into the SSL. */
struct certs_now {
	const struct certs *certs;
	const struct tickets *tickets;	     /* NULL: no session tickets */
	const struct challenges *challenges; /* NULL: none */
	/* A name -> 1 if it belongs to other nodes, none of which can serve it. May be NULL. */
	const struct hostmatch *is_down;
	struct addr local; /* the address that the client connected to; AF_UNSPEC: unknown */
};

/* Tests whether the certificate for a client without SNI depends on certs_now.local. */
bool certs_need_address(const struct certs *c);

/* Returns the certificate of that kind for a client without SNI, or NULL. */
const struct cert *certs_without_name(const struct certs_now *now, enum cert_kind kind);

/* Tests whether a name is in now->is_down and has no certificate here. Its clients get an alert, and not
 * the certificate of another site. */
bool certs_lack_known_name(const struct certs_now *now, struct span sent);

/* Creates a server-side SSL that borrows `now`. Returns NULL if out of memory. */
SSL *certs_ssl(const struct certs *c, struct certs_now *now);

/* Prepares a wiped SSL for a new connection. `first` is the context that it was created with.
 * Returns false if it belongs to another set; the caller then frees it. */
bool certs_ssl_again(const struct certs *c, SSL *ssl, const SSL_CTX *first, struct certs_now *now);

/* Reads the normalized SNI name, or "", in the ClientHello callback. OpenSSL itself parses it only
 * after it has decided to resume a TLS 1.2 session. */
void certs_hello_name(SSL *ssl, char ret[HOSTNAME_SIZE]);

/* Clears the state of a finished connection. On false, the caller frees the SSL. */
bool certs_ssl_wipe(SSL *ssl);

/* Returns whether this connection's certificate covers the normalized name. */
bool certs_connection_covers(SSL *ssl, struct span name);

/* Does the same for a certificate, which may be NULL. */
bool certs_leaf_covers(X509 *leaf, struct span name);

/* Returns the current client certificate policies of this connection's listener. */
const struct mtls_policies *certs_connection_policies(SSL *ssl);

#endif
