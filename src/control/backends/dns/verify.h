/* The control thread's side of runtime/address_check.h: asks Docker's nameserver whether a new connection has reached
 * the right container. A verdict affects only new connections. The regular lookups still decide a server's address. */
#ifndef CONTROL_BACKENDS_DNS_VERIFY_H
#define CONTROL_BACKENDS_DNS_VERIFY_H

#include "control/backends/dns/resolver.h"
#include "control/backends/servers/servers.h"

/* Tells the workers which servers need checks. Call after dns_apply_servers(). */
void dns_verify_update(const struct resolver *r, const struct servers *servers);

/* Ends the checks for a server that is deleted although its name still has the address. A request that is
 * connecting to it may have lost its backend in a reload, and could then not be retried. */
void dns_verify_server_deleted(const struct resolver *r, const struct server *s);

/* Handles WORKER_EVENT_CHECK_ADDRESS for the server with this id, which may have moved or be deleted. */
void dns_verify(struct resolver *r, const struct servers *servers, uint32_t id, uint32_t key);

#endif
