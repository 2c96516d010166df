#include "control/monitoring/broken_hosts/error_run.h"

#include <criterion/criterion.h>
#include <stdio.h>

enum { MINUTE = 60, HOUR = 60 * MINUTE, DAY = 24 * HOUR, WEEK = 7 * DAY, DOWN_FOR = 2 * MINUTE };
enum { MONITOR = 1, VISITORS = 100, SCANNERS = 10000 }; /* the first client of each kind */

/* One backend on virtual time, driven as failing.c does. */
struct site {
	struct error_run run;
	unsigned now; /* in seconds */
	uint64_t served;
	bool is_down, is_reported;
};

static struct failure failure_of(unsigned client, bool is_root)
{
	struct failure f = {.host = "a.test",
		.cause = "answered",
		.status = 500,
		.is_named = true,
		.is_root = is_root,
		.count = 1};
	char ip[32];

	snprintf(ip, sizeof(ip), "198.18.%u.%u", client / 256 % 256, client % 256);
	cr_assert(addr_parse_ip(ip, &f.client));
	return f;
}

static void add(struct site *s, struct failure f)
{
	if (error_run_counts(&f))
		error_run_add(&s->run, &f, 500 + s->now * UINT64_C(1000));
}

static void request(struct site *s, unsigned client, bool is_root, bool fails)
{
	if (fails)
		add(s, failure_of(client, is_root));
	else
		s->served += s->run.period.start_ms != 0;
}

/* Ends the second, and returns whether the site counts as failing. */
static bool tick(struct site *s)
{
	struct error_tick t = {
		++s->now * UINT64_C(1000), DOWN_FOR * 1000, s->served, s->is_down, s->is_reported};

	s->served = 0;
	return s->run.period.start_ms != 0 && error_run_tick(&s->run, &t) && s->run.is_failing;
}

/* Lets clients ask at an interval for up to an hour. Returns the seconds until the state is `wanted`. */
static unsigned poll_until(
	struct site *s, unsigned clients, unsigned interval, bool is_root, bool fails, bool wanted)
{
	for (unsigned second = 0; second < HOUR; second++) {
		for (unsigned i = 0; second % interval == 0 && i < clients; i++)
			request(s, VISITORS + i, is_root, fails);
		if (tick(s) == wanted)
			return second;
	}
	return HOUR;
}

static unsigned delay_for(unsigned clients, unsigned interval, bool is_root)
{
	return poll_until(&(struct site){0}, clients, interval, is_root, true, true);
}

Test(error_run, needs_two_clients_or_the_front_page_for_down_for)
{
	cr_expect_eq(delay_for(2, 1, false), DOWN_FOR + 1);
	cr_expect_eq(delay_for(1, 1, true), DOWN_FOR);
	cr_expect_eq(delay_for(1, MINUTE, true), DOWN_FOR);
	cr_expect_eq(delay_for(1, 5 * MINUTE, true), 10 * MINUTE);
	cr_expect_eq(delay_for(2, MINUTE, false), 4 * MINUTE);
	cr_expect_eq(delay_for(1, 1, false), HOUR);
}

Test(error_run, needs_more_than_a_tenth)
{
	for (unsigned failed = 10; failed <= 11; failed++) {
		struct site s = {0};

		do
			for (unsigned i = 0; i < 100; i++)
				request(&s, VISITORS + i, true, i < failed);
		while (!tick(&s) && s.now < HOUR);
		cr_expect_eq(s.now, failed == 10 ? HOUR : DOWN_FOR + 1);
	}
}

Test(error_run, an_image_that_works_between_the_requests_of_a_monitor_is_no_recovery)
{
	struct site s = {0};

	while (s.now < HOUR) {
		if (s.now % 20 == 0)
			request(&s, MONITOR, true, s.now % MINUTE == 0);
		cr_assert_eq(tick(&s), s.now > DOWN_FOR, "second %u", s.now);
	}
}

Test(error_run, a_server_that_closes_on_a_monitor_fails)
{
	struct failure f = failure_of(MONITOR, true);
	struct site s = {0};

	strcpy(f.cause, "server_reset");
	do
		if (s.now % MINUTE == 0)
			add(&s, f);
	while (!tick(&s) && s.now < HOUR);
	cr_expect_eq(s.now, DOWN_FOR + 1);
}

Test(error_run, ends_with_a_recovery_or_when_nobody_asks)
{
	struct site failing = {0}, s;

	poll_until(&failing, 2, 1, true, true, true);
	s = failing;
	cr_expect_leq(poll_until(&s, 2, 1, true, false, false), MINUTE);
	s = failing;
	cr_expect_leq(poll_until(&s, 1, MINUTE, true, false, false), 2 * MINUTE);
	s = failing;
	cr_expect_geq(poll_until(&s, 0, 1, true, false, false), 10 * MINUTE - 1);
	cr_expect_lt(s.now, 15 * MINUTE);
}

Test(error_run, waits_while_the_backend_is_down_and_resumes_a_firing_alert_at_once)
{
	cr_expect_eq(poll_until(&(struct site){.is_down = true}, 2, 1, true, true, true), HOUR);
	cr_expect_leq(poll_until(&(struct site){.is_reported = true}, 2, 1, true, true, true), 3);
}

Test(error_run, ignores_maintenance_odd_methods_and_scans_of_the_bare_address)
{
	struct failure f = failure_of(SCANNERS, false);

	cr_assert(error_run_counts(&f));
	f.status = 501;
	cr_expect_not(error_run_counts(&f));
	f.status = 503;
	cr_expect(error_run_counts(&f));
	f.is_maintenance = true;
	cr_expect_not(error_run_counts(&f));
	f.is_maintenance = false;
	strcpy(f.cause, "maintenance");
	cr_expect_not(error_run_counts(&f));
	f = failure_of(SCANNERS, true);
	f.is_named = false;
	cr_expect(error_run_counts(&f));
	strcpy(f.host, "192.0.2.1");
	cr_expect_not(error_run_counts(&f));
	cr_assert(addr_parse_ip("10.0.0.7", &f.client));
	cr_expect(error_run_counts(&f));
}

/* --- a week --- */

static uint64_t seed;

static unsigned below(unsigned n)
{
	seed = seed * 6364136223846793005u + 1442695040888963407u;
	return (unsigned)(seed >> 33) % n;
}

struct profile {
	const char *name;
	unsigned visit_every, files; /* a visit is a page and its files; 0: no visitors */
	bool has_monitor;	     /* it asks for "/" once a minute */
	bool closes;		     /* on scanners, even for "/", and does not respond with 500 */
};

struct scan {
	unsigned until, first, n_clients, rate;
};

static void probe(struct site *s, const struct profile *p, unsigned client, bool is_broken)
{
	bool is_root = below(10) == 0;
	struct failure f = failure_of(client, is_root);

	if (!p->closes)
		return request(s, client, is_root, is_broken || (!is_root && below(4) > 0));
	f.status = 502;
	strcpy(f.cause, "server_reset");
	add(s, f);
}

static void go_on(struct site *s, const struct profile *p, const struct scan *scan, bool is_broken)
{
	for (unsigned i = 0; s->now < scan->until && i < scan->rate; i++)
		probe(s, p, scan->first + below(scan->n_clients), is_broken);
}

struct week {
	struct scan lone, wide;
	unsigned deploy_until, n_scans;
};

static bool live_a_second(struct site *s, const struct profile *p, struct week *w, bool is_broken)
{
	/* A deploy fails every request for up to 45 s, twice a day. */
	if (s->now % (12 * HOUR) == HOUR)
		w->deploy_until = s->now + 5 + below(40);
	is_broken |= s->now < w->deploy_until;
	if (p->has_monitor && s->now % MINUTE == 17)
		request(s, MONITOR, true, is_broken);
	if (p->visit_every && below(p->visit_every) == 0) {
		unsigned client = VISITORS + below(500);

		request(s, client, below(3) == 0, is_broken || below(200) == 0);
		for (unsigned i = 0; i < p->files && !is_broken; i++)
			request(s, client, false, false);
	}
	/* One address works through a list for up to 10 minutes, or up to 30 share one for a minute. */
	if (below(3 * HOUR) == 0 && ++w->n_scans)
		w->lone = (struct scan){
			s->now + 5 + below(10 * MINUTE), SCANNERS + below(9000), 1, 1 + below(10)};
	if (below(6 * HOUR) == 0 && ++w->n_scans)
		w->wide = (struct scan){s->now + 5 + below(55), SCANNERS + below(9000),
			2 + below(29), 1 + below(30)};
	go_on(s, p, &w->lone, is_broken);
	go_on(s, p, &w->wide, is_broken);
	/* Single probes from anywhere, and one client that tries the same odd path every 5 minutes. */
	if (below(15 * MINUTE) == 0)
		probe(s, p, SCANNERS + below(9000), is_broken);
	if (s->now % (5 * MINUTE) == 0)
		request(s, SCANNERS - 1, false, true);
	return tick(s);
}

Test(error_run, a_week_with_scanners_raises_no_alert_but_an_outage_does)
{
	static const struct profile profiles[] = {
		{"unused", 0, 0, false, false},
		{"only monitored", 0, 0, true, false},
		{"quiet", 10 * MINUTE, 8, true, false},
		{"quiet, closes on scanners", 10 * MINUTE, 8, true, true},
		{"an API", 5, 0, false, false},
		{"busy", 1, 10, false, false},
	};

	for (size_t i = 0; i < sizeof(profiles) / sizeof(profiles[0]); i++) {
		const struct profile *p = &profiles[i];
		struct site s = {0};
		struct week w = {0};
		bool has_fired = false;

		seed = 121 + i;
		while (s.now < WEEK)
			if (live_a_second(&s, p, &w, false))
				cr_assert_fail("%s: an alert at second %u", p->name, s.now);
		cr_assert_geq(w.n_scans, 50);
		if (!p->has_monitor && !p->visit_every)
			continue;
		while (s.now < WEEK + 200)
			has_fired = live_a_second(&s, p, &w, true);
		cr_assert(has_fired, "%s: no alert after an outage of 200 s", p->name);
		while (live_a_second(&s, p, &w, false))
			cr_assert_lt(s.now, WEEK + 200 + 5 * MINUTE, "%s: no recovery", p->name);
	}
}
