/* The cookies that a site sets during one test. Without them, a site that redirects in order to set a cookie
 * would seem to loop. They are never shown. */
#ifndef CONTROL_MONITORING_SITE_TEST_COOKIES_H
#define CONTROL_MONITORING_SITE_TEST_COOKIES_H

#include "control/backends/probe/probe_record.h"
#include "http/cookie.h"
#include "url/url.h"

enum { COOKIES_MAX = 16 };

/* A zeroed jar is empty. */
struct cookie_jar {
	struct http_cookie all[COOKIES_MAX];
	size_t n;
	unsigned changes; /* cookies that were added, or got another value */
};

/* Stores the cookies of a response. Borrows both arguments for the life of the jar. */
void cookie_jar_store(struct cookie_jar *jar, const struct url *url, const struct probe_record *r);

/* Appends the value of a request's Cookie header. */
void cookie_jar_write(const struct cookie_jar *jar, const struct url *url, struct textbuf *out);

#endif
