#include "config/access/access.h"

#include "config/middleware/type.h"
#include "config/users.h"
#include "tls/mtls_policy.h"

static void put_guard(struct wire_writer *w, unsigned kind, uint64_t digest)
{
	wire_put_u8(w, (uint8_t)kind);
	wire_put_u64(w, digest | 1);
}

static uint64_t digest_of_users(const struct config_auth *auth, const struct access_users *users)
{
	const struct users *now = users && auth->file ? users->find(users->arg, auth->file) : NULL;

	return users_digest(now ? now : auth->users);
}

static void put_group(
	struct wire_writer *w, const struct config_middleware *m, const struct access_users *users)
{
	for (size_t i = 0; m->is_guard && i < config_n_types; i++) {
		const struct config_middleware_type *t = config_middleware_types[i];

		if (m->digests[i])
			put_guard(w, t->kind | (t->guard == GUARD_LIMIT ? ANNOUNCED_RULE_LIMIT : 0),
				m->digests[i] + (t->kind == ANNOUNCED_RULE_AUTH
								? digest_of_users(&m->auth, users)
								: 0));
	}
}

static struct span put_groups(
	struct wire_writer *w, const struct config_middleware *m, const struct access_users *users)
{
	for (size_t i = 0; m && i <= m->n_uses; i++)
		put_group(w, i < m->n_uses ? m->uses[i] : m, users);
	return span_of(w->start, wire_written(w));
}

struct span guards_of_host(const struct config_listener *l, const struct mtls_policy *policy,
	const struct access_users *users, uint8_t buf[GUARDS_BYTES_MAX])
{
	struct wire_writer w = wire_write(buf, GUARDS_BYTES_MAX);

	if (policy && policy->mode == CLIENT_AUTH_REQUIRED)
		put_guard(&w, ANNOUNCED_RULE_CLIENT_CERT, policy->trust->digest);
	if (l->n_allow > 0)
		put_guard(&w, ANNOUNCED_RULE_ALLOW, l->allow_digest);
	if (l->n_deny > 0)
		put_guard(&w, ANNOUNCED_RULE_DENY, l->deny_digest);
	return put_groups(&w, l->middleware, users);
}

struct span guards_of_route(const struct config_route *r, const struct access_users *users,
	uint8_t buf[GUARDS_BYTES_MAX])
{
	struct wire_writer w = wire_write(buf, GUARDS_BYTES_MAX);

	if (config_route_refuses(r) && !config_route_gives_way(r))
		put_guard(&w, ANNOUNCED_RULE_REFUSAL, 0);
	return put_groups(&w, r->middleware, users);
}

/* --- comparison --- */

static bool is_unknown(const uint8_t *guard)
{
	static const uint8_t zero[ANNOUNCED_RULE_BYTES - 1];

	return memcmp(guard + 1, zero, sizeof(zero)) == 0;
}

static bool lists(struct span guards, const uint8_t *guard, bool by_kind)
{
	for (size_t i = 0; i < guards.n; i += ANNOUNCED_RULE_BYTES)
		if (guards.p[i] == guard[0] &&
			(by_kind || memcmp(guards.p + i, guard, ANNOUNCED_RULE_BYTES) == 0 ||
				is_unknown(guard) || is_unknown(guards.p + i)))
			return true;
	return false;
}

bool protection_has(struct protection p, enum announced_rule kind)
{
	const uint8_t guard[ANNOUNCED_RULE_BYTES] = {(uint8_t)kind};

	return lists(p.of_host, guard, true) || lists(p.of_route, guard, true);
}

static bool is_missing(struct protection have, const uint8_t *guard, enum guards_scope scope)
{
	bool is_limit = guard[0] & ANNOUNCED_RULE_LIMIT;
	bool by_kind = scope == GUARDS_KINDS || (scope == GUARDS_LIMIT_KINDS && is_limit);

	if (scope == GUARDS_ADMISSION ? is_limit || guard[0] == ANNOUNCED_RULE_DENY
				      : scope == GUARDS_ACCESS && is_limit)
		return false;
	return !lists(have.of_host, guard, by_kind) && !lists(have.of_route, guard, by_kind);
}

int protection_lacks(struct protection have, struct protection want, enum guards_scope scope)
{
	const struct span parts[] = {want.of_host, want.of_route};
	int kind = GUARDS_NONE;

	for (const struct span *p = parts; p < parts + 2; p++)
		for (size_t i = 0; i < p->n; i += ANNOUNCED_RULE_BYTES)
			if ((kind == GUARDS_NONE || p->p[i] < kind) &&
				is_missing(have, p->p + i, scope))
				kind = p->p[i];
	return protection_has(have, ANNOUNCED_RULE_REFUSAL) ? GUARDS_NONE : kind;
}

bool protection_admits_few(struct protection p)
{
	return protection_lacks((struct protection){0}, p, GUARDS_ADMISSION) != GUARDS_NONE;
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
