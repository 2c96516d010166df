#include "runtime/access/added.h"

#include "config/access/server_sets.h"
#include "http/path.h"
#include "http/paths/readings.h"
#include "runtime/access/members.h"
#include "runtime/access/routers.h"
#include "runtime/access/spellings.h"

/* --- the list --- */

bool added_rules_include(const struct added_rules *list, const struct access_rule *rule)
{
	for (size_t i = 0; i < list->n; i++)
		if (list->all[i].rule.group == rule->group && list->all[i].rule.type == rule->type)
			return true;
	return false;
}

static void put_once(struct added_rules *to, struct added_rule next)
{
	if (added_rules_include(to, &next.rule))
		return;
	if (to->n < ADDED_RULES_MAX)
		to->all[to->n++] = next;
	else
		to->has_failed = true;
}

void added_rules_put(struct added_rules *to, const struct config_route *own,
	const struct config_route *from, enum added_reason reason, const struct match_input *in)
{
	struct access_comparison c = {.have = access_of_route(own), .want = access_of_route(from)};
	bool blocks = reason == ADDED_FOR_SPELLING
			      ? access_is_block(from)
			      : reason == ADDED_FOR_ROUTER && from->has_unknown_rules;
	struct access_rule rule;

	c.have.users = c.want.users = access_current_users(in->snapshot);
	for (size_t at = 0; access_next(&c.want, &at, &rule);) {
		c.policy = reason == ADDED_FOR_SPELLING || rule.kind == ANNOUNCED_RULE_DENY
				   ? ACCESS_SAME_RULES
				   : ACCESS_SAME_KINDS;
		if ((rule.kind == ANNOUNCED_RULE_REFUSAL) == blocks &&
			(rule.rule_class == ACCESS_LIMIT) == (reason == ADDED_FOR_REWRITE) &&
			access_keeps(&c, &rule) != ACCESS_YES)
			put_once(to, (struct added_rule){rule, from, reason});
	}
}

/* --- a request --- */

static void search_path(struct spelling_search *s, struct span path)
{
	const struct config_route *router =
		access_kept_router(s->own, s->in, path, &s->to->has_failed);

	if (router)
		added_rules_put(s->to, s->own, router, ADDED_FOR_ROUTER, s->in);
	s->path = path;
	spellings_search(s);
}

static __attribute__((noinline)) void search_readings(struct spelling_search *s, struct span path)
{
	struct http_readings readings;

	if (!http_readings_list(path, &readings)) {
		s->to->has_failed = true;
		return;
	}
	for (size_t i = 0; i < readings.n; i++)
		search_path(s, readings.paths[i]);
}

void added_rules_find(
	struct added_rules *to, const struct config_route *own, const struct match_input *in)
{
	struct match_input copy = *in;
	struct spelling_search s = {
		.to = to, .own = own, .in = &copy, .visit = spellings_add_rules};
	struct span path = in->request->path;

	to->n = 0;
	to->has_failed = false;
	copy.skipped = NULL;
	if (!own->may_get_rules || server_sets_backend(own, 0) == CONFIG_NO_BACKEND)
		return;
	if (path.n == 0 || path.p[0] != '/') /* OPTIONS * */
		path = span_str("/");
	if (http_path_is_plain(path))
		search_path(&s, path);
	else
		search_readings(&s, path);
}
