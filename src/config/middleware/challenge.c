/* Describes `challenge`. */
#include "config/middleware/internal.h"
#include "config/reader/units.h"
#include "config/schema/address.h"

#include <inttypes.h>

enum { REQUESTS_MAX = 1000000000, DIFFICULTY_MAX = 24 };

static const struct config_word by_words[] = {
	{"source", CHALLENGE_BY_SOURCE},
	{"route", CHALLENGE_BY_ROUTE},
	{0},
};

static const struct config_key challenge_keys[] = {
	CONFIG_KEY("requests", CONFIG_NUMBER, config_challenge, rate.count, .required = true,
		.max = REQUESTS_MAX,
		.expected = "the number of requests per period that need no challenge, or 0"),
	CONFIG_KEY_DURATION("per", config_challenge, rate.per_ms, 1, CONFIG_DAY_MS),
	CONFIG_KEY_CHOICE("by", config_challenge, by, by_words),
	CONFIG_KEY_NUMBER("difficulty", config_challenge, difficulty, 1, DIFFICULTY_MAX),
	CONFIG_KEY_DURATION(
		"duration", config_challenge, duration_ms, 1000, 30 * (uint64_t)CONFIG_DAY_MS),
	CONFIG_KEY_NETWORKS("exempt", config_challenge, exempt),
	{0},
};

static void read_challenge(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_challenge *c = to;

	*c = (struct config_challenge){
		.rate.per_ms = 1000, .difficulty = 18, .duration_ms = 3600 * 1000};
	config_read_group(r, s, challenge_keys, c);
}

static void explain(const struct config_middleware *m, const struct config_explanation *out)
{
	const struct config_challenge *c = &m->challenge;
	char per[32];

	config_explain(out, "challenge above %u requests per %s", c->rate.count,
		config_duration_text(c->rate.per_ms, per));
	config_explain_networks(out, "exempt", c->exempt, c->n_exempt);
}

static uint64_t digest(const struct config_middleware *m)
{
	const struct config_challenge *rule = &m->challenge;

	return config_digest_of("%u %" PRIu64 " %d %u %" PRIu64, rule->rate.count,
		       rule->rate.per_ms, (int)rule->by, rule->difficulty, rule->duration_ms) +
	       config_digest_networks(rule->exempt, rule->n_exempt);
}

const struct config_middleware_type config_challenge_type = {
	.order = 270,
	.key = CONFIG_KEY_OWN(
		"challenge", config_middleware, challenge, read_challenge, .file_only = true),
	.rule_class = ACCESS_LIMIT,
	.kind = ANNOUNCED_RULE_CHALLENGE,
	.digest = digest,
	.explain = explain,
};
