/* The interface between the status socket and its command handlers.
 *
 * A handler writes its response to `out` and returns. To stream, it sets `more`, which is called
 * as the client reads until it returns false. To wait for something, it also sets `waiting` and
 * later calls command_resume(). */
#ifndef CONTROL_ADMIN_COMMAND_H
#define CONTROL_ADMIN_COMMAND_H

#include "control/core/command_line.h"
#include "textbuf/textbuf.h"

#include <jansson.h>
#include <stdbool.h>

enum command_level { LEVEL_USER, LEVEL_OPERATOR, LEVEL_ADMIN };

/* The syslog levels that `set severity-output` shows. */
enum command_severity {
	SEVERITY_ERROR = 3,
	SEVERITY_WARNING = 4,
	SEVERITY_NOTICE = 5,
	SEVERITY_INFO = 6
};
enum command_severity_output { SEVERITY_NONE, SEVERITY_AS_NUMBER, SEVERITY_AS_STRING };

/* Settings that last for the connection. */
struct command_session {
	bool prompt;
	bool quit;
	enum command_level level;
	enum command_severity_output severity;
	unsigned timeout_s;
};

struct command {
	const struct command_table *table;
	const void *deps; /* the dependencies of the command's group */
	struct command_session *session;
	const char *args[COMMAND_ARGS_MAX + 1]; /* unused entries are "" */
	unsigned n_args;
	const char *by; /* for the log: "by uid 0 pid 77" */
	bool local;	/* the command ended with `local` */
	struct textbuf *out;

	bool (*more)(struct command *cmd);
	void *state; /* passed to state_free, however the command ends */
	void (*state_free)(void *state);
	bool waiting;
};

struct command_def {
	const char *name;  /* "set server" */
	const char *usage; /* " <bk>/<srv> [opts]", or "" */
	const char *help;
	void (*run)(struct command *cmd);
	enum command_level level; /* the lowest level allowed */
	unsigned flags;
};

enum {
	COMMAND_CHANGES = 1, /* logged, and refused while the process is read-only */
	COMMAND_LOCAL = 2,   /* accepts a trailing `local` */
};

/* Implements `help`. */
void command_help(struct command *cmd);

enum { COMMAND_GROUPS_MAX = 32 };

struct command_group {
	const struct command_def *defs;
	void *deps;
};

/* A zeroed table is empty. */
struct command_table {
	struct command_group groups[COMMAND_GROUPS_MAX];
	unsigned n_groups;
	bool failed; /* an addition ran out of memory */
};

/* Adds a group. Borrows `defs`, which ends with a zeroed entry, and copies `deps`, which may be
 * NULL. */
void command_table_add(struct command_table *table, const struct command_def *defs,
	const void *deps, size_t deps_size);
void command_table_release(struct command_table *table);

/* Looks up and runs the command. `text` is the original line, for the log. If `read_only_reason`
 * is set, it is the response to any change. */
void command_run(struct command *cmd, struct span text, const char *read_only_reason);

/* Ends the command and frees its state. */
void command_end(struct command *cmd);

/* Continues a waiting command. */
void command_resume(struct command *cmd);

/* Returns whether the client has disconnected. A half-close does not count. */
bool command_is_abandoned(struct command *cmd);

/* Write one line, with its severity if the client enabled that. */
void command_reply(struct command *cmd, enum command_severity severity, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
void command_error(struct command *cmd, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* Writes `json` as one line and releases it. NULL reports that memory ran out. */
void command_json(struct command *cmd, json_t *json);

#endif
