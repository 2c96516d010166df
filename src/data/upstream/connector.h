/* Opens every connection to a server, for passthrough, HTTP/1.1 and HTTP/2. Callers and pools treat
 * an endpoint as an opaque value, so a new kind of address or transport is added here. */
#ifndef DATA_UPSTREAM_CONNECTOR_H
#define DATA_UPSTREAM_CONNECTOR_H

#include "data/io/link.h"
#include "data/io/loop.h"
#include "data/io/tls_connect.h"
#include "data/upstream/spare_sockets.h"
#include "tls/client.h"

#include <errno.h>

/* Where and how to connect. Pools keep copies across reloads, but only for endpoint_eq(): the
 * pointers are valid for one loop iteration. */
struct endpoint {
	struct addr addr;
	uint64_t tls_identity;	  /* 0: plain */
	uint64_t socket_identity; /* a hash of the next two; 0: neither is set */
	struct source_list source;
	const struct stream_keepalive *keepalive; /* NULL: the defaults */
	/* For mirroring: the client's MSS, and the priority that removes options from the SYN. */
	uint32_t mss, syn_priority;
	const struct tls_client *tls; /* NULL: plain, and the rest is unset */
	const struct snapshot_backend *backend;
	const char *host;
	bool follows_host; /* the request chose `host`, so one server has many identities */
};

/* Computes `socket_identity`. */
uint64_t endpoint_socket_identity(const struct config_backend *conf);

/* Returns the endpoint of b->servers[index]. */
static inline struct endpoint endpoint_of_server(const struct snapshot_backend *b, size_t index)
{
	struct endpoint to = {.addr = b->servers[index].addr,
		.source = b->conf->source,
		.keepalive = b->conf->tcp_keepalive,
		.tls = b->conf->tls};

	if (to.source.n > 0 || to.keepalive)
		to.socket_identity = endpoint_socket_identity(b->conf);
	if (to.tls) {
		to.backend = b;
		to.host = b->servers[index].host;
		to.tls_identity = tls_client_identity(to.tls, to.host);
	}
	return to;
}

/* Tests whether a connection to one endpoint may be reused for the other. */
static inline bool endpoint_eq(const struct endpoint *a, const struct endpoint *b)
{
	return a->tls_identity == b->tls_identity && a->socket_identity == b->socket_identity &&
	       addr_eq(&a->addr, &b->addr);
}

/* The last settings of a socket for mirroring. An MSS of 0 means unknown. */
struct socket_settings {
	int fd;
	uint32_t mss, syn_priority;
	struct addr source;
};

enum { CONNECTOR_SETTINGS = 512 };

struct connector {
	struct loop *loop;
	struct spares spares;
	struct mono reports_until; /* rate limit of failure reports */
	unsigned reports_left;
	uint32_t source_turn;
	struct socket_settings
		settings[CONNECTOR_SETTINGS]; /* by descriptor, modulo their number */
};

void connector_init(struct connector *connector, struct loop *loop, unsigned max_spares);

/* Closes the spare sockets. This also releases the connector. */
void connector_trim(struct connector *connector);

/* Starts a non-blocking connect and returns the socket or a negative errno. A caller that recycles
 * its sockets passes `ret_class`, and must watch or close the socket in this loop iteration. */
int connector_open(
	struct connector *connector, const struct endpoint *to, enum socket_class *ret_class);

/* Starts a connection and initialises `link` with it. Returns 0 or a positive errno. `alpn` and
 * `proxy_header` apply only to TLS: on a plain link the caller sends the header with its data. */
int connector_open_link(struct connector *connector, const struct endpoint *to, enum tls_alpn alpn,
	struct span proxy_header, struct link *link, poller_cb *cb);

/* Starts TLS without ALPN on a socket from connector_open(). Continue with tls_connect(). Returns
 * NULL if out of memory. */
struct tls *connector_start_tls(
	struct connector *connector, const struct endpoint *to, int fd, struct span proxy_header);

/* Keeps the socket of a cleanly closed connection. Returns false if the caller must close it. */
bool connector_recycle(struct connector *connector, struct watch *watch, enum socket_class kind);

/* Returns the errno for a connect whose timeout has expired. While the keeper has not supplied the UNIX
 * socket, that is ECOMM, a local error. A caller restarts the timeout when the socket arrives. */
static inline int connector_timeout_error(bool awaits_socket)
{
	return awaits_socket ? ECOMM : ETIMEDOUT;
}

/* Reports a failed connect to passive health checking, if the errno implicates the server. */
void connector_report_failure(struct connector *connector, uint32_t server, int error);

#endif
