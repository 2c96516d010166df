#include "health/reach.h"

uint64_t reach_delay_ms(uint64_t interval_ms, uint64_t timeout_ms)
{
	uint64_t ms = interval_ms + timeout_ms;

	return ms > REACH_DELAY_MIN_MS ? ms : REACH_DELAY_MIN_MS;
}

static bool is_lost(
	const struct reach *r, struct mono now, const struct reach_input *input, uint64_t delay_ms)
{
	if (!input->down || !input->others_up)
		return false;
	if (r->lost)
		return true;
	return input->others_up_at.us > r->down_since.us &&
	       mono_reached(now, mono_add_ms(r->down_since, delay_ms));
}

bool reach_update(
	struct reach *r, struct mono now, const struct reach_input *input, uint64_t delay_ms)
{
	bool before = r->lost;

	if (!input->down)
		r->down_since.us = 0;
	else if (r->down_since.us == 0)
		r->down_since = now;
	r->lost = is_lost(r, now, input, delay_ms);
	return r->lost != before;
}

struct mono reach_due(const struct reach *r, struct mono now, uint64_t delay_ms)
{
	struct mono due = mono_add_ms(r->down_since, delay_ms);

	return r->down_since.us == 0 || r->lost || mono_reached(now, due) ? MONO_NEVER : due;
}
