/* Signs dashboard users in, and checks their sessions. Passwords go to the verifier thread. Attempts
 * are limited per source and in total; the limits do not affect users who are signed in. */
#ifndef CONTROL_WEB_LOGIN_H
#define CONTROL_WEB_LOGIN_H

#include "control/core/process.h"
#include "control/web/connection.h"
#include "control/web/session.h"

/* Carries "Basic CREDENTIALS" or "Bearer TOKEN". Unlike Authorization, a browser never adds it by
 * itself, and it does not clash with the `auth` of a status_page route. */
#define LOGIN_HEADER "Aegislb-Authorization"

struct login_deps {
	struct event_base *base;
	const struct process *process;
	struct load *load;
	struct user_files *user_files;
	struct verifier *verifier;
};

/* `inherited` is the old process's login_key(), or NULL. Returns NULL if out of memory. */
struct login *login_new(const struct login_deps *deps, const uint8_t *inherited);

/* Call after the verifier has stopped and the connections are closed. Accepts NULL. */
void login_free(struct login *l);

/* Returns the key that signs sessions, SESSION_KEY_BYTES long. */
const uint8_t *login_key(const struct login *l);

/* Returns the rest of the state that a hot upgrade passes on. */
struct handoff_login *login_state(struct login *l);

/* Checks the request's password and responds with a session token. status.http.actions must be set. */
void login_respond(struct login *l, const struct web_request *q, struct web_response *a);

/* Checks the request's token, and responds with 403 if it is not valid. status.http.actions must be set. */
bool login_check(const struct login *l, const struct web_request *q, struct web_response *a,
	struct session *ret);

/* Revokes the request's token, and responds. status.http.actions must be set. */
void login_sign_out(struct login *l, const struct web_request *q, struct web_response *a);

#endif
