#include "control/lifecycle/handoff_state.h"

#include "../lab.h"
#include "control/backends/servers/servers.h"
#include "control/core/workers/workers.h"
#include "control/monitoring/stats/sampler.h"

#include <criterion/criterion.h>
#include <stdlib.h>

static struct lab lab;

static void begin(void)
{
	lab_open(&lab);
}

static void end(void)
{
	lab_close(&lab);
}

TestSuite(handoff, .init = begin, .fini = end);

/* Passes the old process's first or final state to the new one. */
static void receive(const char *state, bool is_final)
{
	lab.control.saved = json_loads(state, 0, NULL);
	cr_assert(lab.control.saved);
	if (is_final)
		handoff_subsystem.join(&lab.control);
	else
		handoff_subsystem.open(&lab.control);
	json_decref(lab.control.saved);
	lab.control.saved = NULL;
}

/* Hands the state over to a new process, whose configuration has one string replaced. */
static void upgrade(const char *text, const char *by)
{
	json_t *state = json_object();
	char *saved;

	subsystems_save(&lab.control, state);
	saved = json_dumps(state, JSON_COMPACT);
	json_decref(state);
	lab_reconfigure(&lab, text, by);
	receive(saved, false);
	free(saved);
}

static const char checked[] = "health = { type = \"http\"; path = \"/health\"; }";

static struct server *take_down(const char *name)
{
	struct server *s = lab_server(&lab, "aegis", name);

	while (server_is_up(s))
		lab_check(&lab, s, CHECK_L4REFUSED);
	return s;
}

Test(handoff, health_state_survives_changed_check_settings)
{
	lab_check(&lab, lab_server(&lab, "aegis", "a"), CHECK_L7OK);
	take_down("b");
	upgrade("path = \"/health\"", "path = \"/health\"; rise = 9; fall = 7");
	cr_expect(server_is_up(lab_server(&lab, "aegis", "a")));
	cr_expect_not(server_is_up(lab_server(&lab, "aegis", "b")));
	upgrade(checked, checked);
	cr_expect(server_is_up(lab_server(&lab, "aegis", "a")));
	cr_expect_not(server_is_up(lab_server(&lab, "aegis", "b")));
}

Test(handoff, server_is_up_once_its_checks_are_removed)
{
	struct server *s = take_down("a");

	upgrade(checked, "health = { type = \"none\"; }");
	s = lab_server(&lab, "aegis", "a");
	cr_expect(server_is_up(s));
	cr_expect_eq(s->down_since.us, 0);
}

Test(handoff, unchecked_server_keeps_its_forced_health)
{
	servers_force_health(lab.control.servers, lab_server(&lab, "plain", "only"), false, "");
	upgrade(checked, checked);
	cr_expect_not(server_is_up(lab_server(&lab, "plain", "only")));
}

Test(handoff, backend_downtime_is_preserved)
{
	struct backend *b = servers_find_backend(lab.control.servers, "aegis");
	struct backend before;

	take_down("a");
	take_down("b");
	take_down("spare");
	b->down_total_us = 77;
	before = *b;
	cr_assert_eq(before.times_down, 1);
	upgrade(checked, checked);
	b = servers_find_backend(lab.control.servers, "aegis");
	cr_expect_eq(b->times_down, 1);
	cr_expect_eq(b->down_total_us, 77);
	cr_expect_eq(b->down_since.us, before.down_since.us);
	cr_expect_eq(b->last_change.us, before.last_change.us);
}

Test(handoff, slow_start_continues)
{
	lab_server(&lab, "aegis", "a")->up_since.us = 5;
	upgrade(checked, checked);
	cr_expect_eq(lab_server(&lab, "aegis", "a")->up_since.us, 5);
}

Test(handoff, cleared_counters_stay_cleared_and_totals_are_kept)
{
	const struct subsystems *c = &lab.control;
	const struct server *s = lab_server(&lab, "aegis", "b");

	counter_add(&lab.counters[0]->listeners[0].accepted, 5);
	counter_add(&lab.counters[0]->backends[0].retries, 5);
	counter_add(&lab.counters[0]->servers[s->id].bytes_in, 5);
	free(lab_ask(&lab, "clear counters all\n"));
	counter_add(&lab.counters[1]->listeners[0].accepted, 2);
	counter_add(&lab.counters[1]->backends[0].retries, 2);
	counter_add(&lab.counters[1]->servers[s->id].bytes_in, 2);
	upgrade(checked, checked);
	s = lab_server(&lab, "aegis", "b");
	cr_expect_eq(
		workers_sum_listener(c->workers, 0, offsetof(struct counters_listener, accepted)),
		7);
	cr_expect_eq(
		workers_sum_backend(c->workers, 0, offsetof(struct counters_backend, retries)), 7);
	cr_expect_eq(
		workers_sum_server(c->workers, s->id, offsetof(struct counters_server, bytes_in)),
		7);
	cr_expect_eq(
		sampler_count_listener(c->sampler, 0, offsetof(struct counters_listener, accepted)),
		2);
	cr_expect_eq(
		sampler_count_backend(c->sampler, 0, offsetof(struct counters_backend, retries)),
		2);
	cr_expect_eq(
		sampler_count_server(c->sampler, s->id, offsetof(struct counters_server, bytes_in)),
		2);
}

Test(handoff, later_counts_replace_earlier_ones)
{
	const struct subsystems *c = &lab.control;

	receive("{\"ended\": {\"no_route\": 5}}", false);
	counter_add(&lab.counters[1]->ended[END_NO_ROUTE], 1);
	receive("{\"ended\": {\"no_route\": 7}}", true);
	cr_expect_eq(workers_sum(c->workers, offsetof(struct counters, ended[END_NO_ROUTE])), 8);
}

Test(handoff, last_session_time_is_not_summed)
{
	uint32_t id = lab_server(&lab, "aegis", "a")->id;

	counter_add(&lab.counters[0]->servers[id].last_session_s, 70);
	counter_add(&lab.counters[1]->servers[id].last_session_s, 90);
	upgrade(checked, checked);
	cr_expect_eq(
		workers_last_session_s(lab.control.workers, lab_server(&lab, "aegis", "a")->id),
		90);
}

Test(handoff, new_backend_keeps_the_time_of_its_start)
{
	receive("{\"downtimes\": {}}", false);
	cr_expect_neq(servers_find_backend(lab.control.servers, "aegis")->last_change.us, 0);
}
