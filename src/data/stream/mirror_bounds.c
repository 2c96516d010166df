/* Limits the data that a connection queues before its switch, which must wait until all of it is
 * delivered. The kernel would size the buffers for the faster side. Here they start small, and grow
 * with the rate of the slower side, so that they hold about a second of data. */
#include "data/stream/mirror.h"

#include "data/stream/streams.h"
#include "net/repair.h"
#include "net/stream.h"
#include "net/transport.h"

#include <sys/param.h>

/* With a limit L, the sender's socket queues up to 2L, the pipe L/2 and the receiver's socket L/2. */
enum {
	SHIFT_MIN = 15,
	SHIFT_MAX = 22,
	/* The kernel's default. Less would not hold the window that the handshake has offered. */
	INPUT_MIN = 65536,
	/* L doubles if GROWTH_BYTES times L bytes pass within GROWTH_DS tenths of a second. */
	GROWTH_BYTES = 5,
	GROWTH_DS = 10,
	DISTANT_US = 5000,
};

static void set_limit(struct conn *c, unsigned from, unsigned shift)
{
	struct mono halfway = mono_add_ms(c->started, conn_config(c)->mirror_after_ms / 2);

	/* Let mirror_step() decide at half of mirror_after whether the backlog needs an early
	 * switch. */
	if (c->mirror.bound[from].shift == 0 && c->mirror.tries == 0 && !c->mirror.slot &&
		c->mirror.due.us > halfway.us)
		c->mirror.due = halfway;
	c->mirror.bound[from].shift = (uint8_t)shift;
	c->socket_class = SOCKET_SINGLE_USE; /* another connection must not inherit the limits */
	repair_limit_input(conn_fd(c, from), MAX(1u << shift, INPUT_MIN));
	repair_limit_output(conn_fd(c, !from), 1u << (shift - 1));
}

/* Tests whether enough data has passed since the last sample to judge the rate. The limit acts as
 * the window of a distant sender, and slows it down. Less data therefore suffices for such a
 * sender, if the receiver has acknowledged nearly all of it. */
static bool has_sample(const struct conn *c, unsigned from)
{
	const struct mirror_bound *b = &c->mirror.bound[from];
	uint32_t bytes = (uint32_t)c->side[from].bytes - b->bytes, limit = 1u << b->shift;

	return bytes >= GROWTH_BYTES * limit ||
	       (b->is_distant && bytes >= limit / 2 &&
		       stream_unacked(conn_fd(c, !from)) < limit / 8);
}

void mirror_bound(struct conn *c, unsigned from)
{
	struct mirror_bound *b = &c->mirror.bound[from];
	uint32_t bytes = (uint32_t)c->side[from].bytes;
	uint16_t age_ds;

	if (b->shift != 0 && !has_sample(c, from))
		return;
	age_ds = (uint16_t)(conn_age_ms(c) / 100);
	if (b->shift == 0) {
		struct transport t;

		b->is_distant =
			transport_read(conn_fd(c, from), &t) && t.round_trip_us >= DISTANT_US;
		set_limit(c, from, SHIFT_MIN);
	} else if (b->shift < SHIFT_MAX && (uint16_t)(age_ds - b->age_ds) <= GROWTH_DS) {
		set_limit(c, from, b->shift + 1u);
	}
	b->bytes = bytes;
	b->age_ds = age_ds;
}

size_t mirror_read_limit(const struct conn *c, unsigned from)
{
	return MIN((size_t)1 << (MAX(c->mirror.bound[from].shift, SHIFT_MIN) - 1), PIPE_BYTES);
}

void mirror_unbound(struct conn *c)
{
	for (unsigned from = 0; from < SIDES && c->mirror.is_bounded; from++) {
		if (c->mirror.bound[from].shift == 0)
			continue;
		repair_limit_input(conn_fd(c, from), 0);
		repair_limit_output(conn_fd(c, !from), 0);
	}
	c->mirror.is_bounded = false;
}
