#include "data/http2/memory.h"

#include "base/asan.h"

#include <criterion/criterion.h>
#include <string.h>
#include <sys/mman.h>

static struct buffers pool;
static struct http2_memory memory;
static nghttp2_mem mem;

static void set_up(void)
{
	cr_assert(http2_memory_init(&memory, &pool, &mem));
}

static void tear_down(void)
{
	http2_memory_release(&memory, &pool);
	buffers_release(&pool);
}

TestSuite(http2_memory, .init = set_up, .fini = tear_down);

Test(http2_memory, frames_are_built_in_the_block_behind_the_session)
{
	nghttp2_session_callbacks *callbacks;
	nghttp2_session *session;
	const uint8_t *frame;

	cr_assert_eq(nghttp2_session_callbacks_new(&callbacks), 0);
	cr_assert_eq(nghttp2_session_server_new3(&session, callbacks, NULL, NULL, &mem), 0);
	cr_assert_eq(nghttp2_submit_settings(session, NGHTTP2_FLAG_NONE, NULL, 0), 0);
	cr_assert_eq(nghttp2_session_mem_send(session, &frame), 9);
	cr_expect_eq((void *)session, memory.block);
	http2_memory_pack(&memory);
	cr_assert_null(memory.packed, "the tail is not verified yet");
	http2_memory_note_frame(&memory, frame);
	cr_expect(memory.has_frames_in_tail);
	nghttp2_session_del(session);
	nghttp2_session_callbacks_del(callbacks);
}

Test(http2_memory, packing_frees_the_pages_and_keeps_the_contents)
{
	uint8_t expected[5000] = {1, [2047] = 2, [4999] = 3},
		is_resident[BUFFERS_SPARSE / 4096] = {0};
	uint8_t *object = mem.malloc(sizeof(expected), &memory);

	memcpy(object, expected, sizeof(expected));
	http2_memory_note_frame(&memory, mem.malloc(17000, &memory));
	http2_memory_pack(&memory);
	cr_expect_eq(memory.n_packed, 3);
	cr_assert_eq(mincore(memory.block, BUFFERS_SPARSE, is_resident), 0);
	cr_expect_eq((is_resident[0] | is_resident[1]) & 1, 0);
	http2_memory_unpack(&memory);
	cr_expect_arr_eq(object, expected, sizeof(expected));
}

Test(http2_memory, realloc_moves_contents_out_of_the_block)
{
	char *first = mem.malloc(6, &memory), *moved;

	memcpy(first, "hello", 6);
	moved = mem.realloc(first, BUFFERS_SPARSE + 1, &memory);
	cr_expect_neq(moved, first);
	cr_expect_str_eq(moved, "hello");
	mem.free(moved, &memory);
}

Test(http2_memory, a_request_that_does_not_fit_comes_from_malloc)
{
	void *first = mem.calloc(1, 4096, &memory);
	void *large = mem.malloc(16384, &memory);

	cr_expect_eq(first, memory.block);
	cr_expect_eq(memory.used, 4096);
	mem.free(large, &memory);
	mem.free(first, &memory);
}

#if ASAN_ENABLED
Test(http2_memory, packed_session_is_poisoned)
{
	uint8_t *object = mem.malloc(100, &memory), *frame = mem.malloc(17000, &memory);

	http2_memory_note_frame(&memory, frame);
	http2_memory_pack(&memory);
	cr_expect(asan_is_poisoned(object) && asan_is_poisoned(frame));
	http2_memory_unpack(&memory);
	cr_expect_not(asan_is_poisoned(object) || asan_is_poisoned(frame));
}
#endif
