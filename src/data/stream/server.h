/* The server side of a passthrough connection. */
#ifndef DATA_STREAM_SERVER_H
#define DATA_STREAM_SERVER_H

#include "data/stream/conn.h"

/* Selects a server with the route's algorithm: see dispatch_select(). */
enum upstream_choice upstream_choose(struct conn *c);

/* Starts connecting. Returns 0 or a positive errno. */
int upstream_connect(struct conn *c);

/* Sends the PROXY header, if any, and the ClientHello. Returns 0, EAGAIN or another errno. */
int upstream_send_hello(struct conn *c);

/* Closes the server socket and releases the slot, if there are any. */
void upstream_leave(struct conn *c);

/* Records a failed attempt and leaves the server. */
void upstream_failed(struct conn *c, int error);

#endif
