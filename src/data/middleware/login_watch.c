#include "data/middleware/login_watch.h"

#include "base/fnv.h"
#include "data/http/chain.h"
#include "data/io/loop.h"

enum {
	CHECK_MS = 1000,
	MISSING_MS = 1950, /* two scans of the files are 2 s apart, give or take some jitter */
};

const struct users *login_users(const struct loop *loop, const struct config_auth *auth)
{
	const struct users *now =
		auth->file ? snapshot_users(loop_snapshot(loop), auth->file) : NULL;

	return now ? now : auth->users;
}

static uint64_t file_of(const struct config_auth *auth)
{
	const char *path = auth->file ? auth->file : auth->shared_file;

	return path ? fnv64(FNV64_START, span_str(path)) | 1 : 0;
}

static const struct config_auth *find_file(const struct config *c, uint64_t file)
{
	for (const struct config_middleware *m = c->middleware; file && m; m = m->next)
		if (file_of(&m->auth) == file)
			return &m->auth;
	return NULL;
}

static bool lacks_user(const struct login_watch *w, const struct config_auth *auth)
{
	const struct users *users = login_users(w->x->conn->loop, auth);

	return users && !users_problem(users) && !users_file_is_empty(users) &&
	       !users_hash(users, http_exchange_user(w->x));
}

/* Returns the login that no longer has the user, or NULL. After a reload, a login with the same file decides. If
 * there is none, the logins of the request's route do, which follows reloads (http/reload.h). */
static const struct config_auth *find_lacking(struct login_watch *w)
{
	const struct http_exchange *x = w->x;
	const struct generation *newest = loop_newest(x->conn->loop);
	const struct http_chain *chain =
		http_chain_of(http_exchange_generation(x), x->listener, x->route);

	if (w->generation != newest->number) {
		w->generation = newest->number;
		w->auth = find_file(newest->config, w->file);
	}
	if (w->auth)
		return lacks_user(w, w->auth) ? w->auth : NULL;
	for (size_t i = 0; i < chain->n_steps; i++) {
		const struct http_chain_step *step = &chain->steps[i];

		if (step->hooks == &auth_hooks && lacks_user(w, &step->group->auth))
			return &step->group->auth;
	}
	return NULL;
}

/* The time for a polled file is that of its latest scan, because one scan may have caught it half written. */
static bool is_removed(struct login_watch *w)
{
	struct loop *loop = w->x->conn->loop;
	const struct snapshot_auth *files = loop_snapshot(loop)->auth;
	const struct config_auth *auth = find_lacking(w);
	struct mono seen;

	if (!auth) {
		w->missing_since.us = 0;
		return false;
	}
	seen.us = auth->file && files ? files->checked_us : loop_now(loop).us;
	if (w->missing_since.us == 0)
		w->missing_since = seen;
	return mono_reached(seen, mono_add_ms(w->missing_since, MISSING_MS));
}

static void check_later(struct login_watch *w)
{
	struct loop *loop = w->x->conn->loop;

	loop_set_timer(loop, &w->timer, mono_add_ms(loop_now(loop), CHECK_MS));
}

static void on_timer(struct timer *t)
{
	struct login_watch *w = container_of(t, struct login_watch, timer);

	if (http_exchange_user(w->x).n == 0) /* a later login has refused the request */
		return;
	if (is_removed(w))
		w->x->protocol->finish(w->x, END_UNAUTHORIZED);
	else
		check_later(w);
}

void login_watch_start(
	struct login_watch *w, struct http_exchange *x, const struct config_auth *auth)
{
	*w = (struct login_watch){.x = x,
		.file = file_of(auth),
		.auth = auth,
		.generation = http_exchange_generation(x)->number};
	timer_init(&w->timer, on_timer);
	check_later(w);
}

void login_watch_stop(struct login_watch *w)
{
	if (w->x)
		loop_stop_timer(w->x->conn->loop, &w->timer);
}
