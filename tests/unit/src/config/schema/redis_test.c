#include "../case.h"
#include "config/middleware/settings.h"

#include <criterion/criterion.h>

TestSuite(config_redis, .init = case_enter, .fini = case_leave);

#define ADDRESS_EXPECTED "an address and a port, or a socket path"

#define ROUTE(limit)                                                                               \
	"listeners = ( { name = \"l\"; mode = \"http\"; bind = [\"*:80\"]; routes = (\n"           \
	"{ redirect = { scheme = \"https\"; }; rate_limit = { requests = 5; " limit                \
	" }; } ); } );\n"

static const struct config_request_limit *limit_of(const struct config *c)
{
	return &c->listeners[0].routes[0].middleware->limit;
}

Test(config_redis, defaults_match_the_manual)
{
	struct config *c = case_load(
		"redis = { address = \"10.0.0.1:6379\"; };\n" ROUTE("store = \"redis\";"));

	cr_expect_eq(c->redis.addr.port, 6379);
	cr_expect_eq(c->redis.timeout_ms, 50);
	cr_expect_eq(limit_of(c)->rate.store, LIMIT_REDIS);
	cr_expect_eq(limit_of(c)->on_failure, ON_FAILURE_COUNT_LOCALLY);
	cr_expect_eq(c->n_redis_limits, 1);
	config_free(c);
}

Test(config_redis, rate_limit_overrides_on_failure_of_the_group)
{
	struct config *c = case_load("redis = { address = \"/r.sock\"; timeout = \"1s\"; "
				     "on_failure = \"deny\"; };\n" ROUTE("store = \"redis\";"));

	cr_expect_str_eq(c->redis.address, "/r.sock");
	cr_expect_eq(c->redis.addr.family, AF_UNSPEC);
	cr_expect_eq(limit_of(c)->on_failure, ON_FAILURE_DENY);
	config_free(c);
	c = case_load("redis = { address = \"/r.sock\"; on_failure = \"deny\"; };\n" ROUTE(
		"store = \"redis\"; on_failure = \"allow\";"));
	cr_expect_eq(limit_of(c)->on_failure, ON_FAILURE_ALLOW);
	config_free(c);
}

Test(config_redis, errors_do_not_show_the_password)
{
	struct config *c = case_load(
		"redis = { address = \"/r.sock\"; user = \"lb\"; password = \"secret\"; };\n" ROUTE(
			"store = \"redis\";"));

	cr_expect_str_eq(c->redis.user, "lb");
	cr_expect_str_eq(c->redis.password, "secret");
	config_free(c);
	case_errors("redis = { address = \"10.0.0.1:6379\"; user = \"lb\"; password = 123456; "
		    "};\n" ROUTE(""),
		"t.conf:1: redis.password: expected a string of 1 to 512 bytes\n"
		"t.conf:1: redis.user: requires password or password_file");
	case_errors("redis = { address = \"10.0.0.1:6379\"; password = \"\"; };\n" ROUTE(""),
		"t.conf:1: redis.password: expected a string of 1 to 512 bytes");
}

Test(config_redis, missing_socket_and_ineffective_keys_get_warnings)
{
	case_warnings(
		"redis = { address = \"/nowhere/r.sock\"; };\n" ROUTE("on_failure = \"deny\";"),
		"t.conf:1: redis.address: found \"/nowhere/r.sock\": No such file or directory; "
		"until Redis is available, each node counts for itself unless on_failure is set\n"
		"t.conf:3: listeners[0].routes[0].rate_limit.on_failure: has no effect unless "
		"store is \"redis\"");
}

Test(config_redis, invalid_settings_are_refused)
{
	case_errors(ROUTE("store = \"redis\";"),
		"t.conf:2: listeners[0].routes[0].rate_limit.store: Redis is not configured; write "
		"store = \"local\"; here, or add the group \"redis\" at the top level");
	case_errors("redis = { };\n" ROUTE("store = \"redis\"; on_failure = \"pass\";"),
		"t.conf:1: redis.address: missing; expected " ADDRESS_EXPECTED "\n"
		"t.conf:3: listeners[0].routes[0].rate_limit.on_failure: found \"pass\"; expected "
		"\"allow\" or \"deny\"");
	case_errors("redis = { address = 6379; timeout = \"11s\"; };\n" ROUTE(""),
		"t.conf:1: redis.address: found integer 6379; expected " ADDRESS_EXPECTED "\n"
		"t.conf:1: redis.timeout: found \"11s\"; expected a duration from 1ms to 10s");
}
