/* Probe state and I/O, plain or TLS. SIGPIPE must be ignored. */
#ifndef CONTROL_BACKENDS_PROBE_PROBE_IO_INTERNAL_H
#define CONTROL_BACKENDS_PROBE_PROBE_IO_INTERNAL_H

#include "control/backends/probe/probe.h"
#include "control/backends/probe/probe_h2c_internal.h"
#include "control/core/child.h"
#include "health/mysql.h"

#include <event2/event_struct.h>

enum { PROBE_HEAD_MAX = 16384 }; /* interim responses included */

/* The buffer of a probe with a record. The path of its request may be much longer than a check's. */
enum { PROBE_RECORDING_ROOM = 32768 };

enum probe_state {
	PROBE_IDLE,
	PROBE_NOT_BEGUN, /* no socket; the timer delivers the stored result */
	PROBE_RUNNING_COMMAND,
	PROBE_CONNECTING,
	PROBE_SENDING_PROXY,
	PROBE_HANDSHAKING,
	PROBE_SENDING_REQUEST,
	PROBE_READING_RESPONSE,
	PROBE_READING_CONTENT, /* an HTTP/1 body, or the reply of a TCP or TLS check */
	PROBE_READING_MYSQL,
	PROBE_RECORDING,
	PROBE_LINGERING, /* result delivered; waiting for the server to close */
};

/* Outcome of a step or transfer. */
enum probe_progress {
	PROBE_MOVED,
	PROBE_WANTS_READ,
	PROBE_WANTS_WRITE,
	PROBE_CLOSED, /* by the server, with or without close_notify */
	PROBE_RESET,
	PROBE_BROKEN, /* TLS error; see result.detail */
	PROBE_OVER,   /* the result was delivered or the connection closed */
};

/* Which Host headers the check sends: probe_host.c */
struct probe_host {
	uint32_t subject; /* a hash of the address, host and path to which the rest applies */
	struct check_result first; /* of the running check */
	unsigned until_both;	   /* checks that may pass without trying the other Host */
	bool is_second;		   /* the running check has already tried the other Host */
	bool site_has_passed;	   /* in any check */
	bool prefers_server;	   /* checks begin with the server's own Host */
	bool other_was_refused;	   /* when both were last tried */
	bool disagree;		   /* only one Host passed when both were last tried */
};

struct probe {
	struct event_base *base;
	probe_cb *done;
	void *arg;
	struct probe_target target;
	struct probe_host host;
	char server[64];
	uint32_t source_turn;
	bool is_patient;	       /* see probe_allow_slow_handshake() */
	const struct servers *servers; /* NULL: PROXY headers are not signed */
	struct probe_record *record;   /* NULL: the probe judges the reply */

	/* The running check. */
	const struct probe_plan *plan;
	struct addr addr;
	enum probe_state state;
	int fd; /* -1: none */
	SSL *ssl;
	struct event io, timer;
	struct mono started;
	uint64_t timeout_ms;
	struct check_result result;

	/* The record takes these at the end. */
	int error;
	bool got_alert;

	/* Holds the request, then the response. Grows to PROBE_HEAD_MAX; freed when idle. */
	char *buf;
	size_t room, len, sent;
	struct probe_h2c *h2c;	       /* NULL: HTTP/1 */
	struct probe_content *content; /* NULL: none is expected */
	struct mysql_login mysql;
	bool is_bare; /* see probe_plan_is_bare() */
	size_t drained;
	struct child_excuse excuse;
	struct child *child; /* NULL: no command is running */
};

/* Transfer bytes. PROBE_MOVED means that *ret_n bytes, at least one, were transferred. */
enum probe_progress probe_send(struct probe *p, const void *bytes, size_t n, size_t *ret_n);
enum probe_progress probe_recv(struct probe *p, void *bytes, size_t n, size_t *ret_n);

/* Returns PROBE_MOVED when complete. PROBE_BROKEN sets result.status and result.detail. */
enum probe_progress probe_handshake(struct probe *p);

/* Returns the protocol that the server selected by ALPN, or an empty span. */
struct span probe_alpn(const struct probe *p);

/* Sends close_notify without blocking. */
void probe_shutdown_tls(struct probe *p);

/* Sets result.detail. */
void probe_detail(struct probe *p, const char *text);

/* Sets the result for a failed connect. */
void probe_refused(struct probe *p, int error);

/* Runs one step. Returns PROBE_MOVED (call again), PROBE_WANTS_* or PROBE_OVER. */
enum probe_progress probe_step(struct probe *p);

/* Delivers the result and duration once, then lingers or closes. */
void probe_finish(struct probe *p, enum check_status status);

/* Finishes according to whether the expected content has arrived. */
void probe_finish_content(struct probe *p);

/* Runs the step PROBE_RECORDING, which ends with CHECK_L7OK whatever the reply is. */
enum probe_progress probe_record_read(struct probe *p);

/* Completes the record from the state in which the check ended, and ends its TLS session. */
void probe_record_end(struct probe *p);

/* Selects the Host header for the first attempt of a check. */
void probe_host_begin(struct probe *p);

/* Learns from p->result. Returns true if the check needs another attempt, with the new p->target. Otherwise
 * sets p->result to the result of the whole check. */
bool probe_host_wants_retry(struct probe *p);

/* Starts an attempt of the check, and closes the previous one. */
void probe_attempt(struct probe *p);

/* Sets the timer of the probe. */
void probe_arm(struct probe *p, uint64_t ms);

#endif
