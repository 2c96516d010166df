/* The keys and addresses with which cluster members sign and verify PROXY headers
 * (doc/internals/protocol.md#signed-proxy-headers). The control thread builds the table and counts
 * its references. Afterwards any thread may read it. All queries accept NULL as an empty table. */
#ifndef RUNTIME_PROXY_TRUST_H
#define RUNTIME_PROXY_TRUST_H

#include "net/addr.h"
#include "runtime/proxy_signature.h"

/* The PROXY header that a listener expects from an address. If several apply, the last wins. */
enum proxy_source {
	PROXY_SOURCE_CLIENT,   /* no header */
	PROXY_SOURCE_MEMBER,   /* a signed header, or none */
	PROXY_SOURCE_BALANCER, /* a signed header */
	PROXY_SOURCE_TRUSTED,  /* any header */
};

enum { PROXY_TRUST_KEYS_MAX = 32 };

struct proxy_trust;

/* Creates a table without addresses. The first key signs, and all keys verify. Returns NULL if out
 * of memory. _add, _use and _drop accept NULL. */
struct proxy_trust *proxy_trust_new(const struct proxyproto_key *keys, size_t n_keys);
struct proxy_trust *proxy_trust_use(struct proxy_trust *t);
void proxy_trust_drop(struct proxy_trust *t);

/* Add a source, whose port is ignored, and the address of a member's listener. */
void proxy_trust_add_source(struct proxy_trust *t, const struct addr *a, enum proxy_source kind);
void proxy_trust_add_receiver(struct proxy_trust *t, const struct addr *a);

/* Declares that other members know this node by the address of a NAT router. */
void proxy_trust_set_translated(struct proxy_trust *t, const struct addr *advertised);

/* Prepares the table for queries and returns it. Frees it and returns NULL if memory ran out. */
struct proxy_trust *proxy_trust_finish(struct proxy_trust *t);

enum proxy_source proxy_trust_source(const struct proxy_trust *t, const struct addr *source);

/* Tests whether a member accepts PROXY headers at this address. Port 0 stands for any port. */
bool proxy_trust_is_receiver(const struct proxy_trust *t, const struct addr *to);

/* Signs a header of n bytes if it has version 2 and `to` is a receiver. `fd` has started to connect
 * to `to`. The buffer needs room for PROXYPROTO_SIGNATURE_BYTES more. Returns the new length. */
size_t proxy_trust_sign(
	const struct proxy_trust *t, int fd, const struct addr *to, uint8_t *header, size_t n);

/* Tests whether a header was signed for the connection `fd`, which was accepted from `peer`. */
bool proxy_trust_verify(
	const struct proxy_trust *t, int fd, const struct addr *peer, struct span header);

/* The header by which a member's health check differs from a visitor's request. Both have the balancer's
 * address unless the PROXY protocol is in use. */
#define PROXY_TRUST_CHECK_HEADER "Aegislb-Check"
enum { PROXY_TRUST_MARK_SIZE = 2 * 16 + 1 };

/* The value is valid for one request only, because applications see it and may log it. */
struct proxy_trust_check {
	struct span method, host, path; /* as sent, without a query */
};

/* Writes that header's value for a check of `to`, or "" if that is no member's address. */
void proxy_trust_mark(const struct proxy_trust *t, const struct addr *to,
	const struct proxy_trust_check *check, char ret[PROXY_TRUST_MARK_SIZE]);
bool proxy_trust_is_mark(
	const struct proxy_trust *t, const struct proxy_trust_check *check, struct span value);

#endif
