#include "runtime/access_alarm.h"

#include "base/bug.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/timerfd.h>
#include <unistd.h>

/*
 * A worker publishes its record and then reads `awaits_record`. The control thread sets that flag and
 * then reads the rings. With a full fence between the two steps on both sides, either the worker sees
 * the flag and starts the timer, or the control thread sees the record.
 */
static void fence(void)
{
#ifndef __SANITIZE_THREAD__
	atomic_thread_fence(memory_order_seq_cst);
#else /* gcc rejects fences under TSan */
	static _Atomic int shared;

	shared++;
#endif
}

int access_alarm_open(struct access_alarm *a)
{
	a->fd = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
	if (a->fd < 0)
		return errno;
	a->awaits_record = true;
	return 0;
}

void access_alarm_close(struct access_alarm *a)
{
	a->awaits_record = false;
	close(a->fd);
}

void access_alarm_note_record(struct access_alarm *a)
{
	static const struct itimerspec delay = {.it_value.tv_nsec = ACCESS_ALARM_MS * 1000000L};
	int failed;

	fence();
	if (!atomic_load_explicit(&a->awaits_record, memory_order_relaxed) ||
		!atomic_exchange(&a->awaits_record, false))
		return;
	failed = timerfd_settime(a->fd, 0, &delay, NULL);
	BUG_ON(failed);
}

void access_alarm_reset(struct access_alarm *a)
{
	uint64_t expirations;

	(void)!read(a->fd, &expirations, sizeof(expirations));
	a->awaits_record = true;
	fence();
}
