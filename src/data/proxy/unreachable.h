/* Detects that a request waits for a machine that is gone, and so cannot send a reset. */
#ifndef DATA_PROXY_UNREACHABLE_H
#define DATA_PROXY_UNREACHABLE_H

#include "data/proxy/pool.h"

/* Resets the server connection of a waiting request if its bytes stay unacknowledged and a new connect
 * fails too. The relay then sees an ordinary reset. Returns the time of the next call, or MONO_NEVER. */
struct mono unreachable_review(struct http_exchange *x);

/* Frees u->probe, which may be NULL. */
void unreachable_release(struct http_upstream *u);

#endif
