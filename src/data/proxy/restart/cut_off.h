/* Requests that a server has cut off: it has read the request, held it, and closed the connection without a
 * response. Node's server.timeout and gunicorn's worker timeout do that, often after the work is done.
 *
 * Such a request would be cut off again, so a server gets it a second time only if it has restarted. A refused
 * connection is the evidence for that. If no worker has met one, the request opens a connection that stays empty. */
#ifndef DATA_PROXY_RESTART_CUT_OFF_H
#define DATA_PROXY_RESTART_CUT_OFF_H

#include "data/proxy/context.h"
#include "data/proxy/proxy.h"

/* Tests whether the attempt, which has ended with `error` before a response, was cut off. */
bool cut_off_has_happened(const struct http_exchange *x, int error);

/* Tells all workers about a failed connect, if it shows that the selected server is not running. */
void cut_off_note_connect(const struct http_exchange *x, int error);

/* Tests whether the selected server has refused a connection since the cut-off attempt began. */
bool cut_off_has_restarted(const struct http_exchange *x);

/* Runs an attempt that has x->proxy->only_connects. The client gets 502 if the server accepts the connection. With
 * restart_wait, the connection must also stay open for CUT_OFF_EXIT_MS, because a server that shuts down may close its
 * listening socket last. */
enum { CUT_OFF_EXIT_MS = 1000 };
enum http_proxy_state cut_off_await_connect(struct http_exchange *x);

#endif
