/* A URL, with the listener, route and backend that this node has for it. */
#ifndef CONTROL_MONITORING_SITE_TEST_PAGE_H
#define CONTROL_MONITORING_SITE_TEST_PAGE_H

#include "config/middleware/settings.h"
#include "control/backends/servers/servers.h"
#include "runtime/sample.h"
#include "textbuf/textbuf.h"
#include "url/url.h"

/* The pointers are valid until the next reload. */
struct page {
	struct url url;
	const struct servers *servers;
	const struct config_listener *listener; /* NULL: none has the scheme and port */
	const struct config_route *route;	/* NULL: none, or the listener passes TLS through */
	const struct backend *backend;		/* of the route; may be NULL */
	const char *prefix;			/* the route's path; "" if it has every path */
	bool is_for_stranger; /* direct requests name a client on the internet, and not this node */
	bool is_served;	      /* a route leads somewhere, on any node */
	bool is_named;	      /* and it is not a route for any host */
	bool is_forwarded;    /* to another member, which loopback clients are not */
	bool is_guarded;      /* the route restricts access */
	bool is_blocked;      /* the error response of another route applies */

	/* From the route's middleware */
	const char *rewritten_host; /* NULL: the server gets the client's Host */
	bool strips_prefix, edits_headers, has_forward_auth, has_redirect;
	bool rewrites_path;
	bool cleans_path;	  /* a rewrite merges slashes and decodes escapes */
	bool takes_authorization; /* it reads or removes that header */
};

/* Finds the listener and the route. `listener` is the name of the one to use, or NULL to choose by the URL. */
void page_find(const struct servers *servers, const struct url *url, const char *listener,
	struct page *ret);

/* Finds the page "/" with the host, scheme and route of a sample. Returns false if its listener is gone. */
bool page_of_sample(const struct servers *servers, const struct sample *s, struct page *ret);

/* Tests whether any listener has a route that names the host, exactly or by a wildcard. */
bool page_host_is_named(const struct config *c, const char *host);

/* Tests whether a response with this status, through the listener, proves that the access rules admit this node. */
bool page_has_admitted(const struct page *p, unsigned status);

/* Appends the URL under which visitors reach the application, such as "https://example.org/wiki". */
void page_write_public_url(const struct page *p, struct textbuf *out);

/* Appends a text such as "the route at line 4". */
void route_write_name(const struct config_route *r, struct textbuf *out);

/* Appends a URL without its secrets. */
void page_write_url(const struct page *p, const struct url *url, struct textbuf *out);

/* Does the same in a buffer, and returns it. */
const char *page_quote_url(const struct page *p, const struct url *url, char *buf, size_t size);

/* Returns the configured secrets, which are valid until the next reload. */
const struct redact_secrets *page_secrets(const struct page *p);

#endif
