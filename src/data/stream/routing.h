/* Selects the backend of a TCP or passthrough connection, at its start and after a reload. */
#ifndef DATA_STREAM_ROUTING_H
#define DATA_STREAM_ROUTING_H

#include "data/stream/conn.h"

/* Routes by the newest configuration and sets c->route. Returns the reason to refuse the client, or
 * END_NONE and the backend's slot. */
enum end_reason route_conn(struct conn *c, uint16_t *ret_backend);

/* Moves a routed connection to the newest configuration if that selects the same backend. Returns
 * false if it selects another and on_removed ends the connection. */
bool conn_migrate(struct conn *c);

/* Tests whether the address lists of some passthrough route of the listener would refuse the client. */
bool route_refuses_any_name(const struct conn *c);

#endif
