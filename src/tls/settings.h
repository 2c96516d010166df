/* The settings of a listener's `tls` group. */
#ifndef TLS_SETTINGS_H
#define TLS_SETTINGS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum config_tls_version { TLS_1_2, TLS_1_3 };
enum config_tickets { TICKETS_OFF, TICKETS_LOCAL, TICKETS_CLUSTER };
enum config_client_auth { CLIENT_AUTH_OFF, CLIENT_AUTH_OPTIONAL, CLIENT_AUTH_REQUIRED };

#define MTLS_SUBJECT_HEADER "X-Forwarded-Client-Subject"
#define MTLS_FINGERPRINT_HEADER "X-Forwarded-Client-Fingerprint"

/* The client certificate policy for some hosts. */
struct config_mtls {
	const char **hosts; /* patterns as in routes */
	size_t n_hosts;
	enum config_client_auth mode;
	const char *ca, *crl; /* paths, or NULL */
};

/* The normalized names of one certificate. */
struct config_cert_names {
	const char **names;
	size_t n;
};

enum config_acme_mode { ACME_UNSET, ACME_OFF, ACME_HOSTS, ACME_LISTS };

/* The `acme` key of a listener or route. config/acme.h describes it. */
struct config_acme_use {
	enum config_acme_mode mode;
	const struct config_cert_names *lists;
	size_t n_lists;
};

static inline bool config_acme_is_on(const struct config_acme_use *use)
{
	return use->mode == ACME_HOSTS || use->mode == ACME_LISTS;
}

struct config_tls {
	const char **certificates; /* files and directories, see tls/cert_paths.h */
	const char **keys; /* explicit key file of each; the array or an element may be NULL */
	const struct config_cert_names *hosts; /* of each, see tls/certs.h; may be NULL */
	size_t n_certificates;		       /* may be 0 with ACME */
	struct config_acme_use acme;
	enum config_tls_version min_version;
	const char *ciphers; /* TLS 1.2 cipher list in OpenSSL's syntax */
	const uint8_t *alpn; /* wire format (RFC 7301 3.1), preferred first */
	size_t alpn_size;
	const char *hsts; /* the value of Strict-Transport-Security; NULL or "": none */
	bool strict_sni;  /* refuse names that no certificate covers */
	enum config_tickets session_tickets;
	const struct config_mtls *mtls; /* the first is the default and has no hosts */
	size_t n_mtls;			/* 0: no client certificates */
	const char *client_header;	/* carries the subject to the server */
	struct certs *certs;		/* one reference to the set as it was first loaded */
};

/* Returns the hosts that an entry of `certificates` is for. None: all names of its certificates. */
static inline struct config_cert_names config_tls_hosts(const struct config_tls *tls, size_t entry)
{
	return tls->hosts ? tls->hosts[entry] : (struct config_cert_names){0};
}

#endif
