#ifndef DATA_QUIC_INTERNAL_H
#define DATA_QUIC_INTERNAL_H

#include "data/quic/endpoint.h"

/* Returns the handler for a socket's listener, or NULL. */
static inline struct quic_handler *quic_handler_of(const struct quic_socket *s)
{
	return s->listener.conf->mode == MODE_HTTP ? s->endpoint->termination
						   : s->endpoint->passthrough;
}

/* Finds the socket of the newest generation that covers an address, or returns NULL. */
struct quic_socket *quic_socket_at(struct quic_endpoint *e, const struct addr *local);

/* The poller's callbacks for a socket and for the inbox. */
void quic_on_readable(struct watch *watch, unsigned edges);
void quic_on_inbox(struct watch *watch, unsigned edges);

#endif
