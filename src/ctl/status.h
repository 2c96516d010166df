/* Output of `aegisctl status` and `aegisctl events`. */
#ifndef CTL_STATUS_H
#define CTL_STATUS_H

#include "ctl/client.h"

#include <stdbool.h>

/* Prints the node, problems, listeners and backends. Summarizes long lists unless `all` is set. */
enum client_status status_show(const char *socket, bool all, bool coloured);

/* Prints the data of the status as one JSON object. */
enum client_status status_show_json(const char *socket);

/* The last `n` events, newest last. */
enum client_status events_show(const char *socket, const char *n, bool coloured);

#endif
