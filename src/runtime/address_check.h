/* Tells the workers whether an address still belongs to the container that a server's name stands for. A stopped
 * container's address goes to the next one that starts, sooner than the resolver's regular lookups can notice.
 *
 * load->address_checks has one word for each server. A worker that has opened a connection and finds no recent
 * verdict in it writes ADDRESS_PENDING, and sends WORKER_EVENT_CHECK_ADDRESS. The control thread always responds
 * with a verdict (control/backends/dns/verify.h). A zero word means that the server needs no checks. */
#ifndef RUNTIME_ADDRESS_CHECK_H
#define RUNTIME_ADDRESS_CHECK_H

#include "base/fnv.h"
#include "base/mono.h"
#include "net/addr.h"

enum address_verdict { ADDRESS_PENDING = 1, ADDRESS_USABLE, ADDRESS_WRONG };

enum { ADDRESS_VERDICT_BITS = 2, ADDRESS_KEY_BITS = 22 };

struct address_check {
	enum address_verdict verdict;
	uint32_t
		key; /* of the address, because a connect can outlast the server's move to another */
	struct mono until;
};

static inline uint32_t address_check_key(const struct addr *a)
{
	return fnv32(FNV32_START, span_of(a->ip, sizeof(a->ip))) % (1U << ADDRESS_KEY_BITS);
}

static inline uint64_t address_check_pack(struct address_check c)
{
	return ((c.until.us / 1000) << ADDRESS_KEY_BITS | c.key) << ADDRESS_VERDICT_BITS |
	       (uint64_t)c.verdict;
}

static inline struct address_check address_check_unpack(uint64_t word)
{
	return (struct address_check){
		.verdict = (enum address_verdict)(word % (1U << ADDRESS_VERDICT_BITS)),
		.key = (uint32_t)((word >> ADDRESS_VERDICT_BITS) % (1U << ADDRESS_KEY_BITS)),
		.until = {(word >> (ADDRESS_VERDICT_BITS + ADDRESS_KEY_BITS)) * 1000}};
}

#endif
