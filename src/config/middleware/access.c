/* Describes `allow` and `deny`. */
#include "config/middleware/type.h"
#include "config/schema/address.h"

static void explain_allow(const struct config_middleware *m, const struct config_explanation *out)
{
	config_explain_networks(out, "allow", m->allow, m->n_allow);
}

const struct config_middleware_type config_allow_type = {
	.key = CONFIG_KEY_NETWORKS("allow", config_middleware, allow, "100.64.0.0/10", .min = 1),
	.guard = GUARD_ACCESS,
	.explain = explain_allow,
};

static void explain_deny(const struct config_middleware *m, const struct config_explanation *out)
{
	config_explain_networks(out, "deny", m->deny, m->n_deny);
}

const struct config_middleware_type config_deny_type = {
	.key = CONFIG_KEY_NETWORKS("deny", config_middleware, deny, "192.0.2.0/24"),
	.guard = GUARD_ACCESS,
	.explain = explain_deny,
};
