/* QUIC passthrough for one worker. A flow joins a client address to a server through a UDP socket
 * of its own. A client with a new address gets a new flow to the same server, which therefore sees
 * the change and validates the path. */
#ifndef DATA_QUIC_PROXY_PROXY_H
#define DATA_QUIC_PROXY_PROXY_H

#include "data/quic/endpoint.h"
#include "runtime/message.h"

struct quic_flows;

struct quic_proxy {
	struct quic_handler handler;
	struct quic_endpoint *endpoint;
	struct quic_flows *flows; /* NULL until the first datagram */
	uint32_t open;		  /* flows that are not closed */
};

/* Registers the proxy with the endpoint. */
void quic_proxy_init(struct quic_proxy *p, struct quic_endpoint *endpoint);
void quic_proxy_release(struct quic_proxy *p);

/* Moves the flows to the newest generation, and applies on_removed to those without a route. */
void quic_proxy_reload(struct quic_proxy *p);

/* Frees the flows to a local IP. Their connections continue through the address's next owner. */
void quic_proxy_forget_address(struct quic_proxy *p, const struct addr *address);

/* Shortens the idle timeouts. Call it after setting loop->draining. */
void quic_proxy_drain(struct quic_proxy *p);

/* Ends the flows that a WORKER_CLOSE_... or WORKER_STOP command names. */
void quic_proxy_close(struct quic_proxy *p, const struct worker_command *command);

/* Describes at most `max` flows and returns their number. */
size_t quic_proxy_describe(struct quic_proxy *p, struct session_info *ret, size_t max);

#endif
