#include "control/security/acme/schedule.h"

#include <stdio.h>
#include <string.h>

enum { MINUTE = 60, HOUR = 60 * MINUTE, HOLD_MAX = 7 * 24 * HOUR, JITTER = 30 };

struct backoff {
	int64_t first, factor, max;
};

/* Let's Encrypt allows five failed validations an hour, and five equal certificates a week.
 * Failures that come before validation count against neither. */
static const struct backoff after_fault = {2, 2, 30 * MINUTE};
static const struct backoff after_refusal = {MINUTE, 4, 4 * HOUR};
static const struct backoff after_crash = {5, 4, 4 * HOUR};

static int64_t min(int64_t a, int64_t b)
{
	return a < b ? a : b;
}

static int64_t max(int64_t a, int64_t b)
{
	return a > b ? a : b;
}

static int64_t delay(const struct backoff *b, uint32_t attempts)
{
	int64_t seconds = b->first;

	for (uint32_t i = 1; i < attempts && seconds < b->max; i++)
		seconds *= b->factor;
	return min(seconds, b->max);
}

/* The stamp grows even if another node's clock is ahead. */
static int64_t touch(struct schedule *s, int64_t now_ms)
{
	s->updated_ms = max(now_ms, s->updated_ms + 1);
	return now_ms / 1000;
}

/* The lower bound stops a loop if a new certificate is due at once, because of a wrong clock or a
 * wrong window. */
static int64_t renewal_time(const struct schedule *s, struct schedule_validity v)
{
	int64_t life = v.not_after - v.not_before;
	int64_t at =
		s->renew_at ? min(s->renew_at, v.not_after - life / 10) : v.not_after - life / 3;

	return max(at, v.obtained + min(HOUR, life / 10 + 1));
}

int64_t schedule_next_order(const struct schedule *s, struct schedule_validity v)
{
	int64_t wanted = s->is_forced || !v.not_after ? 0 : renewal_time(s, v);

	return max(wanted, max(s->retry_at, s->hold_until));
}

/* Returns the attempts that may have counted against the CA's limits. */
static uint32_t costly_attempts(const struct schedule *s)
{
	return s->attempts > s->faults ? s->attempts - s->faults : 0;
}

static void set_error(struct schedule *s, int64_t now, const char *message)
{
	if (!s->failing_since)
		s->failing_since = now;
	snprintf(s->error, sizeof(s->error), "%s", message);
}

void schedule_start(struct schedule *s, int64_t now_ms)
{
	int64_t now = touch(s, now_ms);

	if (s->is_running)
		set_error(s, now, SCHEDULE_INTERRUPTED);
	s->attempts++;
	s->is_running = true;
	s->retry_at = now + delay(&after_crash, costly_attempts(s));
}

void schedule_fail(struct schedule *s, int64_t now_ms, const char *kind, const char *message,
	int64_t retry_after, uint32_t random)
{
	bool is_refusal = strcmp(kind, "validation") == 0 || strcmp(kind, "ca") == 0 ||
			  (strcmp(kind, "rate_limited") == 0 && retry_after <= 0);
	int64_t now = touch(s, now_ms);

	s->is_running = false;
	if (is_refusal)
		s->retry_at = now + delay(&after_refusal, costly_attempts(s)) + random % JITTER;
	else
		s->retry_at = now + delay(&after_fault, ++s->faults);
	set_error(s, now, message);
	if (retry_after > 0)
		schedule_hold(s, now_ms, retry_after);
}

void schedule_hold(struct schedule *s, int64_t now_ms, int64_t seconds)
{
	s->hold_until = max(s->hold_until, touch(s, now_ms) + 1 + min(seconds, HOLD_MAX));
}

void schedule_force(struct schedule *s, int64_t now_ms)
{
	touch(s, now_ms);
	s->is_forced = true;
	s->retry_at = 0;
}

bool schedule_is_from_future(const struct schedule *s, int64_t now_ms)
{
	return s->updated_ms / 1000 > now_ms / 1000 + 24 * HOUR;
}

/* Copies the result of the attempt that `s` takes to be running, if `older` has it. A `renew` since
 * then still skips the backoff. */
static bool take_result(struct schedule *s, const struct schedule *older)
{
	if (!s->is_running || older->is_running || s->attempts != older->attempts)
		return false;
	s->is_running = false;
	s->faults = older->faults;
	s->failing_since = older->failing_since;
	s->retry_at = s->retry_at ? older->retry_at : 0;
	memcpy(s->error, older->error, sizeof(s->error));
	return true;
}

/* Two nodes may change a schedule at once, as when one gets `renew` while the other asks for the
 * renewal window. The later change wins, but must not undo a request, a Retry-After or a result. */
bool schedule_merge(struct schedule *s, const struct schedule *other, int64_t now_ms)
{
	const bool is_forced = s->is_forced || other->is_forced;
	const bool has_times = !schedule_is_from_future(other, now_ms);
	const int64_t hold_until = max(s->hold_until, has_times ? other->hold_until : 0);
	const bool is_newer = has_times && other->updated_ms > s->updated_ms;
	const struct schedule own = *s;
	bool took_result;

	if (is_newer)
		*s = *other;
	took_result = has_times && take_result(s, is_newer ? &own : other);
	if (!took_result && s->is_forced == is_forced && s->hold_until == hold_until)
		return is_newer;
	touch(s, now_ms);
	s->is_forced = is_forced;
	s->hold_until = hold_until;
	return true;
}

void schedule_set_window(
	struct schedule *s, int64_t now_ms, int64_t start, int64_t end, uint32_t random)
{
	if (start <= 0 || end <= start || (s->renew_at >= start && s->renew_at <= end))
		return;
	touch(s, now_ms);
	s->renew_at = start + random % (end - start);
}

void schedule_ask_after(struct schedule *s, int64_t now_ms, int64_t seconds)
{
	s->ask_at = touch(s, now_ms) + max(MINUTE, min(seconds, 24 * HOUR));
}

bool schedule_needs_attention(const struct schedule *s, struct schedule_validity v, int64_t now)
{
	int64_t patience = v.not_after ? min(HOUR, (v.not_after - s->failing_since) / 10) : MINUTE;

	return s->failing_since && now - s->failing_since >= patience;
}
