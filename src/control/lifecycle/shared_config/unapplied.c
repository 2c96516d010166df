/* Lists a file that was edited after its revision was applied. A load finds those that the daemon can see,
 * and `aegisctl reload` reports the others. */
#include "control/lifecycle/shared_config/internal.h"

#include "base/escape.h"
#include "config/shared.h"
#include "control/core/problems/problems.h"
#include "control/core/process.h"
#include "revision/sources.h"

#include <sodium.h>

PROBLEM_KIND(shared_unapplied, PROBLEM_WARNING,
	"A start or a reload found that a file of the shared configuration was edited after the "
	"last apply. The edit has no effect.",
	"Run `aegisctl apply --edited`. To drop the edit, restore or delete the file, and reload.");

void shared_report_unapplied(const struct shared_config *sc, struct problems *list)
{
	const struct config_shared *shared = sc->deps.process->config->shared;
	const char *path = shared->unapplied;

	if (!path && sc->unapplied[0] &&
		memcmp(sc->unapplied_id, shared->id.bytes, ROLLOUT_ID_BYTES) == 0)
		path = sc->unapplied;
	if (path)
		problems_add(list, &problem_shared_unapplied, sc->name, "%s " SOURCES_CHANGED_TEXT,
			path);
}

void shared_note_unapplied(struct shared_config *sc, struct command *cmd)
{
	const struct config_shared *shared = sc ? sc->deps.process->config->shared : NULL;
	const char *word = cmd->args[2];
	char path[SOURCES_PATH_SIZE] = "";

	if (!shared || shared->bytes.n == 0)
		return command_error(cmd, "This node runs no revision of a shared configuration.");
	if (!text_eq(word, "none") && sodium_hex2bin((uint8_t *)path, sizeof(path) - 1, word,
					      strlen(word), NULL, NULL, NULL) != 0)
		return command_error(cmd, "Expected \"none\" or a path in hexadecimal.");
	if (word[0]) {
		escape_copy(sc->unapplied, sizeof(sc->unapplied), path);
		memcpy(sc->unapplied_id, shared->id.bytes, ROLLOUT_ID_BYTES);
	}
	textbuf_fmt(cmd->out, "%s\n", sc->name);
}
