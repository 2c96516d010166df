/* The control thread's side of runtime/address_check.h: asks Docker's nameserver whether a new connection has reached
 * the right container. A verdict affects only new connections. The regular lookups still decide a server's address. */
#ifndef CONTROL_BACKENDS_DNS_VERIFY_H
#define CONTROL_BACKENDS_DNS_VERIFY_H

#include "control/backends/dns/resolver.h"
#include "control/backends/servers/servers.h"

/* Tells the workers which servers need checks. Call after dns_apply_servers(). */
void dns_verify_update(const struct resolver *r, const struct servers *servers);

/* Handles WORKER_EVENT_CHECK_ADDRESS for the server with this id, which may have moved or be deleted. */
void dns_verify(struct resolver *r, const struct servers *servers, uint32_t id, uint32_t key);

#endif
