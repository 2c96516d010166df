/* `aegisctl diagnose --check`. */
#ifndef CTL_CHECK_H
#define CTL_CHECK_H

#include <stdbool.h>

enum { CHECK_EXIT_FAULT = 2 };

/* Runs a `diagnose --check` command and prints the response. Returns the exit status. */
int check_run(const char *socket, const char *command, bool json);

#endif
