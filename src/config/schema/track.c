/* Reads the entries of cluster.track. */
#include "config/schema/groups.h"

#include "config/health.h"
#include "config/reader/units.h"

#include <stdio.h>

enum { COMMAND_MAX = 4096, INTERVAL_MS = 1000 };

#define COMMAND_EXPECTED "a shell command"

static void read_command(
	struct config_reader *r, const config_setting_t *s, enum config_need kind, void *to)
{
	const char *command = config_read_text(r, s, COMMAND_MAX, COMMAND_EXPECTED);

	if (command && !command[strspn(command, " \t\r\n")])
		config_error_found(r, s, COMMAND_EXPECTED);
	config_need(r->errors, kind, command);
	memcpy(to, &command, sizeof(command));
}

void config_read_check_command(struct config_reader *r, const config_setting_t *s, void *to)
{
	read_command(r, s, NEED_CHECK, to);
}

void config_read_notify_command(struct config_reader *r, const config_setting_t *s, void *to)
{
	read_command(r, s, NEED_NOTIFY_COMMAND, to);
}

static void read_tracked_command(struct config_reader *r, const config_setting_t *s, void *to)
{
	read_command(r, s, NEED_TRACK, to);
}

static const struct config_key track_keys[] = {
	{.name = "name", .type = CONFIG_NAME, CONFIG_MEMBER(config_track, name)},
	CONFIG_KEY("command", CONFIG_OWN, config_track, command, .read = read_tracked_command,
		.required = true, .expected = COMMAND_EXPECTED, .secret = SECRET_ARGUMENTS),
	CONFIG_KEY_DURATION("interval", config_track, interval_ms, 50, CONFIG_DAY_MS),
	CONFIG_KEY_DURATION("timeout", config_track, timeout_ms, 10, CONFIG_DAY_MS),
	CONFIG_KEY_NUMBER("fall", config_track, fall, 1, 1000),
	CONFIG_KEY_NUMBER("rise", config_track, rise, 1, 1000),
	CONFIG_KEY("required", CONFIG_FLAG, config_track, required),
	{0},
};

void config_read_track(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_track *track = to;
	char name[32];

	/* The command may contain a secret, so messages use the name. */
	snprintf(name, sizeof(name), "track[%d]",
		config_setting_name(s) ? 0 : config_setting_index(s));
	*track = (struct config_track){.name = arena_strdup(r->arena, name),
		.interval_ms = INTERVAL_MS,
		.required = true,
		.fall = 1,
		.rise = 1};
	if (config_setting_is_group(s))
		config_read_group(r, s, track_keys, track);
	else
		read_tracked_command(r, s, &track->command);
	if (track->timeout_ms == 0)
		track->timeout_ms = track->interval_ms;
}
