/* Describes `rate_limit`, `in_flight` and `max_body`. */
#include "config/middleware/internal.h"
#include "config/reader/placement.h"
#include "config/reader/units.h"
#include "config/schema/groups.h"
#include "config/value.h"

#include <inttypes.h>
#include <string.h>

enum { FIELD_NAME_MAX = 255, COUNT_MAX = 1000000000 };

#define BY_EXPECTED "\"source\", \"host\" or \"header:NAME\""

/* Reads `by` into the struct config_request_limit at `to`. */
static void read_by(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_request_limit *limit = to;
	const char *by = config_read_text(r, s, FIELD_NAME_MAX, BY_EXPECTED);

	if (!by)
		return;
	if (strcasecmp(by, "source") == 0) {
		limit->by = LIMIT_BY_SOURCE;
	} else if (strcasecmp(by, "host") == 0) {
		limit->by = LIMIT_BY_HOST;
	} else if (config_header_selector(by)) {
		limit->by = LIMIT_BY_HEADER;
		limit->header = config_header_selector(by);
	} else {
		config_error_found(r, s, BY_EXPECTED);
	}
}

static const struct config_word stores[] = {
	{"local", LIMIT_LOCAL},
	{"cluster", LIMIT_CLUSTER},
	{"redis", LIMIT_REDIS},
	{0},
};

static const struct config_key limit_keys[] = {
	{.name = "requests",
		.type = CONFIG_NUMBER,
		.required = true,
		.min = 1,
		.max = COUNT_MAX,
		.expected = "the number of requests allowed per period",
		CONFIG_MEMBER(config_request_limit, rate.count)},
	CONFIG_KEY_DURATION("per", config_request_limit, rate.per_ms, 1, CONFIG_DAY_MS),
	CONFIG_KEY_NUMBER("burst", config_request_limit, rate.burst, 1, COUNT_MAX),
	{.name = "by", .type = CONFIG_OWN, .read = read_by},
	CONFIG_KEY_CHOICE("store", config_request_limit, rate.store, stores, .file_only = true),
	CONFIG_KEY_CHOICE("on_failure", config_request_limit, on_failure, config_on_failure,
		.hides_default = true),
	{0},
};

/* Checks that the store is configured. The cluster group is read later, so only its presence is
 * known. */
static void check_store(
	struct config_reader *r, const config_setting_t *s, enum config_limit_store store)
{
	if (store == LIMIT_CLUSTER && !config_lookup(s->config, "cluster"))
		config_error(r, s,
			"found \"cluster\"; expected \"local\", because no cluster is configured");
	if (store == LIMIT_REDIS && r->config->redis.timeout_ms == 0)
		config_error_needs(r, CONFIG_UNDEFINED, s, "redis",
			"Redis is not configured; write store = \"local\"; here, or add the group "
			"\"redis\"");
}

static void read_rate_limit(struct config_reader *r, const config_setting_t *s, void *to)
{
	const config_setting_t *on_failure = config_setting_get_member(s, "on_failure");
	struct config_request_limit *limit = to;

	limit->rate.per_ms = 1000;
	limit->on_failure = r->config->redis.on_failure;
	config_read_group(r, s, limit_keys, limit);
	check_store(r, config_setting_get_member(s, "store"), limit->rate.store);
	if (limit->rate.burst == 0)
		limit->rate.burst = limit->rate.count;
	limit->table = r->config->n_request_limits++;
	if (limit->rate.store == LIMIT_REDIS)
		r->config->n_redis_limits++;
	else if (on_failure)
		config_warning(r, on_failure, "has no effect unless store is \"redis\"");
}

static void explain_rate_limit(
	const struct config_middleware *m, const struct config_explanation *out)
{
	char per[32];

	config_explain(out, "limit    %u requests per %s", m->limit.rate.count,
		config_duration_text(m->limit.rate.per_ms, per));
}

static uint64_t digest_limit(const struct config_request_limit *limit)
{
	return config_digest_of("%u %" PRIu64 " %u %d %d", limit->rate.count, limit->rate.per_ms,
		       limit->rate.burst, (int)limit->rate.store, (int)limit->by) +
	       config_digest_header("by", limit->header);
}

static const char *rate_limit_header(const struct config_middleware *m)
{
	return m->limit.header;
}

static uint64_t digest_rate_limit(const struct config_middleware *m)
{
	return digest_limit(&m->limit);
}

/* The store does not count, because a site may replace a router in order to set it. */
static enum access_answer has_same_rate(
	const struct config_middleware *have, const struct config_middleware *want)
{
	const struct config_request_limit *a = &have->limit, *b = &want->limit;
	bool is_same =
		a->rate.count * b->rate.per_ms == b->rate.count * a->rate.per_ms &&
		a->rate.burst == b->rate.burst && a->by == b->by &&
		config_digest_header("by", a->header) == config_digest_header("by", b->header);

	return is_same ? ACCESS_YES : ACCESS_NO;
}

const struct config_middleware_type config_rate_limit_type = {
	.order = 240,
	.key = CONFIG_KEY_OWN(
		"rate_limit", config_middleware, limit, read_rate_limit, .can_be_off = true),
	.rule_class = ACCESS_LIMIT,
	.kind = ANNOUNCED_RULE_RATE_LIMIT,
	.digest = digest_rate_limit,
	.is_as_strict = has_same_rate,
	.explain = explain_rate_limit,
	.counted_header = rate_limit_header,
};

static void read_in_flight(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const struct config_key keys[] = {
		CONFIG_KEY("requests", CONFIG_NUMBER, config_request_limit, rate.count,
			.required = true, .min = 1, .max = COUNT_MAX,
			.expected = "the number of requests allowed at a time"),
		{.name = "by", .type = CONFIG_OWN, .read = read_by},
		{0},
	};

	config_read_group(r, s, keys, to);
}

static void explain_in_flight(
	const struct config_middleware *m, const struct config_explanation *out)
{
	config_explain(out, "limit    %u requests at a time", m->in_flight.rate.count);
}

static const char *in_flight_header(const struct config_middleware *m)
{
	return m->in_flight.header;
}

static uint64_t digest_in_flight(const struct config_middleware *m)
{
	return digest_limit(&m->in_flight);
}

const struct config_middleware_type config_in_flight_type = {
	.order = 250,
	.key = CONFIG_KEY_OWN(
		"in_flight", config_middleware, in_flight, read_in_flight, .can_be_off = true),
	.rule_class = ACCESS_LIMIT,
	.kind = ANNOUNCED_RULE_IN_FLIGHT,
	.digest = digest_in_flight,
	.explain = explain_in_flight,
	.counted_header = in_flight_header,
};

static bool has_max_body(const struct config_middleware *m)
{
	return m->max_body > 0;
}

static void explain_max_body(
	const struct config_middleware *m, const struct config_explanation *out)
{
	config_explain(out, "max_body %" PRIu64 " bytes", m->max_body);
}

static uint64_t digest_max_body(const struct config_middleware *m)
{
	return config_digest_of("%" PRIu64, m->max_body);
}

const struct config_middleware_type config_max_body_type = {
	.order = 280,
	.key = CONFIG_KEY_SIZE(
		"max_body", config_middleware, max_body, 1, INT64_MAX, .can_be_off = true),
	.is_on = has_max_body,
	.rule_class = ACCESS_LIMIT,
	.kind = ANNOUNCED_RULE_MAX_BODY,
	.digest = digest_max_body,
	.explain = explain_max_body,
};
