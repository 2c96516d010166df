/* The check settings of one backend, shared by all its probes. */
#ifndef CONTROL_BACKENDS_PROBE_PROBE_PLAN_H
#define CONTROL_BACKENDS_PROBE_PROBE_PLAN_H

#include "config/config.h"
#include "runtime/proxy_trust.h"

#include <openssl/ssl.h>
#include <stdbool.h>
#include <stddef.h>

struct probe_plan {
	const struct config_health *health;
	enum config_proxy proxy;
	struct source_list source;
	bool http; /* the check has an HTTP step */
	bool h2c;  /* HTTP/2: with prior knowledge, or by ALPN; without `http`, only ALPN */
	bool may_not_be_http; /* ends after the TLS handshake, unless ALPN selects HTTP */
	bool only_listens;    /* it has no request, but its probe records what arrives */
	bool upgrades;	      /* the request has an Upgrade header */
	const struct tls_client *backend_tls; /* NULL: the backend has no `tls` */
	SSL_CTX *tls;			      /* NULL: the check has no TLS step */
	const char *name;		      /* SNI, or NULL */
};

/* The server's properties that a check needs, besides its address. */
struct probe_target {
	char name[HOSTNAME_SIZE];	       /* "": the server has no host name */
	bool has_health_port;		       /* the check does not go to the service's port */
	char mark[PROXY_TRUST_MARK_SIZE];      /* for PROXY_TRUST_CHECK_HEADER; "": none */
	char site_mark[PROXY_TRUST_MARK_SIZE]; /* the same, with gets_site_host */
	bool gets_site_host;		       /* the Host header is health.site_host */
};

/* Initializes the plan. After a failure, closing it is optional. */
bool probe_plan_open(
	struct probe_plan *plan, const struct config_backend *b, char *why, size_t why_size);

/* Gives a plan that was filled in by hand a TLS step of its own. Returns false if out of memory. */
bool probe_plan_open_tls(struct probe_plan *plan);

/* Returns the plan of a server's backend, which is valid until the next reload. */
struct checks;
struct server;
const struct probe_plan *checks_plan(const struct checks *checks, const struct server *s);

/* Compares the settings, but not the content of the files they name. */
bool probe_plan_eq(const struct probe_plan *a, const struct probe_plan *b);
void probe_plan_close(struct probe_plan *plan);

/* Returns the address to check. The port is the server's health.port, else the backend's, else
 * the service port. */
struct addr probe_plan_addr(
	const struct probe_plan *plan, const struct addr *server, uint16_t health_port);

/* Returns whether the check uses TLS. Any check of a TLS backend's service port does. */
bool probe_plan_uses_tls(const struct probe_plan *plan, const struct probe_target *target);

/* Returns whether the check ends with the TCP handshake, which the server program does not see. Such
 * a check sends a PROXY header only if health.proxy_protocol asks for one. */
bool probe_plan_is_bare(
	const struct probe_plan *plan, const struct probe_target *target, const struct addr *addr);

/* Returns the Host header, which may be stored in `buf`, or "" if there is none. */
const char *probe_plan_host(const struct probe_plan *plan, const struct probe_target *target,
	const struct addr *addr, char buf[ADDR_TEXT_MAX]);
const char *probe_plan_method(const struct probe_plan *plan);

/* The headers of a request, except Host and Connection. */
enum { PROBE_HEADERS_MAX = 2 * CONFIG_HEALTH_HEADERS_MAX + 8 }; /* test requests have the most */
struct probe_headers {
	struct config_health_header all[PROBE_HEADERS_MAX];
	size_t n;
	char length[24];
};
void probe_plan_headers(const struct probe_plan *plan, const struct probe_target *target,
	struct probe_headers *ret);

/* Creates a TLS connection with SNI and verification set up, or returns NULL. */
SSL *probe_plan_ssl(
	const struct probe_plan *plan, const struct probe_target *target, const struct addr *addr);

/* Write the PROXY header and the request. Each returns its length, 0 if there is none. */
enum { PROBE_REQUEST_MAX = 8192 };
size_t probe_plan_proxy_header(const struct probe_plan *plan, int fd, char buf[PROBE_REQUEST_MAX]);
size_t probe_plan_request(const struct probe_plan *plan, const struct probe_target *target,
	const char *host, char *buf, size_t size);

bool probe_plan_expects(const struct probe_plan *plan, unsigned status);

#endif
