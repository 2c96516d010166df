#include "data/io/records.h"

#include "log/log.h"
#include "net/transport.h"

#include <string.h>

/* Reading TCP statistics costs a system call, so the samples per second are limited. */
void account_transport(struct loop *loop, struct counters_transport *t, int fd)
{
	uint64_t now_us = loop_now(loop).us;
	struct transport seen;

	if (fd < 0 || now_us - counter_get(&t->looked_us) < 1000000 / COUNTERS_TRANSPORT_A_SECOND)
		return;
	atomic_store_explicit(&t->looked_us, now_us, memory_order_relaxed);
	if (!transport_read(fd, &seen))
		return;
	counters_observe(&t->round_trip, seen.round_trip_us);
	counter_add(&t->segments, seen.segments);
	counter_add(&t->retransmitted, seen.retransmitted);
}

static size_t texts_length(const struct access_record *r)
{
	return (size_t)r->name_len + r->alpn_len + r->method_len + r->path_len + r->agent_len +
	       r->referer_len + r->subject_len + r->user_len + r->request_id_len;
}

void account_record(struct loop *loop, struct access_record *r, const uint8_t *texts)
{
	uint8_t bytes[sizeof(*r) + ACCESS_TEXTS_MAX];
	size_t n = texts_length(r);

	r->end_wall_us = log_wall_us();
	memcpy(bytes, r, sizeof(*r));
	if (texts)
		memcpy(bytes + sizeof(*r), texts, n);
	if (!ring_put(loop->access, bytes, sizeof(*r) + n))
		counter_add(&loop->counters->access_dropped, 1);
	access_alarm_note_record(&loop->load->access_alarm);
}
