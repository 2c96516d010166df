/* A GET as a worker would send it to a server for one page, with one optional change. It is built from the
 * configuration alone, so nothing in it comes from a visitor's request. */
#ifndef CONTROL_MONITORING_SITE_TEST_DIRECT_REQUEST_H
#define CONTROL_MONITORING_SITE_TEST_DIRECT_REQUEST_H

#include "control/backends/probe/test_request.h"
#include "control/monitoring/site_test/page.h"

/* What a request leaves out of the configuration. */
enum direct_omission {
	OMIT_NOTHING,
	OMIT_HOST_REWRITE,
	OMIT_HEADER_EDITS,
	OMIT_HEADER_CHOICE, /* listeners.forwarded_headers */
	OMIT_STRIP_PREFIX,
	OMIT_CLEANING,
	OMIT_STRANGER, /* page.is_for_stranger */
};

/* It points into itself, so it must not be copied. */
struct direct_request {
	struct test_target target;
	const char *client;	    /* in the forwarding headers */
	char host[URL_ORIGIN_SIZE]; /* the Host header */
	char path[URL_TARGET_SIZE]; /* with the query */
	struct config_health_header headers[TEST_HEADERS_MAX];
	size_t n_headers;
	char values[4096];
	size_t n_values;
};

void direct_request_init(struct direct_request *r, const struct page *p,
	const struct test_target *to, bool is_websocket, enum direct_omission omission);

/* Replaces a header, or with a NULL value removes it. Borrows the name. Returns whether that is a change. */
bool direct_request_set(struct direct_request *r, const char *name, const char *value);

/* Fills in the request's part of a setup. */
void direct_request_describe(const struct direct_request *r, struct test_request_setup *setup);

#endif
