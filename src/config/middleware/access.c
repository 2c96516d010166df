/* Describes `allow` and `deny`. */
#include "config/middleware/type.h"
#include "config/schema/address.h"

static void explain_allow(const struct config_middleware *m, const struct config_explanation *out)
{
	config_explain_networks(out, "allow", m->allow, m->n_allow);
}

static uint64_t digest_allow(const struct config *c, const struct config_middleware *m)
{
	(void)c;
	return config_digest_networks(m->allow, m->n_allow);
}

const struct config_middleware_type config_allow_type = {
	.order = 210,
	.key = CONFIG_KEY_ACCESS_LIST("allow", config_middleware, allow, .min = 1),
	.guard = GUARD_ACCESS,
	.kind = ANNOUNCED_RULE_ALLOW,
	.digest = digest_allow,
	.explain = explain_allow,
};

static void explain_deny(const struct config_middleware *m, const struct config_explanation *out)
{
	config_explain_networks(out, "deny", m->deny, m->n_deny);
}

static uint64_t digest_deny(const struct config *c, const struct config_middleware *m)
{
	(void)c;
	return config_digest_networks(m->deny, m->n_deny);
}

const struct config_middleware_type config_deny_type = {
	.order = 220,
	.key = CONFIG_KEY_ACCESS_LIST("deny", config_middleware, deny),
	.guard = GUARD_ACCESS,
	.kind = ANNOUNCED_RULE_DENY,
	.digest = digest_deny,
	.explain = explain_deny,
};
