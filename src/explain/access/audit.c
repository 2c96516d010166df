#include "explain/access/audit.h"

#include "config/access/prepare.h"
#include "config/access/status_routes.h"
#include "config/load.h"
#include "config/middleware/type.h"
#include "explain/access/internal.h"

/* --- rules that are missing --- */

/* A listener's `allow` replaces the default of private addresses, even if it tests only a proxy. */
static void check_status_page(struct audit *s, struct route_ref w)
{
	if (w.route->has_private_status && !audit_stops_strangers(w) &&
		audit_reach(s, w, &sample_stranger) &&
		!status_routes_lacks_rule(w.listener, w.route, span_str(s->sample->host)) &&
		!audit_listener_is_closed(w.listener, s->sample->host))
		audit_add_sample(s, w, config_route_is_status_page(w.route) && audit_has_paths(w),
			"shows the status page to all visitors of a trusted proxy; add auth or "
			"allow, or set public = true here if this is intended");
}

static void mark_used(struct config_index *used, const struct config_middleware *m)
{
	for (size_t i = 0; m && i < m->n_uses; i++)
		config_index_add(used, (uintptr_t)m->uses[i], span_str(""), 0);
}

static void check_unused(struct audit *s)
{
	struct config_index used = {.arena = s->scratch};
	const struct config *c = s->config;
	bool has_containers = false;

	for (size_t i = 0; i < c->n_listeners; i++)
		has_containers |= c->listeners[i].n_discovered > 0;
	if (c->discovery.socket && !has_containers) /* their labels are not known yet */
		return;
	for (const struct config_middleware *m = c->middleware; m; m = m->next)
		if (!m->name)
			mark_used(&used, m);
	for (const struct config_middleware *m = c->middleware; m && m->name; m = m->next)
		if (m->place.file && config_middleware_admission(m) &&
			config_index_find(&used, (uintptr_t)m, span_str("")) == CONFIG_INDEX_NONE)
			audit_add(s, FINDING_UNPROTECTED, m->place, NULL,
				arena_printf(s->scratch,
					"no request meets the %s of middleware \"%s\", because "
					"nothing uses it on this node; add middleware = [\"%s\"] "
					"to a site%s",
					audit_rule_name(config_middleware_admission(m)->kind),
					m->name, m->name,
					has_containers ? arena_printf(s->scratch,
								 ", or %s@file to a container's "
								 "middlewares label",
								 m->name)
						       : ""));
}

/* --- the search --- */

static void search_file(struct audit *s)
{
	check_unused(s);
	for (struct route_ref w = {0}; audit_next(s->config, &w);) {
		if (audit_is_candidate(w))
			check_status_page(s, w);
		if (access_has_content(w.route))
			audit_check_proxy_lists(s, w);
	}
	audit_find_bypasses(s);
	/* These are only warnings, so they come last and cannot use up the work that finds an error. */
	for (struct route_ref w = {0}; audit_next(s->config, &w);) {
		audit_check_proxy_condition(s, w);
		audit_check_ipv6(s, w);
	}
}

static void search(void *arg)
{
	struct audit *s = arg;
	const struct config *c = s->config;
	bool is_cut_short;

	s->sample = arena_alloc(s->scratch, sizeof(*s->sample));
	if (c->n_listeners > 0)
		s->servers = c->listeners[0].access->servers;
	search_file(s);
	is_cut_short = !audit_spend(s, 0);
	audit_note_rewrites(s);

	/* Containers change without an edit, so they must neither cause nor hide an error in the file. */
	s->sample->sees_containers = true;
	s->work = s->n_findings = 0;
	for (const struct config_listener *l = c->listeners; l < c->listeners + c->n_listeners; l++)
		if (l->mode == MODE_HTTP && l->n_discovered > 0)
			audit_find_in_labels(s, l);
	if (is_cut_short || !audit_spend(s, 0))
		audit_add(s, FINDING_UNPROTECTED,
			(struct config_place){.file = s->config->file, .line = 1}, NULL,
			"the search has reached its limit, so further ones may be unreported");
}

static struct config *run_search(struct config *c, struct config_report *report, bool may_refuse)
{
	struct audit s = {.config = c, .report = report, .may_refuse = may_refuse};

	if (!c)
		return NULL;
	s.last = &c->findings;
	s.scratch = s.reported.arena = s.routes.arena = s.names.arena = arena_try_new();
	if (!s.scratch || !arena_try_both(c->arena, s.scratch, search, &s))
		config_report_warn(report, "out of memory while looking for unprotected routes");
	arena_free(s.scratch);
	if (report->n_errors == 0)
		return c;
	config_free(c);
	return NULL;
}

struct config *audit_check(struct config *c, struct config_report *report)
{
	return run_search(c, report, true);
}

struct config *audit_running(struct config *c, struct config_report *report)
{
	return run_search(c, report, false);
}
