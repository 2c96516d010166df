/* Judges one response as a browser would experience it. A response is sound if the application accepts the
 * request, and every address that it hands out (Location, links, cookies) leads back to the site. */
#ifndef CONTROL_MONITORING_SITE_TEST_SYMPTOM_H
#define CONTROL_MONITORING_SITE_TEST_SYMPTOM_H

#include "control/backends/probe/probe_record.h"
#include "control/monitoring/site_test/page.h"

enum symptom_kind {
	SYMPTOM_NONE,
	SYMPTOM_REFUSED,      /* 400, 403 or 421 */
	SYMPTOM_UNAUTHORIZED, /* 401 without a password prompt; it counts only with a cure */
	SYMPTOM_NOT_FOUND,    /* 404 */
	SYMPTOM_NO_WEBSOCKET, /* a handshake without 101 */
	SYMPTOM_DEFAULT_SITE, /* what a web server sends for a host that it does not know */
	SYMPTOM_LOOP,	      /* found by following redirects, not in one response */
	SYMPTOM_INTERNAL,     /* a URL with the server's own address or port */
	SYMPTOM_INSECURE,     /* an http:// URL on an HTTPS site */
	SYMPTOM_OUTSIDE,      /* a URL without the route's path */
	SYMPTOM_NO_SLASH,     /* the same, because the page's URL lacks its final slash */
	SYMPTOM_EXACT,	      /* a URL below an exact route */
	SYMPTOM_BLOCKED,      /* a redirect ends at a route that refuses everything */
	SYMPTOM_COOKIE,	      /* a cookie that browsers do not send back */
};

struct symptom {
	enum symptom_kind kind;
	bool is_redirect;   /* `detail` is from Location */
	bool mentions_host; /* the text of the page has that word */
	char detail
		[160]; /* the URL, the cookie's attribute or the text of the page; printable and masked */
};

struct symptom symptom_of(const struct page *p, const struct probe_record *r, bool is_websocket);

/* Judges a URL that the page refers to. */
enum symptom_kind symptom_of_url(const struct page *p, const struct url *url);

/* Reads the target of a redirect. Returns false for any other response. */
bool symptom_redirect_target(const struct page *p, const struct probe_record *r, struct url *ret);

static inline bool status_is_refusal(unsigned status)
{
	return status == 400 || status == 403 || status == 421;
}

#endif
