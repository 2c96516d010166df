#include "control/security/secrets/user_files.h"

#include "base/mono.h"
#include "config/middleware/settings.h"
#include "config/users.h"
#include "control/backends/servers/servers.h"
#include "control/core/problems/problems.h"
#include "control/core/subsystem.h"
#include "control/core/timer.h"
#include "log/log.h"

#include <event2/event.h>
#include <stdlib.h>
#include <string.h>

enum { LOOK_S = 2, COMPLAINT_MS = 60000 };

struct user_files {
	const struct subsystems *deps;
	struct event *timer;
	struct snapshot_auth *served; /* holds one reference; may be NULL */
	struct mono complained;	      /* us 0: never */
	/* The last file of `served` that could not be reloaded, or NULL. */
	const struct users *outdated;
	char why_outdated[USERS_WHY_MAX];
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

/* Returns the current users, reloading the file if it changed. */
static struct users *renew(struct user_files *f, const struct config_auth *auth, bool *ret_changed)
{
	struct users *before = find(f->served, auth->file), *now;
	char why[USERS_WHY_MAX];

	if (!before) {
		*ret_changed = true;
		before = auth->users;
	}
	if (!users_are_stale(before))
		return users_use(before);
	now = users_reload(auth->file, why);
	if (!now) {
		f->outdated = before;
		memcpy(f->why_outdated, why, sizeof(why));
		log_failure(f, auth->file, why, "keeping the previous users");
		return users_use(before);
	}
	*ret_changed = true;
	f->complained = (struct mono){0};
	if (users_problem(now))
		log_failure(f, auth->file, users_problem(now), effect_of(now));
	if (users_warning(now))
		log_warning("auth", "%s: %s", auth->file, users_warning(now));
	log_notice("auth", "%s reloaded: %zu user%s", auth->file, users_count(now),
		users_count(now) == 1 ? "" : "s");
	return now;
}

/* --- all of them --- */

static bool add_files(struct user_files *f, struct snapshot_auth *next)
{
	const struct config *c = f->deps->process->config;
	bool changed = false;

	f->outdated = NULL;
	for (const struct config_middleware *m = c->middleware; m; m = m->next)
		if (m->auth.file && !find(next, m->auth.file))
			next->all[next->n++] = renew(f, &m->auth, &changed);
	return changed || (f->served && f->served->n != next->n);
}

static bool refresh(struct user_files *f)
{
	struct snapshot_auth *next = snapshot_auth_new(count_files(f->deps->process->config));

	if (!next)
		return false;
	if (!add_files(f, next)) {
		snapshot_auth_drop(next);
		return true;
	}
	snapshot_auth_drop(f->served);
	f->served = next;
	servers_set_auth(f->deps->servers, snapshot_auth_use(next));
	return true;
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	refresh(arg);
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

struct user_files *user_files_new(const struct subsystems *deps)
{
	struct user_files *f = calloc(1, sizeof(*f));

	if (!f)
		return NULL;
	f->deps = deps;
	f->timer = event_new(deps->base, -1, EV_PERSIST, on_timer, f);
	if (refresh(f) && f->timer && timer_add_ms(f->timer, LOOK_S * 1000) == 0)
		return f;
	user_files_free(f);
	return NULL;
}

void user_files_free(struct user_files *f)
{
	if (!f)
		return;
	event_free_if(f->timer);
	snapshot_auth_drop(f->served);
	free(f);
}
