/* A worker's side of runtime/address_check.h. */
#ifndef DATA_PROXY_RESTART_ADDRESS_H
#define DATA_PROXY_RESTART_ADDRESS_H

#include "data/proxy/pool.h"
#include "runtime/address_check.h"

/* Tests whether the server is a container that is known only by its name in Docker's DNS. */
bool address_needs_check(const struct http_upstream *u);

/* Returns the verdict on an established connection, and asks for one if necessary. Poll while it is pending. */
enum address_verdict address_verdict_on(const struct http_upstream *u);

#endif
