/* Imports keepalived.conf as a `cluster` group. The files describe one machine or several. */
#ifndef CTL_IMPORT_KEEPALIVED_KEEPALIVED_H
#define CTL_IMPORT_KEEPALIVED_KEEPALIVED_H

#include "ctl/import/import.h"

import_fn import_keepalived;

/* Tests whether a line starts with one of keepalived's top-level blocks. */
bool keepalived_detect(const char *text);

#endif
