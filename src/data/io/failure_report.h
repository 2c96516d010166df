/* Collects one worker's failed requests and connections for `show failures`, and sends them to the
 * control thread in batches of bounded size. */
#ifndef DATA_IO_FAILURE_REPORT_H
#define DATA_IO_FAILURE_REPORT_H

#include "base/span.h"
#include "data/io/timers.h"
#include "runtime/failure.h"
#include "runtime/message.h"

struct config_backend;
struct config_listener;
struct config_route;
struct loop;

struct failure_report {
	struct timer timer;
	struct worker_event *event; /* NULL: nothing is pending */
	struct failure unsent;	    /* the last kind for which no memory was left; count 0: none */
};

/* Describes one failure. Only `reason` and `client` are required. Nothing is kept by reference. */
struct failure_facts {
	enum end_reason reason;
	uint16_t status;
	struct span host; /* as the client sent it */
	const struct addr *client, *server;
	const struct config_listener *listener;
	const struct config_route *route;
	const struct config_backend *backend;
	const char *key; /* NULL: it follows from the reason */
	uint64_t key_ms; /* the value of `key`, if that is a timeout */
	const char *detail;
	struct failure_clue clue;
	const struct addr *peer;       /* of a request's connection; NULL without a request */
	const char *forwarding_header; /* its name; "" if there are several, NULL if none */
	uint32_t blamed;	       /* as in struct failure */
	bool is_test, is_root, is_maintenance;
};

void failure_report_init(struct loop *loop);
void failure_report_release(struct loop *loop);

void failure_report_add(struct loop *loop, const struct failure_facts *facts);

/* Sends the pending failures now. */
void failure_report_flush(struct loop *loop);

#endif
