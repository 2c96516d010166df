/* Decides whether one set of rules keeps a rule of another. */
#include "config/access/access.h"

#include "config/middleware/type.h"

#include <sys/socket.h>

enum { STEPS_MAX = 2000000 };

enum match { IGNORED, KIND, SETTINGS, NUMBER, INSTANCE, STRICTNESS };

static const struct policy {
	enum match rules, allow, deny, limits;
} policies[] = {
	[ACCESS_SAME_ADMISSION] = {SETTINGS, SETTINGS, IGNORED, IGNORED},
	[ACCESS_SAME_RULES] = {SETTINGS, SETTINGS, SETTINGS, IGNORED},
	[ACCESS_SAME_LIMIT_KINDS] = {SETTINGS, SETTINGS, SETTINGS, KIND},
	[ACCESS_SAME_KINDS] = {KIND, KIND, KIND, KIND},
	[ACCESS_SAME_SETTINGS] = {SETTINGS, SETTINGS, SETTINGS, SETTINGS},
	[ACCESS_SAME_NUMBER] = {NUMBER, NUMBER, NUMBER, NUMBER},
	[ACCESS_SAME_INSTANCES] = {INSTANCE, INSTANCE, INSTANCE, INSTANCE},
	[ACCESS_SAME_LISTS] = {STRICTNESS, SETTINGS, SETTINGS, STRICTNESS},
	[ACCESS_AS_STRICT] = {STRICTNESS, STRICTNESS, STRICTNESS, STRICTNESS},
};

static enum match match_of(const struct policy *p, const struct access_rule *rule)
{
	if (rule->kind == ANNOUNCED_RULE_ALLOW || rule->kind == ANNOUNCED_RULE_DENY)
		return rule->kind == ANNOUNCED_RULE_ALLOW ? p->allow : p->deny;
	return rule->rule_class == ACCESS_LIMIT ? p->limits : p->rules;
}

/* Compares two rules of one kind. Several types can share ANNOUNCED_RULE_OTHER. */
static enum access_answer compare_rules(
	const struct access_rule *have, const struct access_rule *want, enum match match)
{
	bool are_local = have->group && want->group, is_kept;

	if (are_local && have->type != want->type)
		return ACCESS_NO;
	if (match == STRICTNESS && are_local && config_middleware_types[want->type]->is_as_strict)
		return config_middleware_types[want->type]->is_as_strict(have->group, want->group);
	if (match == INSTANCE)
		is_kept = are_local && have->group == want->group;
	else
		is_kept = match == KIND || have->digest == want->digest || !have->digest ||
			  !want->digest;
	return is_kept ? ACCESS_YES : ACCESS_NO;
}

/* Both kinds of login have one name. */
static size_t count_named(const struct access_set *s, int kind)
{
	struct access_rule rule;
	size_t n = 0;

	for (size_t at = 0; access_next(s, &at, &rule);)
		n += text_eq(access_rule_name(rule.kind), access_rule_name(kind));
	return n;
}

/* Moves to the largest network that starts right after `p`. Returns false after the last address. */
static bool next_network(struct addr_prefix *p)
{
	for (; p->bits > 0; p->bits--) {
		unsigned last = p->bits - 1u, mask = 128u >> last % 8;

		p->addr.ip[last / 8] ^= (uint8_t)mask;
		if (p->addr.ip[last / 8] & mask)
			return true;
	}
	return false;
}

/* Tests whether the address lists of c->have together refuse every client that `list` refuses. It walks through
 * all addresses, and halves each network that the lists do not treat as a whole. */
static bool refuses_as_many(struct access_comparison *c, const struct access_rule *list)
{
	struct addr_prefix p = {.addr.family = AF_INET};

	while (++c->steps < STEPS_MAX) {
		enum access_answer own = access_admits(c->have, &p);

		if (own != ACCESS_NO && access_rule_admits(list, &p) != ACCESS_YES) {
			if (own == ACCESS_YES)
				return false;
			p.bits++;
		} else if (!next_network(&p)) {
			if (p.addr.family == AF_INET6)
				return true;
			p.addr.family = AF_INET6;
		}
	}
	return false;
}

enum access_answer access_keeps(struct access_comparison *c, const struct access_rule *rule)
{
	enum match match = match_of(&policies[c->policy], rule);
	enum access_answer best = match == IGNORED ? ACCESS_YES : ACCESS_NO;
	struct access_rule own;

	for (size_t at = 0; best != ACCESS_YES && access_next(&c->have, &at, &own);) {
		enum access_answer answer =
			own.kind == rule->kind ? compare_rules(&own, rule, match) : ACCESS_NO;

		if (own.kind == ANNOUNCED_RULE_REFUSAL && c->policy < ACCESS_SAME_INSTANCES)
			answer = ACCESS_YES;
		best = answer > best ? answer : best;
	}
	if (best == ACCESS_NO && match == NUMBER &&
		count_named(&c->have, rule->kind) >= count_named(&c->want, rule->kind))
		return ACCESS_YES;
	if (best == ACCESS_NO && match == STRICTNESS && rule->rule_class == ACCESS_ADDRESS_LIST &&
		refuses_as_many(c, rule))
		return ACCESS_YES;
	return best;
}

int access_first_lacking(struct access_set have, struct access_set want, enum access_policy policy)
{
	struct access_comparison c = {have, want, policy, 0};
	int kind = ACCESS_NOTHING;
	struct access_rule rule;

	for (size_t at = 0; access_next(&want, &at, &rule);)
		if ((kind == ACCESS_NOTHING || rule.kind < kind) &&
			access_keeps(&c, &rule) != ACCESS_YES)
			kind = rule.kind;
	return kind;
}
