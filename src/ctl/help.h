/* Lists and explains the commands of aegisctl and of the status socket. Needs no daemon. */
#ifndef CTL_HELP_H
#define CTL_HELP_H

#include <stdbool.h>

/* Prints the common commands, or all commands, grouped by task. */
void help_list(bool all);

/* Tests whether help_command() would print something. */
bool help_is_command(const char *line);

/* Explains the command that `line` starts with, or lists the commands that start with its words.
 * Returns false and prints nothing if there is none. */
bool help_command(const char *line);

/* Prints to stderr the forms of the commands that start with `word`, on the current line. */
void help_forms(const char *word);

/* Prints to stderr that `line` is not a command, with the most similar command if there is one. */
void help_unknown(const char *line);

/* Works like help_command() for `show WORD`. */
bool help_show_command(const char *word);

/* Prints what was wrong, and then the usage. `found` may be "". Returns the exit status. */
int help_misuse(const char *usage, const char *error, const char *found);

/* Likewise, for the option that getopt_long() has just refused. */
int help_bad_option(const char *usage, char *const *words);

#endif
