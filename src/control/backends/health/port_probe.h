/* Finds out whether an application is behind a server's open port.
 *
 * A port forwarder accepts a connection first, and closes it if it cannot reach the application.
 * docker-proxy and socat do that at once, rootlesskit and Podman's rootlessport after 180 ms of retries,
 * and ssh after a round trip. While a container's network is being set up, it takes seconds. A connect
 * therefore proves nothing, and neither does a short silence.
 *
 * So the probe sends a request, and any reply counts. If the connection closes instead, the server may
 * only dislike the request. The probe then opens a silent connection, which a forwarder closes too.
 * The slower the close, the longer that must last. A close is also slow once while a container's network
 * comes up, so a returning server that has closed slowly gets the request a second time.
 *
 * Behind a forwarder, an application that dies of the request looks like one that has not started. A
 * CLOSING server therefore gets the request only after a silent connection has stayed open.
 *
 * A returning server gets only the silent connection if it went away right after the last request, or if
 * it has ignored an earlier one and has not been CLOSING since. */
#ifndef CONTROL_BACKENDS_HEALTH_PORT_PROBE_H
#define CONTROL_BACKENDS_HEALTH_PORT_PROBE_H

#include "control/backends/servers/servers.h"

#include <event2/event.h>

/* `found` is PRESENCE_CLOSING, PRESENCE_GONE if the port is closed, and otherwise PRESENCE_HERE. That
 * includes a server that is slow, and a failure of this node. The callback must not stop the probe. */
typedef void port_probe_cb(void *arg, enum server_presence found);

/* What the probe's request has done to the server. */
enum port_probe_effect { PORT_PROBE_HARMLESS, PORT_PROBE_IGNORED, PORT_PROBE_FATAL };

struct port_probe {
	/* Set by the owner, who zeroes the rest. */
	struct event_base *base;
	const struct servers *servers;
	const struct server *server;
	port_probe_cb *done;
	void *arg;

	/* The connections of one probe, in order. Each may be NULL. */
	struct test_request *_before, *_request, *_repeat, *_silence;

	/* Kept from one probe to the next. */
	enum port_probe_effect _effect;
	uint64_t _close_ms; /* how long the server took to close the last connection */
};

/* Cancels a running probe and starts another. Calls `done` later from the loop, or at once if out of memory. */
void port_probe_start(struct port_probe *p);
bool port_probe_is_running(const struct port_probe *p);

/* Cancels the probe without calling `done`, and frees its memory. */
void port_probe_stop(struct port_probe *p);

#endif
