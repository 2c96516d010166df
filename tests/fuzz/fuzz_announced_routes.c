/* Valid routes survive a round trip, also as a part of a listener, and a table finds each one's path. */
#include "base/bug.h"
#include "config/access/table.h"
#include "hostmatch/announcement.h"
#include "runtime/forwarding/copies.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_part(struct arena *arena, struct span routes)
{
	size_t room = routes.n + 64;
	struct wire_writer parts = wire_write(arena_alloc(arena, room), room);
	struct wire_writer w = wire_write(arena_alloc(arena, room), room);
	struct announced_listener l = {.name = "l"};
	struct wire_reader r;

	announcement_put_part(&parts, ANNOUNCED_PART_ROUTES, routes);
	l.parts = span_of(parts.start, wire_written(&parts));
	announcement_put_listener(&w, &l);
	r = wire_read(span_of(w.start, wire_written(&w)));
	BUG_ON(!announcement_next_listener(&r, &l) || wire_left(&r) > 0);
	BUG_ON(!span_eq(announcement_part(&l, ANNOUNCED_PART_ROUTES), routes));
}

static void check_copy(const struct announced_route *r)
{
	struct forwarding_copy copy = {.node = 1};
	struct forwarding_copies list;

	if (!forwarding_decode_copy(r, &copy))
		return;
	list.n = 0;
	forwarding_add_copy(&list, copy);
	BUG_ON(forwarding_copy_by_turn(&list, r->condition, 0) != (copy.servers && copy.share));
}

static void check_table(const struct route_table *t)
{
	for (const struct announced_route *r = NULL; (r = route_table_next(t, r)) != NULL;) {
		struct route_query q = {.host = span_str(r->pattern), .path = span_str(r->path)};
		struct route_candidates found;

		check_copy(r);
		route_table_find(t, &q, &found);
		BUG_ON(!found.is_routed && !r->condition && !strchr(r->path, ';') &&
			!(r->flags & (ANNOUNCED_HOST_RULES | ANNOUNCED_EXACT)));
		for (size_t i = 0; i < found.n; i++)
			BUG_ON(access_lacks(route_candidate_rules(&found, i),
				route_candidate_rules(&found, i), ACCESS_SAME_SETTINGS));
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct arena *arena = arena_new();
	struct span input = span_of(data, size);
	const struct route_table *t = route_table_new(arena, input);
	struct wire_writer w = wire_write(arena_alloc(arena, size), size);
	struct wire_reader r = wire_read(input);
	char path[ANNOUNCED_PATH_MAX + 1];
	struct announced_route route;

	announcement_part(&(struct announced_listener){.parts = input}, ANNOUNCED_PART_ROUTES);
	while (announcement_next_route(&r, &route, path))
		announcement_put_route(&w, &route);
	if (t) {
		BUG_ON(w.failed || !span_eq(span_of(w.start, wire_written(&w)), input));
		check_table(t);
	}
	if (size < ANNOUNCED_PARTS_MAX / 2)
		check_part(arena, input);
	arena_free(arena);
	return 0;
}
