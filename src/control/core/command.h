/* The interface between the status socket and its command handlers.
 *
 * A handler writes its response to `out` and returns. To stream, it sets `more`, which is called
 * as the client reads until it returns false. To wait for something, it also sets `waiting` and
 * later calls command_resume(). */
#ifndef CONTROL_CORE_COMMAND_H
#define CONTROL_CORE_COMMAND_H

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
	const struct subsystems *deps;
	struct command_session *session;
	const char *args[COMMAND_ARGS_MAX + 1]; /* unused entries are "" */
	unsigned n_args;
	const char *by; /* for the log: "by uid 0 pid 77" */
	bool local;	/* the command ended with `local` */
	bool json;	/* the client asked for JSON; that word is not in `args` */
	struct textbuf *out;
	size_t n_items; /* written by command_json_item() */

	bool (*more)(struct command *cmd);
	void *state; /* passed to state_free, however the command ends */
	void (*state_free)(void *state);
	bool waiting;

	/* Set by the client's connection. */
	void (*wake)(struct command *cmd);
	bool (*is_abandoned)(
		struct command *cmd); /* the client has gone; a half-close does not count */
};

struct command_def {
	const char *name;  /* "set server" */
	const char *usage; /* the arguments, such as " <bk>/<srv> [opts]", or NULL for none */
	const char *help;
	void (*run)(struct command *cmd);
	enum command_level level; /* the lowest level allowed */
	unsigned flags;
	/* If `expects` is set, it is the error for more than `max_args` arguments. Otherwise the handler
	 * gets them all, and may ignore some as HAProxy does. */
	unsigned max_args;
	const char *expects;
	/* Tests whether a sole argument names something, so that a backend can be called "json". May be NULL. */
	bool (*is_name)(const struct command *cmd, const char *word);
};

enum {
	COMMAND_CHANGES = 1, /* logged, and refused while the process is read-only */
	COMMAND_LOCAL = 2,   /* accepts a trailing `local` */
	COMMAND_JSON = 4,    /* accepts a trailing `--json`, and a `show` command also `json` */
};

/* Ends the command and frees its state. */
void command_end(struct command *cmd);

/* Continues a waiting command. */
static inline void command_resume(struct command *cmd)
{
	cmd->waiting = false;
	cmd->wake(cmd);
}

/* Write one line, with its severity if the client enabled that. */
void command_reply(struct command *cmd, enum command_severity severity, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
void command_error(struct command *cmd, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* Writes `json` as one line and releases it. NULL reports that memory ran out. */
void command_json(struct command *cmd, json_t *json);

/* Write an array as one line, an element at a time. The element is released. */
void command_json_item(struct command *cmd, json_t *item);
void command_json_end(struct command *cmd);

/* Removes the text from `out`, and returns its lines as JSON. Indented lines are the `details` of the
 * line above them. Returns NULL if out of memory. */
json_t *command_take_report(struct command *cmd);

#endif
