#include "runtime/access/added.h"

#include "config/access/server_sets.h"
#include "http/path.h"
#include "http/paths/readings.h"
#include "runtime/access/inherited.h"
#include "runtime/access/members.h"
#include "runtime/access/spellings.h"

/* --- the list --- */

bool added_rules_include(const struct added_rules *list, const struct access_rule *rule)
{
	for (size_t i = 0; i < list->n; i++)
		if (list->all[i].rule.group == rule->group && list->all[i].rule.type == rule->type)
			return true;
	return false;
}

void added_rules_append(struct added_rules *to, struct added_rule next)
{
	if (added_rules_include(to, &next.rule))
		return;
	if (to->n < ADDED_RULES_MAX)
		to->all[to->n++] = next;
	else
		to->has_failed = true;
}

void added_rules_put(struct added_rules *to, const struct config_route *own, struct added_rule next,
	const struct match_input *in)
{
	struct access_comparison c = {.have = access_of_route(own),
		.want = {.of_route = {1, &next.rule, NULL}},
		.policy = ACCESS_SAME_LIMIT_KINDS};
	struct access_rule current = {0};

	c.have.users = c.want.users = access_current_users(in->snapshot);
	if (access_next(&c.want, &(size_t){0}, &current) &&
		(!current.group || access_keeps(&c, &current) != ACCESS_YES))
		added_rules_append(to, next);
}

void added_rules_list(struct added_rules *to, const struct config_route *r, bool is_block,
	struct match_input *in, struct span path)
{
	added_rules_clear(to);
	for (size_t i = 0; i < r->rules.n; i++)
		if ((r->rules.rules[i].kind == ANNOUNCED_RULE_REFUSAL) == is_block)
			added_rules_append(
				to, (struct added_rule){r->rules.rules[i], r, .host = in->host});
	inherited_find(to, r, in, path);
}

/* --- a request --- */

/* Adds the logins and address lists of the paths that the request spells under another name of its route. */
static __attribute__((noinline)) void search_name(const struct spelling_search *s, struct span name)
{
	struct match_input in = *s->in;
	struct added_rules found;

	in.host = name;
	in.is_other_name = true;
	added_rules_clear(&found);
	spellings_search(&(struct spelling_search){&found, s->own, &in, s->path, s->visit, NULL});
	for (struct added_rule *a = found.all; a < found.all + found.n; a++) {
		a->heir = s->own;
		if (!inherited_is_routed_apart(s->own, a->from, s->in))
			added_rules_append(s->to, *a);
	}
	s->to->has_failed |= found.has_failed;
}

static void search_path(struct spelling_search *s, struct span path)
{
	struct span name;

	s->path = path;
	if (s->own->may_inherit || s->own->may_keep_routers)
		inherited_find(s->to, s->own, s->in, path);
	if (server_sets_backend(s->own, 0) == CONFIG_NO_BACKEND)
		return;
	spellings_search(s);
	for (size_t at = 0;
		s->own->may_inherit && inherited_next_name(s->own, s->in->host, &at, &name);)
		search_name(s, name);
}

void added_rules_search(struct added_rules *to, const struct config_route *own,
	struct match_input *in, struct span path)
{
	search_path(&(struct spelling_search){to, own, in, .visit = spellings_add_rules}, path);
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

	added_rules_clear(to);
	copy.skipped = NULL;
	if (!own->may_get_rules ||
		(server_sets_backend(own, 0) == CONFIG_NO_BACKEND && !own->may_inherit))
		return;
	if (path.n == 0 || path.p[0] != '/') /* OPTIONS * */
		path = span_str("/");
	if (http_path_is_plain(path))
		search_path(&s, path);
	else
		search_readings(&s, path);
}
