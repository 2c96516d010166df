#include "control/core/notifier.h"

#include "../../keeper/fixture.h"
#include "base/mono.h"

#include <criterion/criterion.h>
#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static char dir[] = "/tmp/aegislb-notifier-test.XXXXXX";
static char program[64], told[64];
static struct event_base *base;
static struct notifier *notifier;

/* Writes a program that records its environment and then runs `rest`. */
static void write_program(const char *rest)
{
	FILE *f = fopen(program, "w");

	cr_assert(f);
	fprintf(f,
		"#!/bin/sh\nenv | grep -E '^AEGISLB_(CAUSE|CLUSTER|EVENT|MEMBER|NODE|STATE)=' | "
		"sort >> %s\n"
		"echo . >> %s\n%s\n",
		told, told, rest);
	fclose(f);
	cr_assert_eq(chmod(program, 0755), 0);
}

static void begin(void)
{
	cr_assert(mkdtemp(dir));
	snprintf(program, sizeof(program), "%s/program", dir);
	snprintf(told, sizeof(told), "%s/told", dir);
	write_program("");
	fixture_keeper_start(NEED_NOTIFY_PROGRAM, program);
	base = event_base_new();
	notifier = notifier_new(base, program, "lb-01", "aegis");
	cr_assert(notifier);
}

static void end(void)
{
	char command[64];

	notifier_free(notifier);
	event_base_free(base);
	fixture_keeper_stop();
	snprintf(command, sizeof(command), "rm -rf %s", dir);
	cr_assert_eq(system(command), 0);
}

TestSuite(notifier, .init = begin, .fini = end);

/* Returns all that the program has recorded. The caller frees it. */
static char *all_told(void)
{
	char *text = calloc(1, 65536);
	FILE *f = fopen(told, "r");

	if (f) {
		cr_assert_lt(fread(text, 1, 65535, f), 65535);
		fclose(f);
	}
	return text;
}

static unsigned runs(void)
{
	char *text = all_told();
	unsigned n = 0;

	for (const char *p = text; (p = strstr(p, ".\n")); p++)
		n += p == text || p[-1] == '\n';
	free(text);
	return n;
}

static void run_until(unsigned n)
{
	struct mono limit = mono_add_ms(mono_now(), 10000);
	struct timeval short_wait = {0, 10000};

	while (runs() < n) {
		cr_assert(!mono_reached(mono_now(), limit), "%u runs in ten seconds", runs());
		event_base_loopexit(base, &short_wait);
		event_base_dispatch(base);
	}
}

static void add(const char *state)
{
	notifier_add(notifier, "member",
		(struct notifier_var[]){
			{"MEMBER", "lb-02"}, {"STATE", state}, {"CAUSE", NULL}, {0}});
}

Test(notifier, event_is_passed_in_the_environment)
{
	char *text;

	notifier_add(notifier, "server",
		(struct notifier_var[]){
			{"MEMBER", NULL}, {"STATE", "DOWN"}, {"CAUSE", "a; exit\n$(x)"}, {0}});
	run_until(1);
	text = all_told();
	cr_expect(
		strstr(text, "AEGISLB_CAUSE=a; exit\nAEGISLB_CLUSTER=aegis\nAEGISLB_EVENT=server\n"
			     "AEGISLB_NODE=lb-01\nAEGISLB_STATE=DOWN\n"),
		"%s", text);
	cr_expect_not(strstr(text, "MEMBER"), "what is not known is left out: %s", text);
	free(text);
}

Test(notifier, events_are_delivered_in_order)
{
	char *text;
	const char *dead, *alive, *left;

	add("dead");
	add("alive");
	add("left");
	run_until(3);
	text = all_told();
	dead = strstr(text, "STATE=dead");
	alive = strstr(text, "STATE=alive");
	left = strstr(text, "STATE=left");
	cr_expect(dead && alive && left && dead < alive && alive < left, "%s", text);
	free(text);
}

/* A reload changes the program in this way. */
Test(notifier, program_can_be_removed_and_set_again)
{
	add("dead");
	notifier_set_program(notifier, NULL);
	add("suspect");
	run_until(1);
	notifier_set_program(notifier, program);
	add("alive");
	run_until(2);
	cr_expect_eq(runs(), 2);
}

Test(notifier, failing_or_missing_program_does_not_block_later_events)
{
	write_program("exit 3");
	add("dead");
	run_until(1);
	cr_assert_eq(unlink(program), 0);
	add("alive");
	write_program("");
	add("left");
	run_until(2);
}

Test(notifier, full_queue_drops_events_without_blocking)
{
	struct mono before = mono_now();

	write_program("sleep 60");
	for (int i = 0; i < NOTIFIER_QUEUE_MAX + 10; i++)
		add("dead");
	cr_expect_lt(mono_diff_us(before, mono_now()), 1000000);
	cr_expect_eq(notifier_dropped(notifier), 9); /* one event is running */
}

static void add_vip(const char *vip, const char *state)
{
	notifier_add(notifier, "vip",
		(struct notifier_var[]){{"VIP", vip}, {"STATE", state}, {"CAUSE", vip}, {0}});
}

#define TOLD_OF_VIP(vip, state)                                                                    \
	"AEGISLB_CAUSE=" vip "\nAEGISLB_CLUSTER=aegis\nAEGISLB_EVENT=vip\nAEGISLB_NODE=lb-01\n"    \
	"AEGISLB_STATE=" state "\n.\n"

/* A cloud provider's floating IP follows these events, so they must not wait. */
Test(notifier, vip_events_go_ahead_of_queued_events)
{
	char *text;

	write_program("sleep 0.1");
	for (int i = 0; i < NOTIFIER_QUEUE_MAX + 10; i++)
		add("dead");
	add_vip("10.0.0.1", "taken");
	add_vip("10.0.0.2", "taken");
	run_until(3);
	text = all_told();
	cr_expect(strstr(text, "STATE=dead\n.\n" TOLD_OF_VIP("10.0.0.1", "taken")
				       TOLD_OF_VIP("10.0.0.2", "taken")),
		"%s", text);
	free(text);
}

Test(notifier, superseded_vip_events_are_dropped)
{
	char *text;

	write_program("sleep 0.1");
	add("dead");
	add_vip("10.0.0.1", "taken");
	add_vip("10.0.0.2", "taken");
	add_vip("10.0.0.1", "dropped");
	add_vip("10.0.0.1", "moved");
	run_until(4);
	text = all_told();
	cr_expect(strstr(text, "STATE=dead\n.\n" TOLD_OF_VIP("10.0.0.2", "taken") TOLD_OF_VIP(
				       "10.0.0.1", "dropped") TOLD_OF_VIP("10.0.0.1", "moved")),
		"%s", text);
	free(text);
}

Test(notifier, finish_delivers_the_queued_events)
{
	write_program("sleep 0.1");
	add("dead");
	add("alive");
	add("left");
	notifier_finish(notifier, 10000);
	cr_expect_eq(runs(), 3);
}

Test(notifier, finish_times_out)
{
	struct mono before;

	write_program("sleep 60");
	add("dead");
	add("alive");
	run_until(1);
	before = mono_now();
	notifier_finish(notifier, 300);
	cr_expect_lt(mono_diff_us(before, mono_now()), 5000000);
	cr_expect_eq(runs(), 1);
}

Test(notifier, null_notifier_ignores_events)
{
	notifier_add(NULL, "member", (struct notifier_var[]){{0}});
	cr_expect_eq(notifier_dropped(NULL), 0);
}
