#include "data/io/loop.h"
#include "top/table.h"

#include <errno.h>
#include <limits.h>
#include <sodium.h>
#include <string.h>
#include <sys/resource.h>

enum {
	TICK_MS = 20,
	/* Reserved descriptors: half for connections to servers, half for the control thread. */
	FD_RESERVE_MAX = 256,
};

void loop_want_tick(struct loop *loop)
{
	if (!timer_is_set(&loop->tick))
		loop_set_timer(loop, &loop->tick, mono_add_ms(loop_now(loop), TICK_MS));
}

static void take_config(struct loop *loop, const struct config *config)
{
	loop->config = config;
	loop->logs_access = loop->is_traced || strcmp(config->log.access, "off") != 0;
}

void loop_trace(struct loop *loop, bool on)
{
	loop->is_traced = on;
	take_config(loop, loop->config);
}

void loop_send_event(struct loop *loop, struct worker_event *r)
{
	if (r)
		mailbox_send(loop->control, &r->mail);
}

bool loop_take_slot(struct loop *loop)
{
	if (load_enter(loop->load, loop->config->limits.connections))
		return true;
	loop_note_contention(loop, CONTENTION_NODE);
	return false;
}

bool errno_is_shortage(int error)
{
	return error == EMFILE || error == ENFILE || error == ENOBUFS || error == ENOMEM ||
	       error == ECOMM;
}

bool loop_refresh_snapshot(struct loop *loop)
{
	const struct snapshot *latest = qsbr_read(loop->snapshots);

	if (latest->generation != loop_newest(loop))
		return false;
	loop->snapshot = latest;
	return true;
}

void loop_adopt_generation(struct loop *loop)
{
	loop->snapshot = qsbr_read(loop->snapshots);
	pins_load(&loop->pins, loop->snapshot->generation);
	take_config(loop, loop->snapshot->config);
	samples_renew(loop); /* so that the effect of a reload shows at once */
}

/* Sets the descriptor numbers at which the reserve begins. The kernel allocates the lowest free
 * number, so a number near the limit means that nearly all are in use. */
static void reserve_descriptors(struct loop *loop)
{
	struct rlimit limit;
	rlim_t reserve;

	loop->fd_ceiling = loop->fd_end = UINT_MAX;
	if (getrlimit(RLIMIT_NOFILE, &limit) < 0 || limit.rlim_cur == RLIM_INFINITY)
		return;
	reserve = limit.rlim_cur / 8;
	if (reserve > FD_RESERVE_MAX)
		reserve = FD_RESERVE_MAX;
	loop->fd_ceiling = (unsigned)(limit.rlim_cur - reserve);
	loop->fd_end = (unsigned)(limit.rlim_cur - reserve / 2);
}

bool loop_init(struct loop *loop)
{
	const struct snapshot *first = qsbr_read(loop->snapshots);
	uint64_t seed;

	loop->snapshot = first;
	pins_begin(&loop->pins, first->generation);
	take_config(loop, first->config);
	randombytes_buf(&seed, sizeof(seed));
	prng_init(&loop->prng, seed);
	reserve_descriptors(loop);
	limit_usage_init(loop);
	offenses_init(loop);
	failure_report_init(loop);
	samples_init(loop);
	loop->top = top_table_new(prng_next(&loop->prng));
	loop->poller = poller_new();
	return loop->top && loop->poller && timers_init(&loop->timers, loop_now(loop));
}

void loop_release(struct loop *loop)
{
	failure_report_release(loop);
	samples_release(loop);
	top_table_free(loop->top);
	tls_cache_release(&loop->tls);
	buffers_release(&loop->buffers);
	poller_free(loop->poller);
	timers_release(&loop->timers);
	pins_release(&loop->pins);
}
