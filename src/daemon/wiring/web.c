/* Connects the status server and its login. */
#include "control/lifecycle/handoff_state.h"
#include "control/web/login.h"
#include "control/web/server.h"
#include "daemon/wiring/subsystem.h"

#include <sodium.h>

_Static_assert((int)SESSION_KEY_BYTES == (int)HANDOFF_SECRET_BYTES, "secrets have one size");

static bool open_login(struct subsystems *s)
{
	uint8_t key[HANDOFF_SECRET_BYTES];
	bool inherits =
		handoff_secret(s->saved, "login", key) || handoff_secret(s->saved, "login2", key);

	s->login = login_new(&(struct login_deps){s->base, s->process, s->load, s->user_files,
				     s->setup.verifier},
		inherits ? key : NULL);
	sodium_memzero(key, sizeof(key));
	return s->login != NULL;
}

/* After a sign-out, the key gets a name unknown to versions that would accept the revoked token again. */
static void save(const struct subsystems *s, json_t *state)
{
	bool has_signed_out =
		handoff_save_login(json_object_get(state, "limits"), login_state(s->login));

	handoff_save_secret(state, has_signed_out ? "login2" : "login", login_key(s->login));
}

static void join(struct subsystems *s)
{
	handoff_restore_login(json_object_get(s->saved, "limits"), login_state(s->login));
}

SUBSYSTEM_FREE(login);
const struct subsystem login_subsystem = {
	.open = open_login, .save = save, .join = join, .free = free_login};

static bool open_web_server(struct subsystems *s)
{
	s->web_server = web_server_new(s, s->why, sizeof(s->why));
	return s->web_server != NULL;
}

SUBSYSTEM_HOOK(tick, web_server_tick, web_server);

static void *prepare(struct subsystems *s, struct generation *next)
{
	return web_server_prepare(s->web_server, next->config, s->why, sizeof(s->why));
}

static void roll_back(struct subsystems *s, void *prepared)
{
	(void)s;
	web_server_roll_back(prepared);
}

static void commit(struct subsystems *s, void *prepared)
{
	web_server_commit(s->web_server, prepared);
}

static int each_socket(const struct subsystems *s, sockets_give *give, void *arg)
{
	return web_server_each_socket(s->web_server, give, arg);
}

static void hand_over(struct subsystems *s, sockets_is_taken *is_taken, const void *taken)
{
	(void)is_taken;
	(void)taken;
	web_server_hand_over(s->web_server);
}

/* A response in progress may refer to any subsystem. */
static void close_server(struct subsystems *s)
{
	web_server_free(s->web_server);
	s->web_server = NULL;
}

const struct subsystem web_server_subsystem = {.open = open_web_server,
	.tick = tick,
	.prepare = prepare,
	.abort = roll_back,
	.commit = commit,
	.each_socket = each_socket,
	.hand_over = hand_over,
	.stop = close_server,
	.free = close_server};
