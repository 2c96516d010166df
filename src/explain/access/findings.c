/* The limits, results and common questions of the audit. */
#include "explain/access/internal.h"

#include "config/routing/nodes.h"
#include "wording/check_output.h"

enum { FINDINGS_MAX = 1000, WORK_MAX = 20000000 };

/* The removal of a dead container's address waits for the search, and anyone's image can have labels. */
enum { LABEL_WORK_MAX = WORK_MAX / 10 };

bool audit_next(const struct config *c, struct route_ref *w)
{
	size_t at = w->route ? (size_t)(w->listener - c->listeners) : 0;
	size_t next = w->route ? (size_t)(w->route - w->listener->routes) + 1 : 0;

	for (; at < c->n_listeners; at++, next = 0) {
		const struct config_listener *l = &c->listeners[at];

		if (l->mode == MODE_HTTP && next < l->n_routes - l->n_discovered) {
			*w = (struct route_ref){l, &l->routes[next]};
			return true;
		}
	}
	return false;
}

bool audit_spend(struct audit *s, size_t work)
{
	s->work += work;
	return s->work < (s->sample->sees_containers ? LABEL_WORK_MAX : WORK_MAX) &&
	       s->n_findings < FINDINGS_MAX;
}

void audit_add(struct audit *s, enum finding_kind kind, struct config_place at, const char *host,
	const char *text)
{
	struct arena *arena = s->config->arena;
	struct audit_finding *finding = arena_alloc(arena, sizeof(*finding));

	finding->place = arena_printf(arena, "%s:%u", at.file, at.line);
	finding->host = host ? arena_strdup(arena, host) : NULL;
	finding->text = arena_strdup(arena, text);
	finding->kind = kind;
	*s->last = finding;
	s->last = &finding->next;
	if (kind == FINDING_INHERITED)
		return;
	s->n_findings++;
	config_report_warn(s->report,
		arena_printf(s->scratch, "%s: unprotected route: %s", finding->place, text));
}

void audit_add_sample(struct audit *s, struct route_ref open, bool is_error, const char *predicate)
{
	struct config_place at = {.file = open.route->file, .line = (unsigned)open.route->line};
	const char *text = arena_printf(s->scratch, "%s %s",
		sample_describe(s->sample, open.listener, s->scratch), predicate);

	if (!is_error || !s->may_refuse || audit_depends_on_star(open))
		return audit_add(s, FINDING_UNPROTECTED, at, s->sample->host, text);
	s->n_findings++;
	config_report_fail(s->report,
		arena_printf(s->scratch, "%s:%u: unprotected route: %s", at.file, at.line, text));
}

bool audit_is_reported(const struct audit *s, struct route_ref restricted, struct route_ref open)
{
	uintptr_t id = (uintptr_t)open.route;

	return config_index_find(&s->reported, (uintptr_t)restricted.route,
		       span_of(&id, sizeof(id))) != CONFIG_INDEX_NONE;
}

static bool add_pair(struct audit *s, uintptr_t scope, const struct config_route *open)
{
	uintptr_t id = (uintptr_t)open;

	if (config_index_find(&s->reported, scope, span_of(&id, sizeof(id))) != CONFIG_INDEX_NONE)
		return false;
	config_index_add(&s->reported, scope,
		span_of(memcpy(arena_alloc(s->scratch, sizeof(id)), &id, sizeof(id)), sizeof(id)),
		0);
	return true;
}

void audit_mark_reported(struct audit *s, struct route_ref restricted, struct route_ref open)
{
	add_pair(s, (uintptr_t)restricted.route, open.route);
}

bool audit_is_first_try(struct audit *s, struct route_ref restricted, struct route_ref open)
{
	return add_pair(s, (uintptr_t)restricted.route + 1, open.route);
}

void audit_add_note(struct audit *s, struct route_ref open, const struct added_rule *kept)
{
	const struct config_route *from = kept->from;

	if (s->n_notes == FINDINGS_MAX || !add_pair(s, (uintptr_t)from + 2, open.route))
		return;
	s->n_notes++;
	audit_add(s, FINDING_INHERITED,
		(struct config_place){.file = open.route->file, .line = (unsigned)open.route->line},
		NULL,
		arena_printf(s->scratch, "%s %s the %s %s; %s",
			sample_describe(s->sample, open.listener, s->scratch),
			kept->reason == ADDED_FOR_REWRITE ? CHECK_OUTPUT_REWRITTEN
							  : CHECK_OUTPUT_INHERITS,
			audit_rule_name(kept->rule.kind),
			audit_is_router((struct route_ref){open.listener, from})
				? arena_printf(s->scratch, "in the labels of container %s",
					  audit_container(from))
				: arena_printf(
					  s->scratch, "at %s", audit_line(s, from, open.route)),
			kept->reason == ADDED_FOR_REWRITE
				? "to open one such path, give it a route with exact = true; and "
				  "the "
				  "same rewrite"
				: "to drop that, add public = true; to this route"));
}

bool audit_depends_on_star(struct route_ref w)
{
	const struct config_middleware *chain[CONFIG_CHAIN_MAX];

	for (size_t i = config_middleware_chain(w.listener, w.route, chain); i-- > 0;)
		if (chain[i]->rewrite.has_star)
			return true;
	return w.route->is_starred || w.route->inherits_from_star;
}

bool audit_has_paths(struct route_ref w)
{
	const struct config_route *first = config_route_site(w.route) + 1;

	return first < w.listener->routes + w.listener->n_routes && first->nesting > 0;
}

const char *audit_mark_advice(struct route_ref open)
{
	/* In `paths`, the mark also drops the rules that the entry has now. */
	return open.route->nesting && audit_is_restricted(open)
		       ? ", or, if this is intended, set public = true here and repeat the "
			 "inherited access rules that should stay"
		       : ", or set public = true here if this is intended";
}

const char *audit_line(
	struct audit *s, const struct config_route *r, const struct config_route *from)
{
	return text_eq(r->file, from->file)
		       ? arena_printf(s->scratch, "line %d", r->line)
		       : arena_printf(s->scratch, "line %d of %s", r->line, r->file);
}

static bool share_node(const struct config_route *a, const struct config_route *b)
{
	for (size_t i = 0; i < a->n_nodes; i++)
		if (!config_route_leaves_out(b, a->nodes[i]))
			return true;
	return a->n_nodes == 0;
}

bool audit_share_servers(
	const struct audit *s, const struct config_route *a, const struct config_route *b)
{
	for (size_t i = 0; i < config_route_n_backends(b); i++)
		if (server_sets_lead_to(s->servers, a, config_route_backend(b, i),
			    s->sample->sees_containers) &&
			(!s->servers[config_route_backend(b, i)].is_local || share_node(a, b)))
			return true;
	return false;
}

bool audit_is_candidate(struct route_ref w)
{
	return !w.route->is_public && access_has_content(w.route);
}

bool audit_reach(struct audit *s, struct route_ref w, const struct addr *client)
{
	for (size_t i = 0; i == 0 || i < w.route->n_names; i++) {
		struct sample_plan plan = {.host = w.route->n_names > 0 ? w.route->names[i] : NULL,
			.client = *client,
			.routes = {w.route}};

		for (unsigned n = 0; audit_spend(s, WORK_TRY) && sample_make(s->sample, &plan, n);
			n++)
			if (sample_route(s->sample, w.listener, &plan) == w.route &&
				addr_ip_eq(&s->sample->client, client))
				return audit_admits(w, client);
	}
	return false;
}
