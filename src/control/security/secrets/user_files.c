#include "control/security/secrets/user_files.h"

#include "base/mono.h"
#include "config/middleware/settings.h"
#include "config/users.h"
#include "control/backends/servers/servers.h"
#include "control/core/file_poller.h"
#include "control/core/problems/problems.h"
#include "log/log.h"

#include <stdlib.h>
#include <string.h>

enum { LOOK_S = 2, COMPLAINT_MS = 60000 };

/* The result of polling one file. */
struct users_reading {
	bool is_stale;
	struct users *now; /* NULL if nothing new was loaded; see `why` */
	char why[USERS_WHY_MAX];
};

struct user_files {
	struct user_files_deps deps;
	unsigned ticks;
	struct snapshot_auth *served; /* holds one reference; may be NULL */
	struct mono complained;	      /* us 0: never */
	/* The last file of `served` that could not be reloaded, or NULL. */
	const struct users *outdated;
	char why_outdated[USERS_WHY_MAX];

	struct thread_job scan;
	struct snapshot_auth *scanned; /* `served` when the scan began */
	struct mono scanned_at;
	struct users_reading *readings; /* by index in `scanned` */
};

/* --- configured files --- */

static size_t count_files(const struct config *c)
{
	size_t n = 0;

	for (const struct config_middleware *m = c->middleware; m; m = m->next)
		n += m->auth.file != NULL;
	return n;
}

static struct users *find(const struct snapshot_auth *a, const char *path)
{
	for (size_t i = 0; a && i < a->n; i++)
		if (strcmp(users_path(a->all[i]), path) == 0)
			return a->all[i];
	return NULL;
}

/* --- one file --- */

static const char *effect_of(const struct users *u)
{
	return users_count(u) > 0 ? "only its valid lines apply" : "nobody can log in";
}

static void log_failure(struct user_files *f, const char *path, const char *why, const char *effect)
{
	struct mono now = mono_now();

	if (f->complained.us && !mono_reached(now, mono_add_ms(f->complained, COMPLAINT_MS)))
		return;
	f->complained = now;
	log_warning("auth",
		"the users of %s cannot be loaded: %s; %s; fix the file, which is checked every %d "
		"s",
		path, why, effect, LOOK_S);
}

static void log_reloaded(struct user_files *f, const struct users *now)
{
	f->complained = (struct mono){0};
	if (users_problem(now))
		log_failure(f, users_path(now), users_problem(now), effect_of(now));
	if (users_warning(now))
		log_warning("auth", "%s: %s", users_path(now), users_warning(now));
	log_notice("auth", "%s reloaded: %zu user%s", users_path(now), users_count(now),
		users_count(now) == 1 ? "" : "s");
}

/* Returns the latest version of a file, from the configuration or from a scan. */
static struct users *latest(struct user_files *f, const struct config_auth *auth)
{
	struct users *before = find(f->served, auth->file);

	if (before && !users_supersede(auth->users, before))
		return before;
	if (before)
		log_reloaded(f, auth->users);
	return auth->users;
}

/* --- all of them --- */

/* Publishes `next` if it differs, and otherwise frees it. */
static void serve(struct user_files *f, struct snapshot_auth *next)
{
	bool changed = next->n != (f->served ? f->served->n : 0);

	for (size_t i = 0; i < next->n; i++)
		changed |= find(f->served, users_path(next->all[i])) != next->all[i];
	if (!changed) {
		snapshot_auth_drop(next);
		return;
	}
	snapshot_auth_drop(f->served);
	f->served = next;
	servers_set_auth(f->deps.servers, snapshot_auth_use(next));
}

static bool refresh(struct user_files *f)
{
	const struct config *c = f->deps.process->config;
	struct snapshot_auth *next = snapshot_auth_new(count_files(c));

	if (!next)
		return false;
	for (const struct config_middleware *m = c->middleware; m; m = m->next)
		if (m->auth.file && !find(next, m->auth.file))
			next->all[next->n++] = users_use(latest(f, &m->auth));
	if (f->outdated && find(next, users_path(f->outdated)) != f->outdated)
		f->outdated = NULL;
	next->checked_us = mono_now().us;
	serve(f, next);
	return true;
}

/* --- scanning for changed files --- */

/* Runs on a background thread. */
static void scan_files(void *arg)
{
	struct user_files *f = arg;

	f->scanned_at = mono_now();
	for (size_t i = 0; i < f->scanned->n; i++) {
		struct users_reading *r = &f->readings[i];

		r->is_stale = users_are_stale(f->scanned->all[i]);
		if (r->is_stale)
			r->now = users_reload(users_path(f->scanned->all[i]), r->why);
	}
}

static void free_scan(struct user_files *f)
{
	for (size_t i = 0; i < f->scanned->n; i++)
		users_drop(f->readings[i].now);
	free(f->readings);
	snapshot_auth_drop(f->scanned);
}

/* Returns the users that follow `before`. */
static struct users *renew(
	struct user_files *f, struct users *before, const struct users_reading *r)
{
	if (r->now) {
		log_reloaded(f, r->now);
		return r->now;
	}
	if (r->is_stale) {
		f->outdated = before;
		memcpy(f->why_outdated, r->why, sizeof(r->why));
		log_failure(f, users_path(before), r->why, "keeping the previous users");
	}
	return before;
}

/* If a reload has changed the files meanwhile, or memory runs out, the next scan finds the changes. */
static void on_scanned(void *arg)
{
	struct user_files *f = arg;
	struct snapshot_auth *next =
		f->scanned == f->served ? snapshot_auth_new(f->served->n) : NULL;

	if (next) {
		f->outdated = NULL;
		for (size_t i = 0; i < f->served->n; i++)
			next->all[next->n++] =
				users_use(renew(f, f->served->all[i], &f->readings[i]));
		serve(f, next);
		f->served->checked_us = f->scanned_at.us;
	}
	free_scan(f);
}

void user_files_tick(struct user_files *f, struct file_poller *poller)
{
	if (++f->ticks % LOOK_S != 0)
		return;
	refresh(f); /* repeats one that ran out of memory */
	if (!f->served || f->served->n == 0 || f->scan.is_running)
		return;
	f->readings = calloc(f->served->n, sizeof(*f->readings));
	if (!f->readings)
		return;
	f->scanned = snapshot_auth_use(f->served);
	file_poller_add(poller, &f->scan);
}

void user_files_refresh(struct user_files *f)
{
	refresh(f);
}

const struct users *user_files_current(const struct user_files *f, const struct config_auth *auth)
{
	const struct users *now = auth->file ? find(f->served, auth->file) : NULL;

	return now ? now : auth->users;
}

PROBLEM_KIND(users_unloadable, PROBLEM_WARNING,
	"A changed user file does not load, in whole or in part.", "Correct the file.");

void user_files_report_problems(const struct user_files *f, struct problems *list)
{
	for (size_t i = 0; f && f->served && i < f->served->n; i++) {
		const struct users *u = f->served->all[i];
		const char *why = u == f->outdated ? f->why_outdated : users_problem(u);

		if (why)
			problems_add(list, &problem_users_unloadable, users_path(u),
				"cannot be loaded: %s; %s", why,
				u == f->outdated ? "the previous users still apply" : effect_of(u));
	}
}

struct user_files *user_files_new(const struct user_files_deps *deps)
{
	struct user_files *f = calloc(1, sizeof(*f));

	if (!f)
		return NULL;
	f->deps = *deps;
	if (thread_job_init(&f->scan, deps->base, scan_files, on_scanned, f) && refresh(f))
		return f;
	user_files_free(f);
	return NULL;
}

void user_files_free(struct user_files *f)
{
	if (!f)
		return;
	if (thread_job_release(&f->scan))
		free_scan(f);
	snapshot_auth_drop(f->served);
	free(f);
}
