/* runtime/forwarding: any announcement gives a table that can be searched. Without a balancer's routes,
 * a VIP or a public address, no client reaches another node. */
#include "base/bug.h"
#include "runtime/forwarding/reach.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void search(const struct forwarding *f, const struct forwarding_listener *from)
{
	struct span host = span_str("a.example.org");
	struct forwarding_arrival a = forwarding_typical_arrival(f, from, host);

	for (const struct forwarding_listener *to = f->listeners;
		to < f->listeners + f->n_listeners; to++) {
		bool reaches = forwarding_reach(f, &a, to, host, true) != FORWARDING_UNREACHABLE;

		BUG_ON(reaches && !f->fronts && to->node->vips.n + to->public_binds.n == 0);
		BUG_ON(forwarding_may_reach(f, from, to, host) &&
			!forwarding_are_siblings(f, from, to));
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	enum { SEARCHED_MAX = 8 };
	static const struct config config;
	const struct forwarding_keys keys = {{{.id = 1}}, 1};
	struct forwarding_member members[2];
	struct arena *arena = arena_new();
	const struct forwarding *f;

	for (uint8_t i = 0; i < 2; i++)
		members[i] = (struct forwarding_member){.id = i + 1u,
			.name = "node",
			.addr = {.family = AF_INET, .ip = {10, 0, 0, (uint8_t)(i + 1)}},
			.is_self = i == 0,
			.is_live = true,
			.addresses = span_of(data, size < 64 ? size : 64),
			.announcement = span_of(data, size)};
	f = forwarding_new(arena, members, 2, &keys, &(struct generation){.config = &config});
	for (size_t i = 0; i < f->n_listeners && i < SEARCHED_MAX; i++)
		search(f, &f->listeners[i]);
	arena_free(arena);
	return 0;
}
