#include "data/http/wire/http2_growth.h"

#include <criterion/criterion.h>

enum { MIB = 1 << 20, WINDOW = 32768, BUDGET = 16 * MIB };

static const struct http2_growth_rules rules = {
	.stream_window = WINDOW, .connection_window = MIB, .factor = 4};
static struct config config = {.workers = 1};
static struct loop loop;
static nghttp2_session *session;

struct transfer {
	struct http2_growth connection;
	struct http2_stream_growth stream;
};

static void setup(void)
{
	nghttp2_session_callbacks *callbacks;

	loop = (struct loop){.config = &config, .now = {1000000}, .now_is_known = true};
	loop.memory.limit = 4 * (uint64_t)BUDGET;
	cr_assert_eq(nghttp2_session_callbacks_new(&callbacks), 0);
	cr_assert_eq(nghttp2_session_client_new(&session, callbacks, NULL), 0);
	nghttp2_session_callbacks_del(callbacks);
}

static void teardown(void)
{
	nghttp2_session_del(session);
}

TestSuite(http2_growth, .init = setup, .fini = teardown);

static void drain(struct transfer *t)
{
	http2_growth_drained(&t->connection, &t->stream, &rules, &loop, session, 1);
}

/* Fills the window ten times, faster than the path's round trip. */
static void run(struct transfer *t)
{
	t->connection.round_trip_us = 50000;
	for (int i = 0; i < 10; i++) {
		http2_growth_receive(&t->stream, &loop, WINDOW + t->stream.grown);
		drain(t);
	}
}

static void release(struct transfer *t)
{
	http2_growth_release(&t->stream, &loop);
}

Test(http2_growth, an_idle_stream_lends_its_share_until_it_resumes)
{
	struct transfer first = {0}, second = {0}, third = {0};

	run(&first);
	run(&second);
	cr_assert(first.stream.grown > 12 * MIB && second.stream.grown < 4 * MIB);
	cr_assert_leq(loop.memory.offered, BUDGET);
	cr_assert(http2_growth_is_crowded(&first.connection, &loop));

	loop.now = mono_add_ms(loop.now, 3000);
	drain(&first);
	cr_assert_not(http2_growth_is_crowded(&first.connection, &loop));
	run(&third);
	cr_assert_eq(third.stream.grown, first.stream.grown);
	cr_assert_eq(loop.memory.offered, third.stream.grown);

	http2_growth_receive(&first.stream, &loop, HTTP2_RESUME_BYTES);
	cr_assert_eq(loop.memory.offered, first.stream.grown + third.stream.grown);
	release(&first);
	release(&second);
	release(&third);
	cr_assert_eq(loop.memory.offered, 0);
	cr_assert(list_is_empty(&loop.memory.windows));
}

Test(http2_growth, a_stalled_stream_keeps_its_share)
{
	struct transfer stalled = {0}, other = {0};

	run(&stalled);
	http2_growth_receive(&stalled.stream, &loop, stalled.stream.grown);
	loop.now = mono_add_ms(loop.now, 3000);
	cr_assert(http2_growth_is_crowded(&stalled.connection, &loop));
	run(&other);
	cr_assert_lt(other.stream.grown, 4 * MIB);
	release(&stalled);
	release(&other);
}

Test(http2_growth, streams_with_a_heartbeat_leave_room_on_their_connection)
{
	struct http2_growth connection = {.round_trip_us = 50000};
	struct http2_stream_growth streams[20] = {0};

	loop.memory.limit = UINT64_MAX;
	for (struct http2_stream_growth *s = streams; s < streams + 20; s++) {
		loop.now = mono_add_ms(loop.now, 3000);
		for (struct http2_stream_growth *old = streams; old < s; old++) {
			http2_growth_receive(old, &loop, 100);
			http2_growth_drained(&connection, old, &rules, &loop, session, 1);
		}
		for (int i = 0; i < 10; i++) {
			http2_growth_receive(s, &loop, WINDOW + s->grown);
			http2_growth_drained(&connection, s, &rules, &loop, session, 1);
		}
		cr_assert_eq(s->grown, HTTP2_GROWN_MAX);
	}
	cr_assert_eq(nghttp2_session_get_effective_local_window_size(session),
		MIB + 20 * HTTP2_GROWN_MAX);
	for (int i = 0; i < 20; i++)
		http2_growth_release(&streams[i], &loop);
	cr_assert(connection.grown == 0 && connection.counted == 0 && loop.memory.offered == 0);
}

Test(http2_growth, a_reserve_outlasts_the_budget_but_is_bounded)
{
	static struct transfer all[100];

	for (int i = 0; i < 100; i++)
		run(&all[i]);
	cr_assert_eq(all[50].stream.grown, MIB / 4);
	cr_assert_eq(all[99].stream.grown, 0);
	cr_assert_leq(loop.memory.offered, 2 * BUDGET + MIB / 4);
}
