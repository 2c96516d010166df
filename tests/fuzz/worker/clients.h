/* The steps of clients, trusted proxies, and members that forward requests to the worker. */
#ifndef FUZZ_WORKER_CLIENTS_H
#define FUZZ_WORKER_CLIENTS_H

#include "script.h"

void clients_connect(struct args *a);
void clients_request(struct args *a);

#endif
