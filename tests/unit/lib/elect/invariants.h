#ifndef INVARIANTS_H
#define INVARIANTS_H

#include "elect/elect.h"

/* Checks the local invariants listed in elect/private.h. */
bool elect_is_valid(const struct elect *e);

#endif
