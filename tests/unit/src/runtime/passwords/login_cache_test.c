#include "runtime/passwords/login_cache.h"

#include <criterion/criterion.h>
#include <sodium.h>

static struct login_cache cache;

static void begin(void)
{
	cr_assert_geq(sodium_init(), 0);
	login_cache_init(&cache);
}

static void end(void)
{
	login_cache_release(&cache);
}

TestSuite(login_cache, .init = begin, .fini = end);

static struct login_digest digest_of(
	const char *user, const char *password, const char *hash, bool known, uint8_t host)
{
	const struct addr client = {.family = AF_INET, .ip = {192, 0, 2, host}};
	const struct credentials c = {span_str(user), span_str(password), hash, known};

	return login_cache_digest(&cache, &c, host ? &client : NULL);
}

Test(login_cache, every_part_of_a_login_must_match)
{
	const struct login_digest login = digest_of("bob", "secret", "$1", true, 1);
	const struct login_digest others[] = {digest_of("eve", "secret", "$1", true, 1),
		digest_of("bob", "wrong", "$1", true, 1), digest_of("bobs", "ecret", "$1", true, 1),
		digest_of("bob", "secret", "$2", true, 1),
		digest_of("bob", "secret", "$1", false, 1),
		digest_of("bob", "secret", "$1", true, 2),
		digest_of("bob", "secret", "$1", true, 0)};

	cr_assert_not(login_cache_find(&cache, &login, (struct mono){1}, NULL));
	login_cache_add(&cache, &login, (struct mono){100});
	cr_assert(login_cache_find(&cache, &login, (struct mono){1}, NULL));
	for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++)
		cr_expect_not(
			login_cache_find(&cache, &others[i], (struct mono){1}, NULL), "%zu", i);
}

Test(login_cache, use_does_not_delay_the_expiry)
{
	const struct login_digest login = {{1}};
	struct mono until;

	login_cache_add(&cache, &login, (struct mono){100});
	cr_assert(login_cache_find(&cache, &login, (struct mono){99}, &until));
	cr_assert_eq(until.us, 100);
	cr_assert_not(login_cache_find(&cache, &login, (struct mono){100}, NULL));
}

Test(login_cache, login_that_is_added_again_evicts_no_other)
{
	const struct login_digest first = {{1, 1}}, second = {{1, 2}};

	login_cache_add(&cache, &first, (struct mono){100});
	for (uint64_t until = 101; until < 110; until++)
		login_cache_add(&cache, &second, (struct mono){until});
	cr_assert(login_cache_find(&cache, &first, (struct mono){99}, NULL));
	cr_assert(login_cache_find(&cache, &second, (struct mono){108}, NULL));
}
