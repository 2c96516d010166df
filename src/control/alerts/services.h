/* Builds the request for each notification service, and interprets its response. No I/O. */
#ifndef CONTROL_ALERTS_SERVICES_H
#define CONTROL_ALERTS_SERVICES_H

#include "control/alerts/notice.h"

#include <jansson.h>

enum { SERVICE_BATCH_MAX = 32, SERVICE_ERROR_SIZE = 1024 };

/* Returns the input for aegislb-alert (src/alert/main.c), or NULL if out of memory. The message
 * holds as many of the *n notices as the service allows, and *n becomes that number. `cluster` is
 * NULL on a single node. */
json_t *service_request(const struct config_alert_target *t, const char *cluster,
	const struct notice *notices, size_t *n);

enum service_outcome {
	SERVICE_DELIVERED,
	SERVICE_THROTTLED, /* a rate limit */
	SERVICE_FAILED,	   /* may pass by itself */
	SERVICE_REFUSED,   /* needs the operator */
	SERVICE_GONE,	   /* the destination is deleted, and must not be requested again */
};

struct service_result {
	enum service_outcome outcome;
	uint64_t pause_ms;		/* before the next request */
	char error[SERVICE_ERROR_SIZE]; /* printable ASCII without secrets; "" if delivered */
	bool is_from_service;		/* the error is the chat service's own, not a proxy's */
};

/* Interprets the output of aegislb-alert, which may be NULL or any JSON value. */
void service_result(
	const struct config_alert_target *t, const json_t *response, struct service_result *ret);

#endif
