/* Sets of rules, and the questions about a single one. */
#include "config/access/access.h"

#include "config/access/prepare.h"
#include "config/middleware/type.h"
#include "config/routing/condition.h"
#include "tls/certs.h"
#include "tls/mtls_policy.h"

_Static_assert(
	ACCESS_ENCODED_MAX >= ANNOUNCED_RULE_BYTES * ((CONFIG_USES_MAX + 1) * CONFIG_TYPES_MAX + 3),
	"the rules of a listener or a route fit");

/* --- sets --- */

struct access_set access_of_route(const struct config_route *r)
{
	struct access_set s = {0};

	if (r)
		s.of_route = r->rules;
	return s;
}

struct access_set access_of_request(const struct config_listener *l, const struct config_route *r)
{
	struct access_set s = access_of_route(r);

	s.of_listener = l->access->of_requests;
	return s;
}

struct access_set access_of_host(const struct config_listener *l, const struct config_route *r,
	const struct mtls_policy *policy)
{
	struct access_set s = access_of_route(r);

	s.of_listener = l->access->announced;
	if (policy && policy->mode == CLIENT_AUTH_REQUIRED)
		s.certificate = policy->trust->digest | 1;
	return s;
}

const struct mtls_policy *access_client_policy(const struct config_listener *l, struct span host)
{
	return l->tls && l->tls->certs ? mtls_policy_for(certs_policies(l->tls->certs), host)
				       : NULL;
}

struct access_set access_decode(struct span of_listener, struct span of_route)
{
	return (struct access_set){
		.of_listener = {of_listener.n / ANNOUNCED_RULE_BYTES, NULL, of_listener.p},
		.of_route = {of_route.n / ANNOUNCED_RULE_BYTES, NULL, of_route.p}};
}

struct span access_encode(struct access_set s, uint8_t buf[ACCESS_ENCODED_MAX])
{
	struct wire_writer w = wire_write(buf, ACCESS_ENCODED_MAX);
	struct access_rule rule;

	for (size_t at = 0; access_next(&s, &at, &rule);) {
		wire_put_u8(&w, rule.kind);
		wire_put_u64(&w, rule.digest);
	}
	return span_of(buf, wire_written(&w));
}

static const struct config_middleware_type *type_of(const struct access_rule *rule)
{
	static const struct config_middleware_type none;

	return rule->group ? config_middleware_types[rule->type] : &none;
}

/* An announcement tells only limits from other rules. */
static struct access_rule decoded(const uint8_t *bytes)
{
	struct wire_reader r = wire_read(span_of(bytes + 1, ANNOUNCED_RULE_BYTES - 1));

	return (struct access_rule){.kind = bytes[0],
		.rule_class = bytes[0] & ANNOUNCED_RULE_LIMIT ? ACCESS_LIMIT : ACCESS_OTHER_RULE,
		.digest = wire_u64(&r)};
}

bool access_next(const struct access_set *s, size_t *at, struct access_rule *ret)
{
	const struct access_list *const lists[] = {&s->of_listener, &s->of_route};
	size_t i = (*at)++;

	if (s->certificate && i-- == 0) {
		*ret = (struct access_rule){
			ANNOUNCED_RULE_CLIENT_CERT, ACCESS_OTHER_RULE, .digest = s->certificate};
		return true;
	}
	for (size_t k = 0; k < sizeof(lists) / sizeof(lists[0]); i -= lists[k++]->n) {
		if (i >= lists[k]->n)
			continue;
		*ret = lists[k]->rules ? lists[k]->rules[i]
				       : decoded(lists[k]->announced + i * ANNOUNCED_RULE_BYTES);
		if (type_of(ret)->digest_of_users)
			ret->digest = (ret->digest + type_of(ret)->digest_of_users(
							     ret->group, &s->users)) |
				      1;
		return true;
	}
	return false;
}

/* --- whom rules admit --- */

bool access_has(struct access_set s, enum announced_rule kind)
{
	struct access_rule rule;

	for (size_t at = 0; access_next(&s, &at, &rule);)
		if (rule.kind == kind)
			return true;
	return false;
}

enum access_answer access_rule_restricts(const struct access_rule *rule)
{
	return type_of(rule)->restricts ? type_of(rule)->restricts(rule->group) : ACCESS_YES;
}

enum access_answer access_restricts(struct access_set s, unsigned classes)
{
	enum access_answer most = ACCESS_NO;
	struct access_rule rule;

	for (size_t at = 0; access_next(&s, &at, &rule);)
		if (rule.rule_class & classes && access_rule_restricts(&rule) > most)
			most = access_rule_restricts(&rule);
	return most;
}

enum access_answer access_rule_admits(const struct access_rule *rule, const struct addr_prefix *p)
{
	return type_of(rule)->admits ? type_of(rule)->admits(rule->group, p) : ACCESS_YES;
}

enum access_answer access_admits(struct access_set s, const struct addr_prefix *p)
{
	enum access_answer least = ACCESS_YES;
	struct access_rule rule;

	for (size_t at = 0; access_next(&s, &at, &rule);) {
		enum access_answer share = access_rule_admits(&rule, p);

		least = share < least ? share : least;
	}
	return least;
}

const struct addr_prefix *access_rule_networks(const struct access_rule *rule, size_t *ret_n)
{
	*ret_n = 0;
	return type_of(rule)->networks ? type_of(rule)->networks(rule->group, ret_n) : NULL;
}

bool access_admits_few(struct access_set s)
{
	return access_lacks((struct access_set){0}, s, ACCESS_SAME_ADMISSION);
}

bool access_has_rule(struct access_list list)
{
	for (size_t i = 0; i < list.n; i++)
		if (list.rules[i].group && list.rules[i].rule_class != ACCESS_LIMIT)
			return true;
	return false;
}

bool access_is_restricted(const struct config_route *r)
{
	return access_has_rule(r->rules) || config_route_refuses(r);
}

bool access_is_own_rule(const struct config_route *r, const struct access_rule *rule)
{
	return rule->owner == r && rule->group && rule->rule_class != ACCESS_LIMIT;
}

bool access_has_own_rule(const struct config_route *r)
{
	for (size_t i = 0; i < r->rules.n; i++)
		if (access_is_own_rule(r, &r->rules.rules[i]))
			return true;
	return false;
}

bool access_may_be_restricted(const struct config_route *r)
{
	return r->has_unknown_rules ||
	       (r->container && r->match && condition_tests(r->match, CONDITION_CLIENT));
}

bool access_has_content(const struct config_route *r)
{
	/* These two pages tell no more than a response with `healthy_if`. */
	if (config_route_is_status_page(r) &&
		(text_eq(r->path, "/health") || text_eq(r->path, "/ready")))
		return false;
	return config_route_serves_content(r);
}

bool access_is_block(const struct config_route *r)
{
	return config_route_refuses(r) && (r->respond.status < 500 || r->has_unknown_rules) &&
	       (r->path[0] || r->exact || r->match);
}

const char *access_rule_name(int kind)
{
	switch (kind) {
	case ANNOUNCED_RULE_ALLOW:
		return "an allow list";
	case ANNOUNCED_RULE_DENY:
		return "a deny list";
	case ANNOUNCED_RULE_AUTH:
	case ANNOUNCED_RULE_FORWARD_AUTH:
		return "authentication";
	case ANNOUNCED_RULE_CLIENT_CERT:
		return "mutual TLS";
	case ANNOUNCED_RULE_REFUSAL:
		return "an error response";
	case ANNOUNCED_RULE_RATE_LIMIT:
		return "a rate limit";
	case ANNOUNCED_RULE_IN_FLIGHT:
		return "an in-flight limit";
	case ANNOUNCED_RULE_MAX_BODY:
		return "a body size limit";
	case ANNOUNCED_RULE_CHALLENGE:
		return "a challenge";
	case ANNOUNCED_RULE_AUTO_BAN:
		return "an automatic ban rule";
	default:
		return kind & ANNOUNCED_RULE_LIMIT ? "a limit" : "an access rule";
	}
}
