/* Describes `allow` and `deny`. */
#include "config/middleware/type.h"
#include "config/routing/addr_set.h"
#include "config/schema/address.h"

#include <sys/socket.h>

static enum access_answer contains(const struct addr_set *set, const struct addr_prefix *p)
{
	return addr_set_covers(set, p)	   ? ACCESS_YES
	       : addr_set_overlaps(set, p) ? ACCESS_PARTLY
					   : ACCESS_NO;
}

/* --- allow --- */

static void explain_allow(const struct config_middleware *m, const struct config_explanation *out)
{
	config_explain_networks(out, "allow", m->allow, m->n_allow);
}

static uint64_t digest_allow(const struct config_middleware *m)
{
	return config_digest_networks(m->allow, m->n_allow);
}

static enum access_answer allow_admits(
	const struct config_middleware *m, const struct addr_prefix *p)
{
	return contains(m->allow_set, p);
}

/* 2000::/3 has every public IPv6 address. */
static enum access_answer allow_restricts(const struct config_middleware *m)
{
	static const struct addr_prefix ipv4 = {{.family = AF_INET}, 0},
					ipv6 = {{.family = AF_INET6}, 0},
					public_ipv6 = {{.family = AF_INET6, .ip = {0x20}}, 3};

	if (addr_set_covers(m->allow_set, &ipv4) || addr_set_covers(m->allow_set, &ipv6))
		return ACCESS_NO;
	return addr_set_covers(m->allow_set, &public_ipv6) ? ACCESS_PARTLY : ACCESS_YES;
}

static const struct addr_prefix *allow_networks(const struct config_middleware *m, size_t *ret_n)
{
	*ret_n = m->n_allow;
	return m->allow;
}

const struct config_middleware_type config_allow_type = {
	.order = 210,
	.key = CONFIG_KEY_ACCESS_LIST("allow", config_middleware, allow, .min = 1),
	.rule_class = ACCESS_ADDRESS_LIST,
	.kind = ANNOUNCED_RULE_ALLOW,
	.digest = digest_allow,
	.restricts = allow_restricts,
	.admits = allow_admits,
	.networks = allow_networks,
	.explain = explain_allow,
};

/* --- deny --- */

static void explain_deny(const struct config_middleware *m, const struct config_explanation *out)
{
	config_explain_networks(out, "deny", m->deny, m->n_deny);
}

static uint64_t digest_deny(const struct config_middleware *m)
{
	return config_digest_networks(m->deny, m->n_deny);
}

static enum access_answer deny_admits(
	const struct config_middleware *m, const struct addr_prefix *p)
{
	return (enum access_answer)(ACCESS_YES - contains(m->deny_set, p));
}

static enum access_answer deny_restricts(const struct config_middleware *m)
{
	(void)m;
	return ACCESS_NO;
}

static const struct addr_prefix *deny_networks(const struct config_middleware *m, size_t *ret_n)
{
	*ret_n = m->n_deny;
	return m->deny;
}

const struct config_middleware_type config_deny_type = {
	.order = 220,
	.key = CONFIG_KEY_ACCESS_LIST("deny", config_middleware, deny),
	.rule_class = ACCESS_ADDRESS_LIST,
	.kind = ANNOUNCED_RULE_DENY,
	.digest = digest_deny,
	.restricts = deny_restricts,
	.admits = deny_admits,
	.networks = deny_networks,
	.explain = explain_deny,
};
