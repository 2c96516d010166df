#include "config/access/protected_routes.h"

#include "base/arena.h"

#include <criterion/criterion.h>

/* A guard is its kind and a digest of its settings. */
static const uint8_t auth_a[ANNOUNCED_RULE_BYTES] = {ANNOUNCED_RULE_AUTH, 1};
static const uint8_t auth_b[ANNOUNCED_RULE_BYTES] = {ANNOUNCED_RULE_AUTH, 3};
static const uint8_t allow[ANNOUNCED_RULE_BYTES] = {ANNOUNCED_RULE_ALLOW, 1};

/* Returns the claims of one guarded route. `node` is NULL for this node's file. */
static struct protected_routes *claims_of(struct arena *arena, const char *node,
	const char *pattern, const char *path, const uint8_t *guard)
{
	struct announced_route route = {.pattern = pattern,
		.path = path,
		.flags = ANNOUNCED_BACKEND,
		.rules = span_of(guard, ANNOUNCED_RULE_BYTES)};
	struct route_table *table = route_table_empty(arena);
	struct protected_routes *claims = protected_routes_new(arena);

	route_table_add(table, &route);
	protected_routes_add(
		claims, &(struct protected_source){node, "web", table, .has_tls = true});
	return claims;
}

/* Tests whether a member's authenticated route for a.example/admin blocks an unguarded container,
 * if this node's file has the given route. */
static bool member_blocks(const char *pattern, const char *path, const uint8_t *guard)
{
	struct arena *arena = arena_new();
	struct protected_request request = {
		.query = {.host = span_str("a.example"), .path = span_str("/admin")},
		.listener = "web",
		.file = claims_of(arena, NULL, pattern, path, guard),
		.has_tls = true};
	struct protecting_route claim;
	bool blocks = protected_routes_find(
		claims_of(arena, "n2", "a.example", "/admin", auth_a), &request, &claim);

	arena_free(arena);
	return blocks;
}

Test(protected_routes, file_decides_if_it_has_the_members_route_with_the_same_kinds_of_guard)
{
	cr_expect_not(member_blocks("a.example", "/admin", auth_a));
	cr_expect_not(member_blocks("a.example", "/admin", auth_b));
}

Test(protected_routes, member_keeps_its_claim_if_the_file_has_another_route_or_kind_of_guard)
{
	cr_expect(member_blocks("b.example", "/admin", auth_a));
	cr_expect(member_blocks("*.example", "/admin", auth_a));
	cr_expect(member_blocks("a.example", "", auth_a));
	cr_expect(member_blocks("a.example", "/admin", allow));
}
