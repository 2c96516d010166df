/* Reports traffic that a built-in check refuses, although the operator may want it served. */
#include "control/monitoring/problem_sources/sources.h"

#include "config/access/prepare.h"
#include "config/access/rewrites.h"
#include "control/monitoring/failures/advice.h"
#include "control/monitoring/failures/failures.h"
#include "files/causes.h"
#include "runtime/route.h"

#include <stdio.h>

/* A notice, because the refusal is often wanted, and any client can cause one. */
PROBLEM_KIND(rewrite_refused, PROBLEM_NOTICE,
	"A route can rewrite requests to a path that [another route "
	"protects](routing.md#rewrites-and-access-rules). They get 403.",
	"To serve them, add a route with the same access rules. One with an exact path opens that "
	"path to all its clients.");
PROBLEM_KIND(proxy_refused, PROBLEM_WARNING,
	"A program on a balancer sent PROXY headers without a valid signature in the last 5 "
	"minutes. A notice below 5 headers.",
	"Give that proxy its own source address, and add that to `accept_proxy`. Any program there "
	"can then claim any client address.");
PROBLEM_KIND(files_denied, PROBLEM_WARNING,
	"In the last 5 minutes, the system refused to open a [static file](static-files.md) that "
	"everyone may read. A notice below 5 requests.",
	"Landlock cannot handle eCryptfs, so move the folder out of it. On another file system, "
	"check the group's permissions, ACLs, SELinux and AppArmor.");

enum { DENIALS_MIN = 5 };

/* `owner` is NULL if it is unknown. */
static void report_rewrite(const struct config_listener *l, const char *host, const char *path,
	const struct config_route *owner, struct problems *list)
{
	char subject[PROBLEM_TEXT_SIZE], owner_name[PROBLEM_TEXT_SIZE] = "another route";
	struct problem p = problem_rewrite_refused;

	p.affects = host;
	snprintf(subject, sizeof(subject), "%s%s", host, path);
	if (owner && !route_is_discovered(l, (int)(owner - l->routes)))
		snprintf(owner_name, sizeof(owner_name), "the route at line %d", owner->line);
	else if (owner && owner->container)
		snprintf(owner_name, sizeof(owner_name), "container %s", owner->container);
	problems_add(list, &p, subject,
		"listener %s responds with 403 if the rewrite leads to a path that %s protects: to "
		"serve such requests, give them a route with the same access rules, or define a "
		"route with an exact path beside the protected one, which opens that path to all "
		"clients of the new route",
		l->name, owner_name);
}

static const char *public_path(const struct config_route *r)
{
	return r->private_path ? "" : r->path;
}

static bool may_be_route_of(const struct config_route *r, const struct failure *f)
{
	bool has_host = !f->is_named;

	for (size_t i = 0; i < r->n_names; i++)
		has_host |= strcmp(r->names[i], f->host) == 0;
	return has_host && strncmp(public_path(r), f->path, sizeof(f->path) - 1) == 0;
}

/* Loading does not foresee every refusal, for example if two names resolve to one server. */
static bool is_foreseen(const struct config_listener *l, const struct failure *f)
{
	for (const struct refused_rewrite *r = l->access->refused; r; r = r->next)
		if (may_be_route_of(r->route, f))
			return true;
	return false;
}

/* A correct exact route still refuses variants of its path, such as "/health;x". That needs no fix. */
static bool has_exact_route(const struct config_listener *l, const struct failure *f)
{
	bool found = false;

	for (const struct config_route *r = l->routes; r < l->routes + l->n_routes; r++) {
		if (!may_be_route_of(r, f))
			continue;
		if (!r->exact)
			return false;
		found = true;
	}
	return found;
}

static void report_headers(
	const struct config_listener *l, const struct failure_row *row, struct problems *list)
{
	const struct failure *f = &row->failure;
	struct problem p = problem_proxy_refused;
	char ip[ADDR_TEXT_MAX];

	/* Workers set the key only for a balancer's address. A reload may have admitted it since. */
	if (!f->key[0] || !l->accept_cluster ||
		addr_in_any(&f->client, l->accept_proxy, l->n_accept_proxy))
		return;
	if (row->recent < ERRORS_MIN)
		p.severity = PROBLEM_NOTICE;
	problems_add(list, &p, l->name,
		"refused PROXY headers without a valid signature from %s, a balancer (%u in 5 "
		"minutes): if another proxy runs there, give it its own source address and add "
		"that to accept_proxy (any program there can then claim any client address); "
		"behind NAT, set cluster.advertise",
		addr_format_ip(&f->client, ip), row->recent);
}

void problems_of_refusals(
	const struct subsystems *deps, const struct config_listener *l, struct problems *list)
{
	uint64_t now_ms = mono_now().us / 1000;
	bool has_unnamed = false;
	struct failure_row row;

	if (!l->accept_cluster && !l->access->rewrites)
		return;
	for (const struct refused_rewrite *r = l->access->refused; r; r = r->next)
		report_rewrite(l, r->route->n_names > 0 ? r->route->names[0] : "*",
			public_path(r->route), r->owner, list);
	for (size_t i = 0; i < FAILURE_KINDS_MAX; i++) {
		const struct failure *f = &row.failure;

		if (!failure_table_row(failures_table(deps->failures), i, now_ms, &row) ||
			row.recent == 0 ||
			strncmp(l->name, f->listener, sizeof(f->listener) - 1) != 0)
			continue;
		if (failure_reason(f) == END_PROXY_REFUSED)
			report_headers(l, &row, list);
		if (failure_reason(f) != END_REWRITE_REFUSED || is_foreseen(l, f) ||
			has_exact_route(l, f))
			continue;
		if (f->is_named || !has_unnamed) /* invented hosts must not fill the list */
			report_rewrite(l, f->is_named ? f->host : "*", f->path, NULL, list);
		has_unnamed |= !f->is_named;
	}
}

void problems_of_denied_files(const struct subsystems *deps, struct problems *list)
{
	const struct files_cause_text *denied = &files_causes[FILES_CAUSE_DENIED];
	uint64_t now_ms = mono_now().us / 1000;
	struct problem p = problem_files_denied;
	struct failure_row row;

	for (size_t i = 0; i < FAILURE_KINDS_MAX; i++) {
		const struct failure *f = &row.failure;

		if (!failure_table_row(failures_table(deps->failures), i, now_ms, &row) ||
			row.recent == 0 || !text_eq(f->clue.name, CLUE_FILE) ||
			!text_eq(f->clue.text, denied->name))
			continue;
		if (row.recent < DENIALS_MIN)
			p.severity = PROBLEM_NOTICE;
		/* One is enough, and invented hosts must not fill the list. */
		return problems_add(list, &p, f->backend, "%s: %s", denied->text, denied->cure);
	}
}
