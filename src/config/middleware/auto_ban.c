/* Describes `auto_ban`. */
#include "base/wire.h"
#include "config/middleware/internal.h"
#include "config/reader/units.h"
#include "config/schema/address.h"
#include "config/value.h"

#include <inttypes.h>
#include <sodium.h>

#define STATUS_EXPECTED "a status or a range from 400 to 499, such as 401 or \"401-404\""

enum { STATUSES_MAX = 16, FAILURES_MAX = 10000, TOO_MANY = 429 };

static void read_status(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_scalar_text(r, s);
	struct config_status_range *range = to;

	if (!text || !config_status_range(text, range) || range->from < 400 || range->to > 499)
		config_error_found(r, s, STATUS_EXPECTED);
}

static const struct config_key auto_ban_keys[] = {
	{.name = "statuses",
		.type = CONFIG_LIST,
		.read = read_status,
		.min = 1,
		.max = STATUSES_MAX,
		.expected = "a list of statuses",
		CONFIG_ELEMENTS(config_auto_ban, statuses, n_statuses)},
	CONFIG_KEY_NUMBER("failures", config_auto_ban, failures, 1, FAILURES_MAX),
	CONFIG_KEY_DURATION("per", config_auto_ban, within_ms, 1000, CONFIG_DAY_MS),
	CONFIG_KEY_DURATION("duration", config_auto_ban, duration_ms, 1000, CONFIG_DURATION_MAX_MS),
	CONFIG_KEY_NETWORKS("exempt", config_auto_ban, exempt),
	{0},
};

bool config_auto_ban_counts(const struct config_auto_ban *rule, unsigned status)
{
	for (size_t i = 0; i < rule->n_statuses; i++)
		if (status >= rule->statuses[i].from && status <= rule->statuses[i].to)
			return true;
	return false;
}

/* The id is part of the cluster protocol: see OFFENSES in doc/internals/protocol.md. */
static uint32_t id_of(const struct config_auto_ban *rule)
{
	uint8_t bytes[20 + 100], hash[crypto_generichash_BYTES_MIN];
	struct wire_writer w = wire_write(bytes, sizeof(bytes));
	struct wire_reader r = wire_read(span_of(hash, sizeof(hash)));

	wire_put_u32(&w, rule->failures);
	wire_put_u64(&w, rule->within_ms);
	wire_put_u64(&w, rule->duration_ms);
	for (unsigned status = 400; status < 500; status++)
		wire_put_u8(&w, config_auto_ban_counts(rule, status));
	crypto_generichash(hash, sizeof(hash), bytes, sizeof(bytes), NULL, 0);
	return wire_u32(&r) | 1;
}

static void read_rule(struct config_reader *r, const config_setting_t *s,
	const struct config_status_range *statuses, size_t n, struct config_auto_ban *rule)
{
	bool is_flag = config_boolean(s) >= 0;
	size_t errors = r->errors->n_errors;

	if (is_flag && !config_boolean(s))
		return;
	*rule = (struct config_auto_ban){.statuses = statuses,
		.n_statuses = n,
		.failures = 5,
		.within_ms = 10 * 60 * 1000,
		.duration_ms = 2 * 3600 * 1000};
	if (!is_flag)
		config_read_group(r, s, auto_ban_keys, rule);
	if (r->errors->n_errors == errors)
		rule->id = id_of(rule);
}

static void read_auto_ban(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const struct config_status_range logins[] = {{401, 401}, {403, 403}};

	read_rule(r, s, logins, 2, to);
}

void config_read_stream_auto_ban(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const struct config_status_range limits = {TOO_MANY, TOO_MANY};
	const config_setting_t *statuses = config_setting_get_member(s, "statuses");
	const config_setting_t *rate_limit = config_setting_get_member(s->parent, "rate_limit");
	struct config_middleware *m = config_middleware_new(r);

	*(const struct config_middleware **)to = m;
	read_rule(r, s, &limits, 1, &m->auto_ban);
	if (statuses)
		config_error(r, statuses,
			"requires mode = \"http\"; this listener counts the connections that its "
			"limits refuse, so remove this key");
	else if (m->auto_ban.id && r->config->limits.connections_per_source == 0 &&
		 (!rate_limit || config_boolean(rate_limit) == 0))
		config_warning(r, s,
			"counts nothing until this listener has a rate_limit or "
			"limits.connections_per_source is set");
}

static bool is_on(const struct config_middleware *m)
{
	return m->auto_ban.id != 0;
}

static void explain(const struct config_middleware *m, const struct config_explanation *out)
{
	const struct config_auto_ban *rule = &m->auto_ban;

	fprintf(out->file, "  auto_ban for %" PRIu64 " s after %u failures within %" PRIu64 " s:",
		rule->duration_ms / 1000, rule->failures, rule->within_ms / 1000);
	config_explain_statuses(out->file, rule->statuses, rule->n_statuses);
	fputc('\n', out->file);
	config_explain_networks(out, "exempt", rule->exempt, rule->n_exempt);
}

static uint64_t digest(const struct config_middleware *m)
{
	return config_digest_of("%u", m->auto_ban.id) +
	       config_digest_networks(m->auto_ban.exempt, m->auto_ban.n_exempt);
}

const struct config_middleware_type config_auto_ban_type = {
	.order = 230,
	.key = CONFIG_KEY_OWN(
		"auto_ban", config_middleware, auto_ban, read_auto_ban, .file_only = true),
	.rule_class = ACCESS_LIMIT,
	.kind = ANNOUNCED_RULE_AUTO_BAN,
	.digest = digest,
	.is_on = is_on,
	.explain = explain,
};
