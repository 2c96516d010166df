/* config/routing/condition_wire: a decoded condition can be evaluated, and gives the same result after
 * it is encoded and decoded again. */
#include "base/bug.h"
#include "config/routing/condition_wire.h"
#include "runtime/match.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static enum match_result evaluate(const struct config_condition *c)
{
	const struct http_request request = {.method_text = span_str("GET"),
		.path = span_str("/a/b"),
		.query = span_str("?k=v")};
	const struct addr client = {.family = AF_INET, .ip = {10, 0, 0, 1}};
	struct match_input in = {
		.host = span_str("a.example.org"), .request = &request, .client = &client};

	return match_condition(c, &in, request.path);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct arena *arena = arena_new();
	const struct config_condition *c = condition_decode(arena, span_of(data, size));

	if (c) {
		struct wire_writer w = wire_write(arena_alloc(arena, size), size);
		const struct config_condition *again;

		condition_encode(&w, c);
		again = condition_decode(arena, span_of(w.start, wire_written(&w)));
		BUG_ON(w.failed || !again || evaluate(again) != evaluate(c));
	}
	arena_free(arena);
	return 0;
}
