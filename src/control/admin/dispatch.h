/* Finds and runs a command of any subsystem, for the status socket and the dashboard. */
#ifndef CONTROL_ADMIN_DISPATCH_H
#define CONTROL_ADMIN_DISPATCH_H

#include "control/core/command.h"

/* Implements `help`. */
void command_help(struct command *cmd);

/* Looks up and runs the command. `text` is the original line, for the log. If `read_only_reason`
 * is set, it is the response to any change. */
void command_run(struct command *cmd, struct span text, const char *read_only_reason);

#endif
