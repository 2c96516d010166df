#include "hostmatch/directory.h"

#include <criterion/criterion.h>

enum {
	DOWN = ANNOUNCED_CERTIFICATE,
	PARTLY = DOWN | ANNOUNCED_SOME_USABLE,
	UP = PARTLY | ANNOUNCED_ALL_USABLE,
	NO_CERTIFICATE = UP & ~ANNOUNCED_CERTIFICATE,
	A = 1 << 1,
	B = 1 << 2,
	C = 1 << 3,
};

static struct arena *arena;
static struct directory *d;

static void set_up(void)
{
	arena = arena_new();
	d = directory_new(arena, 100);
}

static void tear_down(void)
{
	arena_free(arena);
}

TestSuite(directory, .init = set_up, .fini = tear_down);

/* Adds a listener with one or two patterns. */
static unsigned add(const char *pattern, uint8_t flags, const char *second, uint8_t second_flags)
{
	uint8_t buf[256];
	struct wire_writer w = wire_write(buf, sizeof(buf));

	announcement_put_host(&w, &(struct announced_host){pattern, flags, "", ""});
	if (second)
		announcement_put_host(&w, &(struct announced_host){second, second_flags, "", ""});
	return directory_add(
		d, &(struct announced_listener){.hosts = span_of(buf, wire_written(&w))});
}

static uint64_t find(const char *name, uint64_t among)
{
	return directory_search(d, span_str(name), among).serving;
}

Test(directory, needs_a_certificate_and_a_usable_server)
{
	add("a.org", UP, NULL, 0);
	add("a.org", DOWN, NULL, 0);
	add("a.org", NO_CERTIFICATE, NULL, 0);
	cr_assert_eq(find("a.org", A | B | C), A);
	cr_assert_eq(find("a.org", B | C), 0);
	cr_assert_eq(find("b.org", A | B | C), 0);
}

Test(directory, prefers_listeners_whose_routes_are_all_usable)
{
	add("a.org", UP, NULL, 0);
	add("a.org", PARTLY, NULL, 0);
	cr_assert_eq(find("a.org", A | B), A);
	cr_assert_eq(find("a.org", B), B);
}

Test(directory, prefers_the_most_specific_pattern)
{
	add("x.y.a.org", UP, NULL, 0);
	add("*.a.org", UP, NULL, 0);
	add("", UP, NULL, 0);
	cr_assert_eq(find("x.y.a.org", A | B | C), A);
	cr_assert_eq(find("x.y.a.org", B | C), B);
	cr_assert_eq(find("x.y.a.org", C), C);
	cr_assert_eq(find("a.org", A | B | C), C);
}

Test(directory, a_failed_host_hides_the_same_listeners_wildcard)
{
	add("x.a.org", DOWN, "*.a.org", UP);
	add("*.a.org", UP, NULL, 0);
	cr_assert_eq(find("x.a.org", A | B), B);
	cr_assert_eq(find("y.a.org", A | B), A | B);
}

Test(directory, names_under_a_wildcard_rotate_separately)
{
	add("*.a.org", UP, NULL, 0);
	cr_assert_neq(directory_search(d, span_str("x.a.org"), A).cursor,
		directory_search(d, span_str("y.a.org"), A).cursor);
}

Test(directory, marks_listeners_that_lack_a_host)
{
	add("a.org", UP, "b.org", UP);
	add("a.org", UP, "c.org", DOWN);
	directory_finish(d, 0);
	cr_assert_eq(d->incomplete & d->tags, B);
}

Test(directory, an_equal_listener_gets_the_same_hosts_and_restrictions)
{
	add("x.a.org", DOWN, "*.a.org", UP | ANNOUNCED_AUTH);
	add("b.org", UP, NULL, 0);
	cr_assert_eq(
		directory_add_equal(d, &(struct announced_listener){.flags = ANNOUNCED_ACME}, 1),
		3);
	cr_assert_eq(find("x.a.org", A | B | C), 0);
	cr_assert_eq(find("y.a.org", A | B | C), A | C);
	cr_assert_eq(find("b.org", A | B | C), B);
	cr_assert_eq(d->restricted->with[0], A | C);
	cr_assert_eq(d->acme, C);
}

Test(directory, runs_out_of_tags)
{
	for (unsigned tag = 1; tag < DIRECTORY_TAGS; tag++)
		cr_assert_eq(add("a.org", UP, NULL, 0), tag);
	cr_assert_eq(add("a.org", UP, NULL, 0), 0);
	cr_assert_eq(directory_add_equal(d, &(struct announced_listener){0}, 1), 0);
	cr_assert_eq(find("a.org", UINT64_MAX), ~(uint64_t)DIRECTORY_UNANNOUNCED);
}
