#include "control/monitoring/broken_hosts/error_run.h"

#include "base/hostname.h"
#include "control/monitoring/broken_hosts/table.h"
#include "control/monitoring/failures/advice.h"

#include <sys/param.h>

enum {
	PERIOD_MAX_MS = 30000,
	PERIODS_MIN = 5, /* so that a burst and a few lone probes do not add up */
	ROOT_PERIODS_MIN = 3,
	/* How long a period with too few requests waits for more. */
	WAIT_MS = 70000,	  /* for a monitor that asks once a minute */
	ROOT_WAIT_MS = 330000,	  /* for one that asks for "/" every 5 minutes */
	FAILING_WAIT_MS = 600000, /* before the node stops claiming that an idle site fails */
};

/* Scanners reach a route for all hosts by its bare address, and get 501 or 505 for unusual requests. */
bool error_run_counts(const struct failure *f)
{
	if (f->status < 500 || failure_blame(f) == BLAME_CLIENT || f->is_maintenance ||
		failure_reason(f) == END_MAINTENANCE)
		return false;
	if ((f->status == 501 || f->status == 505) && !f->is_root)
		return false;
	return f->is_named || addr_is_private(&f->client) ||
	       (f->host[0] && !hostname_is_address(span_str(f->host)));
}

static void pair_up(struct error_period *p, const struct failure *f)
{
	uint64_t unpaired = p->failed - p->paired;

	if (!exchange_is_same_client(&p->client, &f->client))
		p->paired += 2 * MIN(unpaired, f->count);
	if (f->count > unpaired)
		p->client = f->client;
}

void error_run_add(struct error_run *run, const struct failure *f, uint64_t now_ms)
{
	struct error_period *p = &run->period;
	bool is_dropped = failure_reason(f) == END_SERVER_RESET, is_monitor;

	if (p->start_ms == 0) {
		p->start_ms = now_ms;
		run->monitor = f->client;
		run->has_monitor = true;
	}
	pair_up(p, f);
	is_monitor = run->has_monitor && exchange_is_same_client(&run->monitor, &f->client);
	run->has_monitor &= !is_monitor || f->is_root;
	/* A healthy server may close on every scanner, as nginx's `return 444` does. */
	p->on_root += f->is_root && (!is_dropped || is_monitor) ? f->count : 0;
	p->failed += f->count;
	p->dropped += is_dropped ? f->count : 0;
	run->tick_failed += f->count;
}

static bool exceeds(uint64_t failed, uint64_t all)
{
	return failed * 100 > all * ERRORS_PERCENT;
}

static bool is_above(const struct error_period *p)
{
	return exceeds(
		p->failed - (p->failed <= p->served ? p->dropped : 0), p->failed + p->served);
}

/* While one scanner fails thousands of times, a stray error of somebody else must not confirm it. */
static bool is_significant(const struct error_period *p, uint64_t failed)
{
	return exceeds(failed, p->failed + p->served) ||
	       (failed > 0 && p->served == 0 && p->dropped == 0);
}

static bool has_root(const struct error_period *p)
{
	return is_significant(p, p->on_root);
}

static bool is_bad(const struct error_period *p)
{
	return is_above(p) && (has_root(p) || is_significant(p, p->paired));
}

static bool has_kept_failing(const struct error_run *run, const struct error_tick *t)
{
	const struct error_period *p = &run->period;
	bool counts = is_bad(p);

	if (counts && t->is_reported && p->failed >= ERRORS_MIN)
		return true;
	/* A monitor's request may come slightly early. */
	return (run->n_periods + counts >= PERIODS_MIN ||
		       run->n_root_periods + (counts && has_root(p)) >= ROOT_PERIODS_MIN) &&
	       run->last_ms - run->first_ms >= t->down_for_ms - t->down_for_ms / 20 &&
	       t->now_ms - run->first_ms >= t->down_for_ms &&
	       t->now_ms - run->last_ms <= MAX(t->down_for_ms / 20, 1000);
}

static void start_period(struct error_run *run, uint64_t now_ms, bool was_good)
{
	run->served += run->period.served;
	run->failed += run->period.failed;
	run->was_good = was_good;
	run->period = (struct error_period){.start_ms = now_ms};
}

/* Ends the period if it allows a verdict. Returns whether the run goes on. */
static bool judge_period(struct error_run *run, const struct error_tick *t)
{
	const struct error_period *p = &run->period;
	uint64_t age_ms = t->now_ms - p->start_ms;

	if (age_ms < MIN(t->down_for_ms / (PERIODS_MIN - 1), PERIOD_MAX_MS))
		return true;
	if (is_bad(p)) {
		run->n_periods++;
		run->n_root_periods += has_root(p);
		start_period(run, t->now_ms, false);
		return true;
	}
	/* A few images that work must not hide the monitor's next failure. */
	if (p->served > 0 &&
		(!exceeds(p->failed + 1, p->failed + p->served) || age_ms >= WAIT_MS)) {
		/* One good period may be chance, if the share is near the threshold. */
		if (!run->is_failing || run->was_good || p->failed == 0)
			return false;
		start_period(run, t->now_ms, true);
		return true;
	}
	if (run->is_failing)
		return age_ms < FAILING_WAIT_MS;
	return age_ms < (run->n_root_periods > 0 && p->failed == 0 ? ROOT_WAIT_MS : WAIT_MS);
}

bool error_run_tick(struct error_run *run, const struct error_tick *t)
{
	struct error_period *p = &run->period;

	p->served += t->served;
	if (!is_above(p)) {
		p->first_ms = 0;
	} else if (exceeds(run->tick_failed, run->tick_failed + t->served) || p->first_ms == 0) {
		p->first_ms = p->first_ms ? p->first_ms : t->now_ms;
		p->last_ms = t->now_ms;
	}
	run->tick_failed = 0;
	if (is_bad(p)) {
		run->first_ms = run->n_periods > 0 ? run->first_ms : p->first_ms;
		run->last_ms = p->last_ms;
	}
	run->is_failing |= !t->is_down && has_kept_failing(run, t);
	if (judge_period(run, t))
		return true;
	*run = (struct error_run){0};
	return false;
}
