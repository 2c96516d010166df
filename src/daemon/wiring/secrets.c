/* Connects the sticky cookie secrets and the user files. */
#include "control/admin/commands/commands.h"
#include "control/lifecycle/handoff_state.h"
#include "control/security/secrets/sticky_secrets.h"
#include "control/security/secrets/user_files.h"
#include "daemon/wiring/subsystem.h"
#include "sticky/sticky.h"

#include <sodium.h>

_Static_assert((int)STICKY_SECRET_BYTES == (int)HANDOFF_SECRET_BYTES, "secrets have one size");

static bool open_sticky_secrets(struct subsystems *s)
{
	uint8_t secret[HANDOFF_SECRET_BYTES];

	s->sticky_secrets = sticky_secrets_new(
		&(struct sticky_secrets_deps){s->base, s->process, s->servers, s->cluster},
		handoff_secret(s->saved, "sticky", secret) ? secret : NULL);
	sodium_memzero(secret, sizeof(secret));
	return s->sticky_secrets != NULL;
}

static void save(const struct subsystems *s, json_t *state)
{
	handoff_save_secret(state, "sticky", sticky_secrets_own(s->sticky_secrets));
}

SUBSYSTEM_FREE(sticky_secrets);
const struct subsystem sticky_secrets_subsystem = {
	.open = open_sticky_secrets, .save = save, .free = free_sticky_secrets};

SUBSYSTEM_OPEN(user_files, s->base, s->process, s->servers);
SUBSYSTEM_POLL(tick, user_files_tick, user_files);
SUBSYSTEM_HOOK(configure, user_files_refresh, user_files);
SUBSYSTEM_PROBLEMS(report, user_files_report_problems, user_files);
SUBSYSTEM_FREE(user_files);
const struct subsystem user_files_subsystem = {.open = open_user_files,
	.tick = tick,
	.configure = configure,
	.problems = report,
	.commands = user_files_commands,
	.free = free_user_files};
