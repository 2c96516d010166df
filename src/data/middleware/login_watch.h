/* Ends a WebSocket, a stream or another long request once its basic auth user has been removed.
 *
 * Each admitted request looks its user up once a second. It ends when a valid user file that is not empty has lacked
 * the name for two seconds, so an editor that truncates and rewrites the file closes nothing. */
#ifndef DATA_MIDDLEWARE_LOGIN_WATCH_H
#define DATA_MIDDLEWARE_LOGIN_WATCH_H

#include "data/http/middleware.h"

extern const struct middleware_hooks auth_hooks;

struct login_watch {
	struct timer timer;
	struct http_exchange *x;
	uint64_t file; /* a hash of the user file's path, which outlasts reloads; 0: `entries` */
	const struct config_auth *auth; /* a login with that file in `generation`, or NULL */
	uint32_t generation;
	struct mono missing_since; /* zero while the user exists */
};

/* Starts to watch the user of http_exchange_user(), whom `auth` has admitted. `w` must not move. */
void login_watch_start(
	struct login_watch *w, struct http_exchange *x, const struct config_auth *auth);

/* Accepts a zeroed watch. */
void login_watch_stop(struct login_watch *w);

/* Returns the latest users of a login's file, or those that were loaded with the configuration. */
const struct users *login_users(const struct loop *loop, const struct config_auth *auth);

#endif
