/* Runs a real keeper for a test. */
#ifndef UNIT_SRC_KEEPER_FIXTURE_H
#define UNIT_SRC_KEEPER_FIXTURE_H

#include "config/reader/needs.h"

/* Starts a keeper that allows one thing, in place of any earlier one. */
void fixture_keeper_start(enum config_need kind, const char *name);

void fixture_keeper_stop(void);

#endif
