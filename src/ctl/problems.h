/* The PROBLEMS section of `aegisctl status`. */
#ifndef CTL_PROBLEMS_H
#define CTL_PROBLEMS_H

#include "ctl/status_data.h"

#include <stdbool.h>

/* Returns true if the server has no problem. */
bool problems_none_of(const json_t *server);

/* Prints the problems and their causes. Truncates a long list unless `all` is set. */
void problems_show(const struct status_data *f, bool all, bool coloured);

#endif
