/* `aegisctl users`: adds, removes and lists the users of basic authentication. */
#ifndef CTL_USERS_COMMAND_H
#define CTL_USERS_COMMAND_H

#include <stdbool.h>

/* Runs the command, or with --help explains it. words[0] is "users". Returns the exit status. */
int users_command(const char *socket, char *const *words, int n, bool json);

#endif
