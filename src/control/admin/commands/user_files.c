/* `show user-files`: tells `aegisctl users` where the users are, and which version of each file is loaded. */
#include "control/admin/commands/commands.h"

#include "config/middleware/settings.h"
#include "config/shared.h"
#include "config/users.h"
#include "control/core/json.h"
#include "control/security/secrets/user_files.h"

#include <limits.h>
#include <unistd.h>

static json_t *absolute_path(const char *path)
{
	char cwd[PATH_MAX];

	return path[0] != '/' && getcwd(cwd, sizeof(cwd)) ? json_sprintf("%s/%s", cwd, path)
							  : json_escaped(path);
}

static void run_user_files(struct command *cmd)
{
	const struct config *c = cmd->deps->process->config;
	json_t *seen = json_object(), *files = json_array();

	for (const struct config_middleware *m = c->middleware; m; m = m->next) {
		const char *path = m->auth.file;
		const struct users *u;

		if (!path || json_object_get(seen, path))
			continue;
		json_object_set_new_nocheck(seen, path, json_true());
		u = user_files_current(cmd->deps->user_files, &m->auth);
		json_array_append_new(
			files, json_pack("{s:o,s:I,s:I}", "path", json_escaped(path), "users",
				       (json_int_t)users_count(u), "modified_ns",
				       (json_int_t)users_modified_ns(u)));
		if (!cmd->json)
			textbuf_fmt(cmd->out, "%s: %zu user%s\n", path, users_count(u),
				users_count(u) == 1 ? "" : "s");
	}
	if (cmd->json)
		command_json(
			cmd, json_pack("{s:o,s:s?,s:O}", "configuration", absolute_path(c->file),
				     "shared", c->shared ? c->shared->name : NULL, "files", files));
	else if (json_array_size(files) == 0)
		command_reply(
			cmd, SEVERITY_INFO, "This node's own configuration has no user file.");
	json_decref(files);
	json_decref(seen);
}

const struct command_def user_files_commands[] = {
	{.name = "show user-files",
		.run = run_user_files,
		.flags = COMMAND_JSON,
		.help = "list the user files that this node has loaded from its disk"},
	{0},
};
