/* One non-blocking health check: connect, PROXY header, TLS handshake, request and response,
 * as far as the plan requires, under one timeout. Afterwards the probe drains the
 * connection for up to a second to avoid a reset. */
#ifndef CONTROL_BACKENDS_PROBE_PROBE_H
#define CONTROL_BACKENDS_PROBE_PROBE_H

#include "control/backends/probe/probe_plan.h"
#include "control/backends/probe/probe_record.h"
#include "control/backends/servers/servers.h"
#include "control/core/child.h"

#include <event2/event.h>

struct probe;
typedef void probe_cb(void *arg, const struct check_result *result);

struct probe *probe_new(struct event_base *base, probe_cb *done, void *arg);

/* Cancels a running check. Accepts NULL. */
void probe_free(struct probe *p);

/* Describes the server of later checks. `name` is copied and may be NULL. */
void probe_set_target(struct probe *p, const char *name, bool has_health_port);

/* Marks the next HTTP checks as a member's if `addr` belongs to a member. */
void probe_set_mark(struct probe *p, const struct probe_plan *plan, const struct proxy_trust *trust,
	const struct addr *addr);

/* Makes the probe sign the PROXY headers that it sends to cluster members. */
void probe_sign_headers(struct probe *p, const struct servers *servers);

/* Sets the server name that a command gets. */
void probe_set_server(struct probe *p, const char *name);

/* Sets what extends the timeout of a command. */
void probe_set_excuse(struct probe *p, struct child_excuse excuse);

/* Copies another probe's signer and excuse, and what it has learned about the Host header. */
void probe_inherit(struct probe *p, const struct probe *from);

/* Sets whether the next check gets CONFIG_HANDSHAKE_MS more if it times out in the TLS handshake. */
void probe_allow_slow_handshake(struct probe *p, bool allows);

/* Makes the probe fill in `record`, which must be zeroed and serves one check. */
void probe_set_record(struct probe *p, struct probe_record *record);

/* Starts a check and later calls `done` once, from the loop. Borrows the arguments until then.
 * The probe must not be running. The plan's timeout applies if it is shorter than `timeout_ms`. */
void probe_start(struct probe *p, const struct probe_plan *plan, const struct addr *addr,
	uint64_t timeout_ms);
bool probe_is_running(const struct probe *p);

/* Stops the check without calling `done`. */
void probe_stop(struct probe *p);

#endif
