#include "data/proxy/restart/address.h"

/* After this long, no request waits until the control thread has responded. */
enum { PENDING_MAX_MS = 500 };

static _Atomic uint64_t *word_of(const struct http_upstream *u)
{
	return &u->proxy->loop->load->address_checks[u->server_id];
}

bool address_needs_check(const struct http_upstream *u)
{
	return u->server_id != UINT32_MAX && atomic_load(word_of(u)) != 0;
}

/* Does nothing if another worker has replaced `seen` first. */
static enum address_verdict ask(const struct http_upstream *u, uint64_t seen, struct mono now)
{
	struct loop *loop = u->proxy->loop;
	struct worker_event *event = worker_event_new(WORKER_EVENT_CHECK_ADDRESS, loop->index);
	const struct address_check pending = {
		ADDRESS_PENDING, address_check_key(&u->to.addr), mono_add_ms(now, PENDING_MAX_MS)};

	if (!event)
		return ADDRESS_USABLE;
	event->server = u->server_id;
	event->tag = pending.key;
	if (atomic_compare_exchange_strong(word_of(u), &seen, address_check_pack(pending)))
		loop_send_event(loop, event);
	else
		worker_event_free(event);
	return ADDRESS_PENDING;
}

enum address_verdict address_verdict_on(const struct http_upstream *u)
{
	uint64_t word = atomic_load(word_of(u));
	struct address_check last = address_check_unpack(word);
	struct mono now = mono_now();
	bool has_expired = mono_reached(now, last.until);

	if (word == 0)
		return ADDRESS_USABLE;
	if (last.verdict == ADDRESS_PENDING)
		return has_expired ? ADDRESS_USABLE : ADDRESS_PENDING;
	if (!has_expired && last.key == address_check_key(&u->to.addr))
		return last.verdict;
	return ask(u, word, now);
}
